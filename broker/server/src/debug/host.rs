//! The state of the process, its drives and the kernel.
//!
//! Only the files listed here are read. Command lines and the environment can hold secrets, and must stay out.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

use rustix::fs::{major, minor, statvfs};
use serde_json::{Value, json};
use thalweg_messages::diagnostics::BundleFile;

use crate::cores::Shared;

/// Under `/proc`.
const PROC_FILES: &[&str] = &[
    "cpuinfo",
    "diskstats",
    "loadavg",
    "mdstat",
    "meminfo",
    "net/dev",
    "net/netstat",
    "net/snmp",
    "net/sockstat",
    "pressure/cpu",
    "pressure/io",
    "pressure/memory",
    "self/io",
    "self/limits",
    "self/status",
    "stat",
    "uptime",
    "version",
    "vmstat",
];
const KERNEL_SETTINGS: &[&str] = &[
    "/proc/sys/fs/file-nr",
    "/proc/sys/kernel/io_uring_disabled",
    "/proc/sys/net/core/rmem_max",
    "/proc/sys/net/core/somaxconn",
    "/proc/sys/net/core/wmem_max",
    "/proc/sys/net/ipv4/tcp_congestion_control",
    "/proc/sys/net/ipv4/tcp_rmem",
    "/proc/sys/net/ipv4/tcp_wmem",
    "/proc/sys/vm/max_map_count",
    "/proc/sys/vm/overcommit_memory",
    "/proc/sys/vm/swappiness",
    "/sys/devices/system/clocksource/clocksource0/current_clocksource",
    "/sys/devices/system/cpu/cpu0/cpufreq/scaling_governor",
    "/sys/kernel/mm/transparent_hugepage/enabled",
];
const CGROUP_FILES: &[&str] = &["cpu.max", "cpu.stat", "io.max", "memory.current", "memory.events", "memory.max"];
const THREAD_FILES: &[&str] = &["comm", "schedstat", "stat", "wchan"];
const DEVICE_FILES: &[&str] = &[
    "device/model",
    "queue/fua",
    "queue/logical_block_size",
    "queue/nr_requests",
    "queue/physical_block_size",
    "queue/rotational",
    "queue/scheduler",
    "queue/write_cache",
];

pub(super) fn files(shared: &Shared) -> Vec<BundleFile> {
    let documents = [
        ("process.json", process(shared)),
        ("drives.json", drives(shared)),
        ("kernel.json", read_all(Path::new("/"), KERNEL_SETTINGS)),
    ];
    let copies = PROC_FILES.iter().filter_map(|name| {
        Some(BundleFile::new(format!("proc/{name}"), fs::read_to_string(format!("/proc/{name}")).ok()?))
    });
    documents.into_iter().map(|(path, value)| BundleFile::new(path, format!("{value:#}\n"))).chain(copies).collect()
}

fn process(shared: &Shared) -> Value {
    let threads = fs::read_dir("/proc/self/task").into_iter().flatten().flatten();
    let cgroups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let cgroup = cgroups.lines().find_map(|line| line.strip_prefix("0::/"));
    json!({
        "version": env!("CARGO_PKG_VERSION"),
        "commit": shared.commit,
        "architecture": std::env::consts::ARCH,
        "node": shared.config.node_id.0,
        "cluster": shared.cluster_id(),
        "cluster_level": shared.level().0,
        "cores": shared.cores,
        "ready": shared.ready.load(Ordering::Acquire),
        "cgroup": cgroup.map(|path| read_all(&Path::new("/sys/fs/cgroup").join(path), CGROUP_FILES)),
        "threads": threads.map(|thread| read_all(&thread.path(), THREAD_FILES)).collect::<Value>(),
    })
}

fn drives(shared: &Shared) -> Value {
    let failed = |dir: &Path, error: &str| json!({ "dir": dir.to_string_lossy(), "error": error });
    let live =
        shared.config.log_dirs.iter().map(|dir| drive(dir).unwrap_or_else(|error| failed(dir, &error.to_string())));
    live.chain(shared.config.lost_dirs.iter().map(|dir| failed(dir, "the drive is dead"))).collect()
}

fn drive(dir: &Path) -> io::Result<Value> {
    let (space, device) = (statvfs(dir)?, fs::metadata(dir)?.dev());
    let number = format!("{}:{}", major(device), minor(device));
    let mut block = PathBuf::from(format!("/sys/dev/block/{number}"));
    if block.join("partition").exists() {
        block.push("..");
    }
    Ok(json!({
        "dir": dir.to_string_lossy(),
        "capacity_bytes": space.f_blocks.saturating_mul(space.f_frsize),
        "free_bytes": space.f_bavail.saturating_mul(space.f_frsize),
        "free_inodes": space.f_favail,
        "mount": mount(&dir.canonicalize()?),
        "device_number": number,
        "device": read_all(&block, DEVICE_FILES),
    }))
}

/// The line of the innermost mount that holds `dir`.
fn mount(dir: &Path) -> Option<String> {
    let mounts = fs::read_to_string("/proc/self/mounts").ok()?;
    let points = mounts.lines().filter_map(|line| Some((line.split(' ').nth(1)?.replace("\\040", " "), line)));
    let (_, line) = points.filter(|(point, _)| dir.starts_with(point)).max_by_key(|(point, _)| point.len())?;
    Some(line.to_owned())
}

/// The contents of small files by name, with `null` for an unreadable one.
fn read_all(dir: &Path, names: &[&str]) -> Value {
    names
        .iter()
        .map(|name| (*name, fs::read_to_string(dir.join(name)).ok().map(|text| text.trim().to_owned())))
        .collect()
}
