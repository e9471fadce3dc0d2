//! Checks of the data directories' file systems and drives.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use serde_json::Value;
use thalweg_reactor::{ALIGNMENT_BYTES, SECTOR_MAX_BYTES};

use crate::{Device, Encryption, Finding, Host, PROBE_FILE_NAME};

const PROBE_SIZE_MAX_BYTES: u64 = 1 << 20;

/// One finding for each data directory.
pub(crate) fn each(host: &Host, check: fn(&Host, &Path, &Device) -> Finding) -> Vec<Finding> {
    let findings = host.drives.iter().map(|drive| {
        let finding = match &drive.device {
            Some(device) => check(host, &drive.dir, device),
            None => Finding::unknown("cannot be inspected"),
        };
        Finding { found: format!("{}: {}", drive.dir.display(), finding.found), ..finding }
    });
    findings.collect()
}

pub(crate) fn mount(_: &Host, _: &Path, device: &Device) -> Finding {
    let Some(file_system) = &device.file_system else { return Finding::unknown("its mount is not listed") };
    let options = device.mount_options.as_deref().unwrap_or_default();
    let find = |names: &[&str]| options.split(',').find(|option| names.contains(option));
    if !["ext4", "xfs"].contains(&file_system.as_str()) {
        Finding::warning(format!("on {file_system}"), "put the directory on ext4 or XFS, on a local drive")
    } else if let Some(option) = find(&["nobarrier", "barrier=0"]) {
        Finding::warning(format!("{file_system} with {option}"), format!("remove {option} from /etc/fstab and remount"))
    } else if find(&["discard"]).is_some() {
        let how = "remove discard from /etc/fstab, remount, and run `systemctl enable --now fstrim.timer`";
        Finding::warning(format!("{file_system} with discard"), how)
    } else {
        Finding::ok(file_system)
    }
}

pub(crate) fn sector_size(host: &Host, _: &Path, device: &Device) -> Finding {
    let Some(name) = &device.name else { return Finding::unknown("the kernel names no drive") };
    let size = host.read(format!("sys/block/{name}/queue/logical_block_size"));
    match size.and_then(|text| text.parse::<usize>().ok()) {
        None => Finding::unknown(format!("{name} does not tell its sector size")),
        Some(bytes) if bytes > SECTOR_MAX_BYTES => Finding::failed(
            format!("{name} has sectors of {bytes} bytes, but the broker supports at most {SECTOR_MAX_BYTES}"),
            "use a drive with smaller sectors; `nvme id-ns -H` lists the formats of an NVMe drive",
        ),
        Some(bytes) if bytes > ALIGNMENT_BYTES => {
            Finding::ok(format!("{bytes} bytes on {name}; appends rewrite a segment's last sector"))
        }
        Some(bytes) => Finding::ok(format!("{bytes} bytes on {name}")),
    }
}

pub(crate) fn scheduler(host: &Host, _: &Path, device: &Device) -> Finding {
    let (Some(name), Some(scheduler)) = (&device.name, &device.scheduler) else {
        return Finding::unknown("no drive with a scheduler was found; check those below a RAID or LVM volume");
    };
    let found = format!("{scheduler} on {name}");
    match device.rotational {
        _ if scheduler == "none" => Finding::ok(found),
        Some(true) => Finding::ok(format!("{found}, which reports that it rotates")),
        _ => Finding::tunable(found, vec![host.change(format!("sys/block/{name}/queue/scheduler"), "none")]),
    }
}

pub(crate) fn encryption(host: &Host, dir: &Path, _: &Device) -> Finding {
    let unknown = |error| Finding::unknown(format!("cannot be inspected: {error}"));
    Encryption::of(dir).map_or_else(unknown, |encryption| encryption.judge(host.requires_encryption))
}

/// No interface reports power-loss protection, so this relies on the timings of `thalweg-bench probe`.
pub(crate) fn write_cache(_: &Host, dir: &Path, device: &Device) -> Finding {
    let (Some(name), Some(cache)) = (&device.name, &device.write_cache) else {
        return Finding::unknown("the kernel names no drive");
    };
    if cache == "write through" && device.drive_cache.as_deref() == Some("write back") {
        let how = format!("echo 'write back' > /sys/block/{name}/queue/write_cache, unless the cache has a battery");
        return Finding::warning(format!("{name} has a volatile cache, which the kernel does not flush"), how);
    }
    match verdict(dir, device) {
        Some((true, reason)) => Finding::warning(reason, "look for power-loss protection in the drive's data sheet"),
        Some((false, reason)) => Finding::ok(reason),
        None if cache == "write through" => Finding::ok(format!("{name} reports no volatile cache")),
        None => Finding {
            how: Some(format!(
                "with the broker stopped: thalweg-bench probe {0} --out {0}/{PROBE_FILE_NAME}",
                dir.display()
            )),
            ..Finding::unknown(format!("{name} has a cache, and its power-loss protection was not probed"))
        },
    }
}

/// Whether the probe of this drive suspects it, and why (docs/internals/formats/probe.md).
fn verdict(dir: &Path, device: &Device) -> Option<(bool, String)> {
    let text = std::io::read_to_string(File::open(dir.join(PROBE_FILE_NAME)).ok()?.take(PROBE_SIZE_MAX_BYTES)).ok()?;
    let probe: Value = serde_json::from_str(&text).ok()?;
    let probed: Device = serde_json::from_value(probe.get("device")?.clone()).ok()?;
    let drive = probe.pointer("/conclusions/drive").filter(|_| probed.is_same(device))?;
    drive.get("verdict").filter(|verdict| *verdict != "unknown")?;
    Some((drive.get("suspected")?.as_bool()?, drive.get("reason")?.as_str()?.replace(char::is_control, " ")))
}
