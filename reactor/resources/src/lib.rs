//! The CPUs and memory that this process may use: the host's, or less under the limits of its control groups.

mod fstab;
mod mounts;

use std::fs;
use std::path::{Path, PathBuf};

use rustix::thread::sched_getaffinity;

pub use self::mounts::Mount;

/// The fallback if the kernel reports no memory size.
const MEMORY_BYTES: usize = 1 << 30;

/// The available memory that each core needs: four times a useful budget for its requests and records.
const MEMORY_PER_CORE_MIN_BYTES: usize = 128 << 20;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Resources {
    pub cpus: Allowance,
    pub memory_bytes: Allowance,
}

/// The lowest of a resource's limits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Allowance {
    pub amount: usize,
    /// The control group's file that sets it, or `host`.
    pub set_by: &'static str,
}

impl Resources {
    pub fn of_this_process() -> Self {
        Self::read(Path::new("/"), sched_getaffinity(None).map_or(1, |cpus| cpus.count() as usize))
    }

    /// The default of `thalweg.cores`: one for each CPU, as far as the memory allows.
    pub fn default_cores(&self) -> usize {
        self.cpus.amount.min(self.memory_bytes.amount / MEMORY_PER_CORE_MIN_BYTES).max(1)
    }

    /// `root` is the parent of `proc` and `sys`. The affinity mask has `cpus`, and so reflects a cpuset.
    fn read(root: &Path, cpus: usize) -> Self {
        let groups = control_groups(root);
        let limits = |set_by: &'static str, amount: fn(&Path) -> Option<usize>| {
            groups.iter().filter_map(move |group| Some(Allowance { amount: amount(&group.join(set_by))?, set_by }))
        };
        let quotas = limits("cpu.max", cpus_v2).chain(limits("cpu.cfs_quota_us", cpus_v1));
        let memory_files = ["memory.max", "memory.high", "memory.limit_in_bytes"];
        let memory_limits = memory_files.into_iter().flat_map(|file| limits(file, number));
        let memory_limits = memory_limits.chain(limits("memory.stat", inherited_memory_v1));
        Self {
            cpus: lowest(cpus, quotas),
            memory_bytes: lowest(total_memory(root).unwrap_or(MEMORY_BYTES), memory_limits),
        }
    }
}

fn lowest(of_host: usize, limits: impl Iterator<Item = Allowance>) -> Allowance {
    let host = Allowance { amount: of_host, set_by: "host" };
    limits.fold(host, |lowest, limit| if limit.amount < lowest.amount { limit } else { lowest })
}

fn total_memory(root: &Path) -> Option<usize> {
    let meminfo = read(&root.join("proc/meminfo"))?;
    let line = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    line.trim().strip_suffix(" kB")?.parse::<usize>().ok()?.checked_mul(1024)
}

/// A file's text without surrounding space, unless it is missing or empty.
pub fn read(path: &Path) -> Option<String> {
    let text = fs::read_to_string(path).ok()?;
    Some(text.trim().to_owned()).filter(|text| !text.is_empty())
}

/// `None` for `max` and -1, which mean no limit.
fn number(file: &Path) -> Option<usize> {
    read(file)?.parse().ok()
}

/// The lowest limit of a group and its ancestors, including those that a container cannot see.
fn inherited_memory_v1(file: &Path) -> Option<usize> {
    read(file)?.lines().find_map(|line| line.strip_prefix("hierarchical_memory_limit "))?.parse().ok()
}

fn cpus_v2(file: &Path) -> Option<usize> {
    let text = read(file)?;
    let (quota, period) = text.split_once(' ')?;
    whole_cpus(quota.parse().ok()?, period.parse().ok()?)
}

fn cpus_v1(file: &Path) -> Option<usize> {
    whole_cpus(number(file)?, number(&file.with_file_name("cpu.cfs_period_us"))?)
}

/// Rounds down, because all cores stand still for the rest of a period once the quota is used up.
fn whole_cpus(quota: usize, period: usize) -> Option<usize> {
    Some(quota.checked_div(period)?.max(1))
}

/// The directories of the process's control groups and of their visible ancestors, in all hierarchies of v1 and v2.
fn control_groups(root: &Path) -> Vec<PathBuf> {
    let (memberships, mounts) = (read(&root.join("proc/self/cgroup")).unwrap_or_default(), Mount::all(root));
    let mut groups = Vec::new();
    for (controllers, path) in memberships.lines().filter_map(|line| line.split_once(':')?.1.split_once(':')) {
        for mount in mounts.iter().filter(|mount| is_hierarchy_of(mount, controllers)) {
            // A container without a namespace of control groups mounts only its own group.
            let Ok(below) = Path::new(path).strip_prefix(&mount.root) else { continue };
            let top = root.join(mount.point.strip_prefix("/").unwrap_or(&mount.point));
            groups.extend(below.ancestors().map(|group| top.join(group)));
        }
    }
    groups
}

/// `controllers` is empty for v2.
fn is_hierarchy_of(mount: &Mount, controllers: &str) -> bool {
    match mount.file_system.as_str() {
        "cgroup2" => controllers.is_empty(),
        "cgroup" => {
            controllers.split(',').all(|controller| mount.options.split(',').any(|option| option == controller))
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    /// On a host with 8 CPUs and 16 GiB. `files` are below `/sys/fs/cgroup`.
    fn allowed(mounts: &str, memberships: &str, files: &[(&str, &str)]) -> String {
        let root = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            fs::create_dir_all(root.path().join(name).parent().unwrap()).unwrap();
            fs::write(root.path().join(name), format!("{text}\n")).unwrap();
        };
        write("proc/meminfo", "MemTotal:       16777216 kB\nMemFree: 1 kB");
        write("proc/self/mountinfo", mounts);
        write("proc/self/cgroup", memberships);
        files.iter().for_each(|(name, text)| write(&format!("sys/fs/cgroup/{name}"), text));
        let Resources { cpus, memory_bytes: memory } = Resources::read(root.path(), 8);
        format!("{} {}, {} {}", cpus.amount, cpus.set_by, memory.amount >> 20, memory.set_by)
    }

    #[test]
    fn the_lowest_limit_of_a_v2_group_and_its_ancestors_applies() {
        let allowed =
            |files: &[_]| allowed("9 1 0:9 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw", "0::/slice/unit", files);
        assert_eq!(allowed(&[]), "8 host, 16384 host");
        assert_eq!(
            allowed(&[("slice/unit/memory.max", "max"), ("slice/unit/cpu.max", "max 100000")]),
            "8 host, 16384 host"
        );
        let own = [("slice/unit/memory.max", "1073741824"), ("slice/unit/cpu.max", "250000 100000")];
        assert_eq!(allowed(&own), "2 cpu.max, 1024 memory.max");
        let above = [("slice/memory.high", "536870912"), ("cpu.max", "20000 100000"), ("other/memory.max", "1")];
        assert_eq!(allowed(&[&own[..], &above].concat()), "1 cpu.max, 512 memory.high");
    }

    #[test]
    fn a_container_in_v1_has_the_memory_limit_of_a_hidden_parent() {
        let mounts = "8 1 0:8 /pod/abc /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory";
        let files = [
            ("memory/memory.limit_in_bytes", "9223372036854771712"),
            ("memory/memory.stat", "cache 0\nhierarchical_memory_limit 536870912\nhierarchical_memsw_limit 1"),
        ];
        assert_eq!(allowed(mounts, "4:memory:/pod/abc", &files), "8 host, 512 memory.stat");
    }

    #[test]
    fn a_container_in_v1_sees_only_its_own_groups() {
        let mounts = "\
8 1 0:8 /docker/abc /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory
9 1 0:9 /docker/abc /sys/fs/cgroup/cpu,cpuacct ro - cgroup cgroup rw,cpu,cpuacct";
        let allowed = |memory, quota| {
            let files = [
                ("memory/memory.limit_in_bytes", memory),
                ("cpu,cpuacct/cpu.cfs_quota_us", quota),
                ("cpu,cpuacct/cpu.cfs_period_us", "100000"),
            ];
            allowed(mounts, "4:memory:/docker/abc\n2:cpu,cpuacct:/docker/abc\n0::/", &files)
        };
        assert_eq!(allowed("9223372036854771712", "-1"), "8 host, 16384 host");
        assert_eq!(allowed("536870912", "400000"), "4 cpu.cfs_quota_us, 512 memory.limit_in_bytes");
    }
}
