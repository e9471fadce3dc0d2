//! The kernel's description of the drive and the mount below a directory.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use rustix::fs::{major, minor};
use serde::{Deserialize, Serialize};

use crate::{Mount, chosen, read};

/// The result of `thalweg-bench probe` in a data directory.
pub const PROBE_FILE_NAME: &str = "thalweg-probe.json";

/// Part of a probe result (docs/internals/formats/probe.md). A field is `None` if the kernel does not report it.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Device {
    /// Of the file system, as `stat` gives it: `major:minor`.
    pub number: String,
    /// Of the whole disk, as in `/sys/block`.
    pub name: Option<String>,
    pub model: Option<String>,
    pub size_bytes: Option<u64>,
    pub rotational: Option<bool>,
    /// `write back` or `write through`: what the kernel goes by.
    pub write_cache: Option<String>,
    /// The same as the drive itself reports it, where the kernel keeps the two apart (SCSI, SATA, virtio).
    pub drive_cache: Option<String>,
    /// Whether the drive takes single writes past its cache.
    pub fua: Option<bool>,
    pub scheduler: Option<String>,
    pub nr_requests: Option<u64>,
    pub file_system: Option<String>,
    pub mount_options: Option<String>,
}

impl Device {
    /// The device that holds a directory.
    pub fn of(dir: &Path) -> io::Result<Self> {
        let number = dir.metadata()?.dev();
        let number = format!("{}:{}", major(number), minor(number));
        let mount = Mount::of(dir)?;
        // A name in /dev/mapper links to the kernel's name of the device.
        let source = mount.as_ref().map(|mount| mount.source.canonicalize().unwrap_or_else(|_| mount.source.clone()));
        let of_disk = disk(Path::new("/sys"), &number, &source.unwrap_or_default());
        let of_disk = of_disk.as_deref().map(facts).unwrap_or_default();
        let (file_system, mount_options) = mount.map(|mount| (mount.file_system, mount.options)).unzip();
        Ok(Self { number, file_system, mount_options, ..of_disk })
    }

    /// Whether a durable write must flush the drive's whole cache, as on most virtual disks.
    pub fn flushes_for_each_write(&self) -> bool {
        self.write_cache.as_deref() == Some("write back") && self.fua != Some(true)
    }

    /// Compares model and size if both models are known, because device numbers can change at a reboot.
    pub fn is_same(&self, other: &Self) -> bool {
        match (&self.model, &other.model) {
            (Some(then), Some(now)) => then == now && self.size_bytes == other.size_bytes,
            _ => self.number == other.number,
        }
    }
}

impl fmt::Display for Device {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = format!("{} {}", self.number, self.model.as_deref().unwrap_or("without a model"));
        f.write_str(&text.chars().filter(|c| !c.is_control()).take(80).collect::<String>())
    }
}

/// The directory in `/sys` of the whole disk. Some file systems (btrfs) have a number of their own: then what was mounted
/// tells.
fn disk(sys: &Path, number: &str, source: &Path) -> Option<PathBuf> {
    let by_number = sys.join("dev/block").join(number);
    let by_name = || sys.join("class/block").join(source.file_name().unwrap_or_default());
    let found = by_number.canonicalize().or_else(|_| by_name().canonicalize()).ok()?;
    let is_disk = |dir: &Path| dir.join("queue").is_dir();
    // A partition lies in its disk's directory.
    found.ancestors().take(2).find(|dir| is_disk(dir)).map(Path::to_path_buf)
}

fn facts(disk: &Path) -> Device {
    let text = |name: &str| read(&disk.join(name));
    let number = |name: &str| text(name).and_then(|text| text.parse::<u64>().ok());
    let flag = |name: &str| number(name).map(|number| number != 0);
    Device {
        number: String::new(),
        name: disk.file_name().map(|name| name.to_string_lossy().into_owned()),
        model: model(disk),
        size_bytes: number("size").map(|sectors| sectors * 512),
        rotational: flag("queue/rotational"),
        write_cache: text("queue/write_cache"),
        drive_cache: text("cache_type").or_else(|| scsi_cache(disk)),
        fua: flag("queue/fua"),
        scheduler: text("queue/scheduler").map(|text| chosen(&text).to_owned()),
        nr_requests: number("queue/nr_requests"),
        file_system: None,
        mount_options: None,
    }
}

/// Of the drive, or of those below it (RAID, LVM, encryption).
fn model(disk: &Path) -> Option<String> {
    if let Some(model) = read(&disk.join("device/model")) {
        return Some(model);
    }
    let below = fs::read_dir(disk.join("slaves")).ok()?.flatten();
    let models = below.filter_map(|slave| {
        let slave = slave.path().canonicalize().ok()?;
        slave.ancestors().take(2).find_map(|dir| read(&dir.join("device/model")))
    });
    let mut models: Vec<String> = models.collect();
    models.sort();
    Some(models.join(" + ")).filter(|models| !models.is_empty())
}

fn scsi_cache(disk: &Path) -> Option<String> {
    let disks = fs::read_dir(disk.join("device/scsi_disk")).ok()?;
    disks.flatten().find_map(|disk| read(&disk.path().join("cache_type")))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_partition_has_the_facts_of_its_disk() {
        let sys = tempfile::tempdir().unwrap();
        let disk_dir = sys.path().join("devices/sda");
        for dir in
            ["devices/sda/queue", "devices/sda/sda1", "devices/sda/device/scsi_disk/0", "dev/block", "class/block"]
        {
            fs::create_dir_all(sys.path().join(dir)).unwrap();
        }
        let files = [
            ("queue/rotational", "0"),
            ("queue/write_cache", "write through"),
            ("queue/fua", "1"),
            ("queue/scheduler", "none [mq-deadline] bfq"),
            ("queue/nr_requests", "256"),
            ("size", "1000"),
            ("device/model", "SOME DISK   "),
            ("device/scsi_disk/0/cache_type", "write back"),
        ];
        for (name, text) in files {
            fs::write(disk_dir.join(name), format!("{text}\n")).unwrap();
        }
        std::os::unix::fs::symlink(disk_dir.join("sda1"), sys.path().join("dev/block/8:1")).unwrap();
        std::os::unix::fs::symlink(disk_dir.join("sda1"), sys.path().join("class/block/sda1")).unwrap();
        let found = facts(&disk(sys.path(), "8:1", Path::new("")).unwrap());
        let expected = Device {
            name: Some("sda".to_owned()),
            model: Some("SOME DISK".to_owned()),
            size_bytes: Some(512_000),
            rotational: Some(false),
            write_cache: Some("write through".to_owned()),
            drive_cache: Some("write back".to_owned()),
            fua: Some(true),
            scheduler: Some("mq-deadline".to_owned()),
            nr_requests: Some(256),
            ..Device::default()
        };
        assert_eq!(found, expected);
        // A file system with a number of its own is found by what was mounted.
        assert_eq!(facts(&disk(sys.path(), "0:44", Path::new("/dev/sda1")).unwrap()), expected);
        assert_eq!(disk(sys.path(), "0:44", Path::new("tmpfs")), None);
    }

    #[test]
    fn this_directory_lies_on_some_device() {
        let device = Device::of(Path::new(env!("CARGO_MANIFEST_DIR"))).unwrap();
        assert!(device.number.contains(':') && device.file_system.is_some(), "{device:?}");
    }
}
