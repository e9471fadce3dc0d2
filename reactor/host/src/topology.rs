//! The order in which cores take CPUs.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// Orders the allowed CPUs: one thread of each physical core, then their second threads, and so on. Each of these
/// rounds fills one NUMA node after the other, so that few cores stay on one node. `root` is the parent of `sys`.
pub fn cpus_in_order(root: &Path, allowed: &[usize]) -> Vec<usize> {
    let mut threads_taken = BTreeMap::<String, usize>::new();
    let mut ranked = BTreeMap::new();
    for cpu in allowed {
        let dir = root.join(format!("sys/devices/system/cpu/cpu{cpu}"));
        // Without a topology, each CPU counts as a physical core.
        let siblings =
            fs::read_to_string(dir.join("topology/thread_siblings_list")).unwrap_or_else(|_| cpu.to_string());

        let thread = threads_taken.entry(siblings).or_default();
        ranked.insert((*thread, numa_node(&dir), *cpu), *cpu);
        *thread += 1;
    }
    ranked.into_values().collect()
}

fn numa_node(cpu_dir: &Path) -> Option<u32> {
    let mut entries = fs::read_dir(cpu_dir).ok()?.flatten();
    entries.find_map(|entry| entry.file_name().to_str()?.strip_prefix("node")?.parse().ok())
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    /// Each CPU has its NUMA node and its siblings.
    fn order(cpus: &[(u32, &str)], allowed: &[usize]) -> Vec<usize> {
        let root = tempfile::tempdir().unwrap();
        for (cpu, (node, siblings)) in cpus.iter().enumerate() {
            let dir = root.path().join(format!("sys/devices/system/cpu/cpu{cpu}"));
            fs::create_dir_all(dir.join(format!("node{node}"))).unwrap();
            fs::create_dir(dir.join("topology")).unwrap();
            fs::write(dir.join("topology/thread_siblings_list"), format!("{siblings}\n")).unwrap();
        }
        cpus_in_order(root.path(), allowed)
    }

    #[test]
    fn physical_cores_come_before_second_threads() {
        let neighbours = [(0, "0-1"), (0, "0-1"), (0, "2-3"), (0, "2-3")];
        assert_eq!(order(&neighbours, &[0, 1, 2, 3]), [0, 2, 1, 3]);
        assert_eq!(order(&neighbours, &[0, 1, 3]), [0, 3, 1]);
    }

    #[test]
    fn one_numa_node_is_filled_first() {
        let alternating = [(0, "0,4"), (1, "1,5"), (0, "2,6"), (1, "3,7")].repeat(2);
        assert_eq!(order(&alternating, &[0, 1, 2, 3, 4, 5, 6, 7]), [0, 2, 1, 3, 4, 6, 5, 7]);
    }

    #[test]
    fn without_a_topology_the_numbers_decide() {
        assert_eq!(order(&[], &[2, 3, 10]), [2, 3, 10]);
    }
}
