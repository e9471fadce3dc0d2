//! The locations of the programs under test, of scratch files and of downloads.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::{env, fs};

/// Names a folder whose programs are tested as they are, such as `target/release`.
pub const PROGRAMS_VARIABLE: &str = "THALWEG_TEST_PROGRAMS";

#[derive(Clone, Copy, Debug)]
pub enum Program {
    Broker,
    CommandLine,
    Bench,
    /// It needs [`Self::Bench`] beside it.
    Goals,
}

impl Program {
    /// The program as its sources are now. Cargo builds only a test's own package, so this builds the others.
    pub fn path(self) -> &'static Path {
        static PATHS: [OnceLock<PathBuf>; 4] = [const { OnceLock::new() }; 4];
        let (name, package, test) = match self {
            Self::Broker => ("thalwegd", "thalweg-broker", "tidy"),
            Self::CommandLine => ("thalweg", "thalweg-tools", "cli"),
            Self::Bench => ("thalweg-bench", "thalweg-bench", "real_broker"),
            Self::Goals => ("thalweg-goals", "thalweg-goals", "goals"),
        };
        PATHS[self as usize].get_or_init(|| {
            if let Some(folder) = env::var_os(PROGRAMS_VARIABLE) {
                return repository().join(folder).join(name);
            }
            if !env::var("CARGO_PKG_NAME").is_ok_and(|own| own == package) {
                build_test(self, test);
            }
            profile_dir().join(name)
        })
    }

    /// The commit that the program's `--version` names in parentheses.
    pub fn commit(self) -> String {
        let output = Command::new(self.path()).arg("--version").output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        text.split(['(', ')']).nth(1).unwrap().to_owned()
    }
}

/// A package's programs come with its tests. `cargo build` would resolve other features than `cargo test`, and build
/// them again. So would a selection without the broker, which alone links some crates that macros use too.
fn build_test(program: Program, test: &str) {
    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| env!("CARGO").into()));
    cargo.args(["test", "--quiet", "--test", test, "--test", "layers", "--no-run"]);
    if matches!(program, Program::Goals) {
        // Its package is no default member.
        cargo.arg("--workspace");
    }
    if let Some(profile) = profile_dir().file_name().filter(|name| *name != "debug") {
        cargo.arg("--profile").arg(profile);
    }
    // The build script of ring watches these, and would run again.
    let is_of_this_package = |name: &str| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    for (name, _) in env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_of_this_package)) {
        cargo.env_remove(name);
    }
    cargo.current_dir(repository()).env("CARGO_TARGET_DIR", target_dir());
    let status = cargo.stdin(Stdio::null()).stdout(Stdio::null()).status().unwrap();
    assert!(status.success(), "{cargo:?} ended with {status}");
}

pub fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap()
}

/// A test program lies in `target/PROFILE/build/PACKAGE/HASH/out`.
fn profile_dir() -> PathBuf {
    env::current_exe().unwrap().ancestors().nth(5).unwrap().to_owned()
}

pub fn target_dir() -> PathBuf {
    profile_dir().parent().unwrap().to_owned()
}

/// A temporary directory under `target`, because the system's may be on a file system without direct I/O.
pub fn scratch_dir() -> tempfile::TempDir {
    let parent = target_dir().join("tmp");
    fs::create_dir_all(&parent).unwrap();
    tempfile::tempdir_in(parent).unwrap()
}

/// The folder for downloads that outlive a checkout, as `.ci/cache.sh` defines it. It may be deleted between runs.
pub fn cache_dir() -> PathBuf {
    let variable = |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let of_user =
        || Some(variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")))?.join("thalweg"));
    let outside = variable("THALWEG_CACHE").or_else(of_user).filter(|dir| fs::create_dir_all(dir).is_ok());
    outside.unwrap_or_else(|| target_dir().join("cache"))
}
