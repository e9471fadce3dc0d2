//! The record of the tests that left themselves out. All test programs of one `cargo test` append to the same file.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::process::parent_id;
use std::path::PathBuf;

use crate::target_dir;

pub fn in_ci() -> bool {
    std::env::var("CI").is_ok_and(|value| value == "true")
}

/// Writes past libtest, which hides the output of a test that passes.
pub fn say(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}

/// Reports that the calling test is left out. `why` includes the remedy.
///
/// # Panics
/// With `CI=true`.
pub fn skip(suite: &str, why: &str) {
    assert!(!in_ci(), "the suite {suite} cannot run, and with CI=true no suite may be skipped: {why}");
    record(suite, &format!("SKIPPED: {why}"));
}

fn record(suite: &str, reason: &str) {
    say(&format!("{suite} {reason}"));
    let mut file = File::options().create(true).append(true).open(record_path()).unwrap();
    file.write_all(format!("{suite}\t{reason}\n").as_bytes()).unwrap();
}

/// Named after the Cargo process. Its start time sets it apart from an earlier process with the same id.
fn record_path() -> PathBuf {
    const START_TIME_FIELD: usize = 19;
    let stat = fs::read_to_string(format!("/proc/{}/stat", parent_id())).unwrap_or_default();
    let started = stat.rsplit(')').next().and_then(|fields| fields.split_whitespace().nth(START_TIME_FIELD));
    target_dir().join(format!("skipped-{}-{}", parent_id(), started.unwrap_or_default()))
}

/// Each reason of this run, with its suites. Removes the record.
pub fn take_skip_report() -> String {
    let Ok(record) = fs::read_to_string(record_path()) else { return "No suite was skipped.".to_owned() };
    fs::remove_file(record_path()).unwrap();
    let mut by_reason = BTreeMap::<_, BTreeSet<_>>::new();
    for (suite, reason) in record.lines().filter_map(|line| line.split_once('\t')) {
        by_reason.entry(reason).or_default().insert(suite);
    }
    let lines =
        by_reason.into_iter().map(|(reason, suites)| format!("{reason}: {}", Vec::from_iter(suites).join(", ")));
    format!("These suites did not run, although their tests count as passed.\n{}", Vec::from_iter(lines).join("\n"))
}
