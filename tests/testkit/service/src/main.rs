//! `thalwegd` with the test service.

mod commands;
mod service;

fn main() -> std::process::ExitCode {
    thalweg_broker::process::main(&[service::start])
}
