//! `thalweg host` on this machine. Nothing is tuned here: `ansible/tests` does that in a container.

use crate::support::Operator;

#[test]
fn a_limit_that_stops_the_broker_fails_the_check() {
    let operator = Operator::new(None);
    // The brokers of other tests are hidden, because their limits would count.
    let script = r#"ulimit -n 512 && exec "$THALWEG" host check /dev/shm/missing --json"#;
    let mut alone = operator.command("unshare");
    let output =
        alone.args(["--map-root-user", "--pid", "--fork", "--mount-proc", "sh", "-c", script]).output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let find = |name: &str| report["checks"].as_array().unwrap().iter().find(|it| it["check"] == name).unwrap().clone();
    assert_eq!([&find("kernel")["status"], &find("open-files")["status"]], ["ok", "failed"]);
    assert!(find("open-files")["how"].as_str().unwrap().contains("ulimit -n"));
    assert_eq!(find("mount")["found"], "/dev/shm/missing: on tmpfs");

    let strict = operator.run("host check /dev/shm --strict");
    assert!(
        strict.failed().contains("did not pass") && strict.text().contains("how: put the directory on"),
        "{strict}"
    );
    assert_eq!(operator.run("host tune /dev/shm --dry-run --json").json()["dry_run"], true);
}
