//! The last test program of `cargo test --workspace`. Cargo counts a skipped test as passed, so this one names them.

#[test]
fn the_suites_that_did_not_run_are_named() {
    let report = thalweg_testkit::take_skip_report();
    thalweg_testkit::say(&format!(
        "\n{report}\nThe tests marked as ignored are long forms: `bash .ci/full` runs them.\n"
    ));
    assert!(!thalweg_testkit::in_ci() || !report.contains("SKIPPED"), "with CI=true no suite may be skipped");
}
