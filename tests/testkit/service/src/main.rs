//! `thalwegd` with the test service.

mod commands;
mod service;

fn main() -> std::process::ExitCode {
    let prepare: thalweg_service::Prepare = |_| Ok(Box::new(service::start));
    thalweg_broker::process::main(&[thalweg_broker::SERVICES, &[prepare]].concat(), "unknown")
}
