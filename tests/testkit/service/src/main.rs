//! `thalwegd` with the test service.

mod commands;
mod service;

fn main() -> std::process::ExitCode {
    thalweg_broker::process::main(&[thalweg_broker::SERVICES, &[service::start]].concat())
}
