//! The released programs beside this checkout's: their data, a rolling upgrade, and scripts written for them.
//!
//! These tests need the programs, in the folder that `THALWEG_RELEASES` names. Each release is a folder with
//! `thalwegd` and `thalweg`, plain or as `.xz`. `.ci/full upgrades` builds them.

mod data;
mod moves;
mod rolling;
mod scripts;
mod services;

use std::fs::{self};
use std::sync::OnceLock;

use thalweg_testkit::{Broker, Ran, Release, repository};

fn releases() -> &'static [Release] {
    static RELEASES: OnceLock<Vec<Release>> = OnceLock::new();
    let Some(named) = std::env::var_os("THALWEG_RELEASES") else {
        panic!("name the released programs' folder in THALWEG_RELEASES, or run `bash .ci/full upgrades`");
    };
    let folder = repository().join(named);

    let releases = RELEASES.get_or_init(|| {
        let entries = fs::read_dir(&folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
        entries.map(|entry| entry.unwrap().path()).filter(|path| path.is_dir()).map(|it| Release::unpack(&it)).collect()
    });
    assert!(!releases.is_empty(), "{} has no release", folder.display());
    releases
}

fn for_each_release(test: impl Fn(&Release)) {
    for release in releases() {
        eprintln!("release {}", release.version);
        test(release);
    }
}

/// Starts a stopped node with this checkout's program.
fn upgrade(node: &mut Broker) {
    node.options_mut().program = None;
    node.restart();
}
