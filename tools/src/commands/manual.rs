//! `thalweg manual DIR`

use std::fs;
use std::path::PathBuf;

use clap::{Args, CommandFactory};

use crate::cli::Cli;
use crate::failure::Failure;
use crate::files;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The directory for the pages, such as ~/.local/share/man/man1
    dir: PathBuf,
}

pub(crate) fn run(Arguments { dir }: &Arguments) -> Result<(), Failure> {
    let written = fs::create_dir_all(dir).and_then(|()| clap_mangen::generate_to(Cli::command(), dir));
    written.map_err(|error| files::unwritable(dir, &error))
}
