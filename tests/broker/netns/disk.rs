//! A disk that became slow, for one process: the kernel lets it write only so often.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::{fs, io};

use rustix::fs::{major, minor};
use thalweg_testkit::{ControlGroup, target_dir};

/// A group whose processes may write so often to the disk that has the tests' data.
pub(crate) fn slow_disk(writes_per_second: u32) -> io::Result<ControlGroup> {
    let disk = disk_of(&target_dir());
    let (v1, v2) = (format!("{disk} {writes_per_second}"), format!("{disk} wiops={writes_per_second}"));
    ControlGroup::create(("blkio.throttle.write_iops_device", &v1), ("io.max", &v2))
}

/// As `major:minor`, of the whole disk where this is a partition of it: only that can be limited.
fn disk_of(path: &Path) -> String {
    let device = fs::metadata(path).unwrap().dev();
    let number = format!("{}:{}", major(device), minor(device));
    let entry = Path::new("/sys/dev/block").join(&number);
    if !entry.join("partition").exists() {
        return number;
    }
    let whole = fs::canonicalize(entry).unwrap().parent().unwrap().join("dev");
    fs::read_to_string(whole).unwrap().trim().to_owned()
}
