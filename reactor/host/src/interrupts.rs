//! The check of network interrupts. The kernel itself spreads those of NVMe drives.

use crate::{Finding, Host};

/// With fewer, a card has one queue and nothing to spread: its vectors are for receiving, sending and control.
const VECTORS_MIN: usize = 4;

pub(crate) fn network(host: &Host) -> Vec<Finding> {
    let cpus = host.read("sys/devices/system/cpu/online").map(|list| cpu_list(&list)).unwrap_or_default();
    let cards = host.list("sys/class/net").into_iter();
    let findings: Vec<_> = cards.filter_map(|card| of_card(host, &card, &cpus)).collect();
    if findings.is_empty() { vec![Finding::ok("no network card has several queues")] } else { findings }
}

fn of_card(host: &Host, card: &str, cpus: &[u32]) -> Option<Finding> {
    // A virtio card's vectors belong to its parent.
    let dirs = ["device", "device/.."].map(|device| format!("sys/class/net/{card}/{device}/msi_irqs"));
    let vectors = dirs.iter().map(|dir| host.list(dir)).find(|vectors| !vectors.is_empty())?;
    let target = |vector: &String| host.read(format!("proc/irq/{vector}/effective_affinity_list"));
    let (vectors, targets): (Vec<_>, Vec<_>) = vectors.iter().filter_map(|it| Some((it, target(it)?))).unzip();
    let first = targets.first().filter(|_| vectors.len() >= VECTORS_MIN && cpus.len() > 1)?;
    if targets.iter().any(|target| target != first) || cpu_list(first).len() > 1 {
        return Some(Finding::ok(format!("{card}: spread over several CPUs")));
    }
    if host.running(&["irqbalance"]).is_some() {
        return Some(Finding::ok(format!("{card}: irqbalance spreads them under load")));
    }
    let near = host.read(format!("sys/class/net/{card}/device/local_cpulist")).map(|list| cpu_list(&list));
    let cpus = near.as_deref().filter(|near| near.len() > 1).unwrap_or(cpus);
    let spread = vectors.iter().zip(cpus.iter().cycle());
    let changes = spread.map(|(vector, cpu)| host.change(format!("proc/irq/{vector}/smp_affinity_list"), cpu));
    Some(Finding::tunable(format!("{card}: all {} go to CPU {first}", vectors.len()), changes.collect()))
}

/// Parses `0-3,8`.
fn cpu_list(text: &str) -> Vec<u32> {
    let ranges = text.split(',').filter_map(|range| {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        Some(first.parse().ok()?..=last.parse().ok()?)
    });
    ranges.flatten().collect()
}
