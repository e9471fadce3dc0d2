//! `thalweg host` on this machine. `ansible/tests` and `packaging/tests` tune a host and lower its limits.

use thalweg_testkit::{SmallDisk, have};

use crate::support::Operator;

#[test]
fn a_data_directory_in_memory_gets_a_warning_with_a_remedy() {
    let operator = Operator::new(None);
    operator.save("server.properties", "log.dirs=/dev/shm/missing\n");
    let report = operator.run("host check --settings server.properties --json").json();
    let find = |name: &str| report["checks"].as_array().unwrap().iter().find(|it| it["check"] == name).unwrap().clone();
    assert_eq!([&find("kernel")["status"], &find("mount")["status"]], ["ok", "warning"]);
    assert_eq!(find("mount")["found"], "/dev/shm/missing: on tmpfs");

    let strict = operator.run("host check /dev/shm --strict");
    assert!(
        strict.failed().contains("did not pass") && strict.text().contains("how: put the directory on"),
        "{strict}"
    );
    assert_eq!(operator.run("host tune /dev/shm --dry-run --json").json()["dry_run"], true);
}

#[test]
fn a_mount_point_with_a_space_is_found() {
    if !have("mount-points", SmallDisk::NEEDS) {
        return;
    }
    let operator = Operator::new(None);
    let point = operator.path("fast disk");
    std::fs::create_dir(&point).unwrap();
    let _disk = SmallDisk::mount(&point, "size=1m");
    operator.save("server.properties", "log.dirs=fast disk/data\n");
    let report = operator.run("host check --settings server.properties");
    assert!(report.ok().contains("fast disk/data: on tmpfs"), "{report}");
}
