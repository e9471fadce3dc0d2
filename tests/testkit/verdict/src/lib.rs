//! The last test program of `cargo test`. Cargo counts a skipped test as passed, so this one names them.

const OTHER_SUITES: &str = "\
`bash .ci/run` adds to `cargo test`: other clients, servers, namespaces, failing drives and a longer simulation.
`bash .ci/full` runs the long forms. Both need root on Debian: see CONTRIBUTING.md.";

#[test]
fn the_suites_that_did_not_run_are_named() {
    let report = thalweg_testkit::take_skip_report();
    thalweg_testkit::say(&format!("\n{report}\n{OTHER_SUITES}\n"));
    assert!(!thalweg_testkit::in_ci() || !report.contains("SKIPPED"), "with CI=true no suite may be skipped");
}
