//! `thalweg`: the command line for operators and developers.
//!
//! All traffic goes through `thalweg-client`. This crate has the commands that administer a cluster, and
//! `base/` has the rest.
//!
//! A `release` build does not optimise this crate, so a loop over records belongs in `base/`.

mod cli;
mod commands;
mod password;
mod repeat;
mod watch;

use std::process::ExitCode;

use thalweg_text::{escape, rate, time};
use thalweg_tools_base::{
    client, cluster, consent, diagnostics, encoding, expression, failure, files, metrics, near, output, profiles,
    progress, registry,
};

/// Runs the command of the process's arguments. `commit` is for `--version`.
pub fn main(commit: &str) -> ExitCode {
    #[cfg(panic = "abort")]
    exit_on_panic();
    let (cli, command_line) = cli::Cli::read(commit);
    let json = cli.global.json;
    let outcome = commands::run(cli);
    progress::finish();
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.or_hint(format!("`{command_line} --help` describes the command")).report(json),
    }
}

/// With the exit code of a panic that unwinds, and without a core dump.
#[cfg(panic = "abort")]
fn exit_on_panic() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::exit(101);
    }));
}
