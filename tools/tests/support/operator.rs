//! A person with a home directory of their own, who types command lines.

use std::ffi::OsStr;
use std::fs;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use thalweg_testkit::{Program, Running};

use super::{Outcome, finish};

pub(crate) struct Operator {
    home: tempfile::TempDir,
    /// `THALWEG_BOOTSTRAP`
    bootstrap: Option<String>,
}

impl Operator {
    pub(crate) fn new(bootstrap: Option<&str>) -> Self {
        let home = thalweg_testkit::scratch_dir();
        Self { home, bootstrap: bootstrap.map(str::to_owned) }
    }

    /// A command line of `thalweg`, split at spaces.
    pub(crate) fn run(&self, line: &str) -> Outcome {
        self.pipe("", line)
    }

    pub(crate) fn pipe(&self, input: impl AsRef<[u8]>, line: &str) -> Outcome {
        let arguments: Vec<_> = line.split(' ').collect();
        let mut running = Running::start(self.command(Program::CommandLine.path()).args(&arguments));
        let _ = running.child.stdin.take().unwrap().write_all(input.as_ref());
        finish(running, &arguments)
    }

    /// A program in the home directory. `$THALWEG` is the path of `thalweg`.
    pub(crate) fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        for name in ["XDG_CONFIG_HOME", "THALWEG_BOOTSTRAP", "THALWEG_COMMAND_CONFIG", "THALWEG_PROFILE"] {
            command.env_remove(name);
        }
        command.envs(self.bootstrap.iter().map(|bootstrap| ("THALWEG_BOOTSTRAP", bootstrap)));
        command.env("THALWEG", Program::CommandLine.path()).env("HOME", self.home.path());
        command.current_dir(self.home.path()).stdin(Stdio::piped());
        command
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    pub(crate) fn save(&self, name: &str, contents: impl AsRef<[u8]>) {
        fs::write(self.path(name), contents).unwrap();
    }
}

/// Text as PowerShell's `>` saves it.
pub(crate) fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{}", text.replace('\n', "\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect()
}
