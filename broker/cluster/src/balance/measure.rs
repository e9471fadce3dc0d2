//! Measures this node's disk space and partition load for the balancer.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use thalweg_reactor::{join_all, unblock};
use thalweg_replica::replication::{ReplicaSet, walk};

use crate::controller::{ClusterHost, GROUP};
use crate::requests::load::{NodeLoad, PartitionLoad, Space};

pub async fn measure_load(host: &impl ClusterHost) -> NodeLoad {
    let measured =
        host.cores().map(|id| host.on(id, |other| async move { measure_partitions(other.replicas()).await }));
    let partitions = join_all(measured).await.into_iter().flatten().flatten();
    let dirs = host.node().config.log_dirs.clone();
    NodeLoad { space: unblock(move || space(&dirs)).await, partitions: partitions.collect() }
}

/// Omits empty partitions that have received no requests.
async fn measure_partitions(replicas: &ReplicaSet) -> Vec<PartitionLoad> {
    let mut loads = Vec::new();
    walk(replicas.groups(), &mut |group| {
        let load = replicas.with(group, |partition| {
            let (bytes, requests) = partition.traffic();
            PartitionLoad { group: group.0, size_bytes: partition.log.borrow().size_bytes(), bytes, requests }
        });
        loads.extend(load.filter(|load| group != GROUP && (load.size_bytes > 0 || load.requests > 0)));
    })
    .await;
    loads
}

/// Several directories may be on one device. Blocks.
fn space(dirs: &[impl AsRef<Path>]) -> Space {
    let by_device = dirs.iter().filter_map(|dir| {
        let device = std::fs::metadata(dir).ok()?.dev();
        let found = rustix::fs::statvfs(dir.as_ref()).ok()?;
        Some((device, (found.f_blocks * found.f_frsize, found.f_bavail * found.f_frsize)))
    });
    let by_device: BTreeMap<u64, (u64, u64)> = by_device.collect();
    let sum = by_device.values().fold((0, 0), |(all, free), of| (all + of.0, free + of.1));
    Space { capacity_bytes: sum.0, free_bytes: sum.1 }
}
