//! `thalweg-goals` without a broker. `tests/compare.rs` runs its measurements.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::process::Command;

const GOALS: &str = env!("CARGO_BIN_EXE_thalweg-goals");

/// Returns the stderr of a command that must fail.
fn refusal(command: &mut Command) -> String {
    let done = command.output().unwrap();
    assert!(!done.status.success(), "{done:?}");
    String::from_utf8(done.stderr).unwrap()
}

#[test]
fn phases_and_goals_exclude_each_other() {
    let message = refusal(Command::new(GOALS).args(["registry", "--goals"]));
    assert!(message.contains("cannot be used with"), "{message}");
}

#[test]
fn a_missing_generator_is_reported_before_anything_is_measured() {
    let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let program = dir.path().join("thalweg-goals");
    std::fs::hard_link(GOALS, &program).unwrap();
    let out = dir.path().join("out");

    let message = refusal(Command::new(program).args(["--systems", "thalweg", "--out"]).arg(&out));
    assert!(message.contains("thalweg-bench does not exist"), "{message}");
    assert!(!out.join("results.jsonl").exists());
}

#[test]
fn the_table_of_goals_is_rebuilt_from_saved_results() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("results.jsonl");
    let row = r#"{"kind":"row","phase":"goal p50","case":"","system":"thalweg","side":"ours","rep":1,"metrics":{"p50_us":500}}"#;
    std::fs::write(&file, row).unwrap();

    let done = Command::new(GOALS).arg("--from").arg(&file).output().unwrap();
    assert!(done.status.success(), "{done:?}");
    let tables = String::from_utf8(done.stdout).unwrap();
    assert!(tables.contains("| p50 at 5 000 records/s, in µs | 500 | ≤ 600 |"), "{tables}");
}
