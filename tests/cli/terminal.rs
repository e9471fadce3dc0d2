//! A shell command on a terminal, which `script` of util-linux provides.

use std::fs;
use std::io::Write as _;

use thalweg_testkit::Running;

use crate::support::{Operator, PATIENCE, eventually};

pub(crate) struct Terminal {
    running: Running,
    screen: tempfile::NamedTempFile,
    seen_bytes: usize,
}

impl Terminal {
    /// Runs `thalweg` with these arguments.
    pub(crate) fn start(operator: &Operator, arguments: &str) -> Self {
        let screen = tempfile::NamedTempFile::new().unwrap();
        // The screen's file begins with the command, so the arguments must not be part of that.
        let shell = r#"stty cols 150 rows 30; before=$(stty -g)
            timeout --foreground 300 "$THALWEG" $ARGUMENTS && [ "$(stty -g)" = "$before" ]"#;
        let mut script = operator.command("script");
        script.args(["--flush", "--return", "--command", shell]).arg(screen.path());
        script.envs([("SHELL", "/bin/sh"), ("TERM", "xterm"), ("ARGUMENTS", arguments)]);
        Self { running: Running::start(&mut script), screen, seen_bytes: 0 }
    }

    /// Types the keys, and waits for further output with this text.
    pub(crate) fn press(&mut self, keys: &str, expected: &str) {
        self.running.child.stdin.as_ref().unwrap().write_all(keys.as_bytes()).unwrap();
        self.seen_bytes += eventually(|| {
            let text = String::from_utf8_lossy(&fs::read(self.screen.path()).unwrap()[self.seen_bytes..]).into_owned();
            text.find(expected).ok_or_else(|| format!("no {expected:?} in {text:?}"))
        });
    }

    /// Waits for the command's end, and returns all its output.
    pub(crate) fn finish(self) -> String {
        let status = self.running.wait(PATIENCE).status;
        let screen = String::from_utf8_lossy(&fs::read(self.screen.path()).unwrap()).into_owned();
        assert!(status.unwrap().success(), "the command failed, or left the terminal in raw mode: {screen}");
        screen
    }
}
