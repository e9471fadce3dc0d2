//! Programs and privileges that some suites need. Privileges are tried out, because root in a container lacks most.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::File;
use std::process::{Command, Stdio};
use std::sync::Mutex;

use crate::{scratch_dir, skip};

/// A program, and the Debian package that has it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Tool {
    /// A command that succeeds and prints the version.
    pub probe: &'static [&'static str],
    pub package: &'static str,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Need {
    Tool(Tool),
    /// Mounting tmpfs, and making namespaces.
    Mounts,
    /// A device or kernel file that the test writes to.
    Writable(&'static str),
}

impl Need {
    pub const fn tool(probe: &'static [&'static str], package: &'static str) -> Self {
        Self::Tool(Tool { probe, package })
    }

    /// `None` if it is not met. For a tool, its version. Each is probed once: Maven takes a second.
    pub fn probe(self) -> Option<Vec<u8>> {
        static KNOWN: Mutex<BTreeMap<Need, Option<Vec<u8>>>> = Mutex::new(BTreeMap::new());
        let probe = || match self {
            Self::Tool(tool) => output_of(tool.probe),
            Self::Mounts => {
                let dir = scratch_dir();
                output_of(&["unshare", "--mount", "--net", "mount", "-t", "tmpfs", "none", dir.path().to_str()?])
            }
            Self::Writable(path) => File::options().write(true).open(path).ok().map(|_| Vec::new()),
        };
        KNOWN.lock().unwrap().entry(self).or_insert_with(probe).clone()
    }

    fn describe(self) -> String {
        match self {
            Self::Tool(tool) => format!("the package {}", tool.package),
            Self::Mounts => "root with the right to mount".to_owned(),
            Self::Writable(path) => format!("write access to {path}"),
        }
    }
}

fn output_of(command: &[impl AsRef<OsStr>]) -> Option<Vec<u8>> {
    let output = Command::new(&command[0]).args(&command[1..]).stdin(Stdio::null()).output().ok()?;
    output.status.success().then(|| [output.stdout, output.stderr].concat())
}

/// Whether all needs are met. Otherwise the suite is [skipped](skip), and the calling test must return.
#[must_use]
pub fn have(suite: &str, needs: &[Need]) -> bool {
    let missing: Vec<_> = needs.iter().filter(|need| need.probe().is_none()).map(|need| need.describe()).collect();
    if !missing.is_empty() {
        skip(suite, &format!("without {}", missing.join(" and ")));
    }
    missing.is_empty()
}
