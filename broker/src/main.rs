//! `thalwegd`

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    thalweg_broker::process::main(thalweg_broker::SERVICES)
}
