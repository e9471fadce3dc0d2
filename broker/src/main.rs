//! `thalwegd`

#[global_allocator]
static ALLOCATOR: thalweg_broker::Allocator = thalweg_broker::Allocator;

fn main() -> std::process::ExitCode {
    thalweg_broker::process::main(thalweg_broker::SERVICES, thalweg_version::commit!())
}
