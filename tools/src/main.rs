//! `thalweg`

fn main() -> std::process::ExitCode {
    thalweg_tools::main(thalweg_version::commit!())
}
