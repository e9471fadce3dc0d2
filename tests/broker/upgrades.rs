//! The released programs beside this checkout's: their data, both kinds of upgrade, links, and scripts written for them.
//!
//! These tests need the programs, in the folder that `THALWEG_RELEASES` names. Each release is a folder with
//! `thalwegd` and `thalweg`, plain or as `.xz`. `.ci/full upgrades` builds them.

mod all_at_once;
mod data;
mod links;
mod long_settings;
mod moves;
mod rolling;
mod scripts;
mod services;

use std::fs;
use std::sync::OnceLock;

use thalweg_model::metadata::KnownLevels;
use thalweg_testkit::{Broker, Cluster, Ran, Release, repository};

/// The only release that forms a cluster and a link with this checkout.
const PREVIOUS_VERSION: &str = "0.4.0";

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

fn is_previous(release: &Release) -> bool {
    release.version == PREVIOUS_VERSION
}

fn previous_release() -> &'static Release {
    let previous = releases().iter().find(|release| is_previous(release));
    previous.unwrap_or_else(|| panic!("THALWEG_RELEASES lacks the programs of {PREVIOUS_VERSION}"))
}

/// The releases before the previous one.
fn older_releases() -> impl Iterator<Item = &'static Release> {
    releases().iter().filter(|release| !release.is_at_least(PREVIOUS_VERSION))
}

fn for_each_release_with_services(test: impl Fn(&Release)) {
    for_each_release(|release| {
        if release.has_services() {
            test(release);
        }
    });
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

/// Starts all nodes of a stopped cluster with this checkout's program.
fn upgrade_all(cluster: &mut Cluster) {
    for node in &mut cluster.nodes {
        node.options_mut().program = None;
        node.spawn();
    }
    cluster.await_ready();
}

/// The line that a node logs when the upgrade is complete.
fn newest_level_line() -> String {
    format!("the cluster is at level {}", KnownLevels::OURS.newest)
}
