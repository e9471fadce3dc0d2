//! The cost of a batch's path through Raft on a single voter: proposed, taken for writing, persisted, committed. Writes
//! complete at once, so the drive is not measured.
//!
//! It calls the public API as the broker's turn does. Run it with `cargo bench -p thalweg-microbench --bench raft`.

#![expect(clippy::unwrap_used, reason = "a benchmark may panic if its setup fails")]

use std::hint::black_box;

use bytes::Bytes;
use criterion::{BenchmarkId, Criterion, Throughput};
use thalweg_protocol::NodeId;
use thalweg_raft::{GroupRestore, MultiRaft, RaftConfig};
use thalweg_raft_types::{GroupId, RaftIndex};

/// The number of entries between evictions, which stand for flushes to segments.
const EVICT_EVERY: u64 = 64;

fn main() {
    let mut criterion = Criterion::default().without_plots().configure_from_args();
    commit(&mut criterion);
    criterion.final_summary();
}

/// Opens `groups` groups, each with this node as its only voter and leader.
fn lead(groups: u64) -> MultiRaft {
    let mut raft = MultiRaft::new(RaftConfig::new(NodeId(0), 1));
    for group in (0..groups).map(GroupId) {
        let restore = GroupRestore { voters: vec![1], first_index: RaftIndex(1), ..GroupRestore::default() };
        raft.open(group, restore).unwrap();
        raft.campaign(group).unwrap();
    }
    // Each leader's no-op.
    assert_eq!(turn(&mut raft), groups);
    raft
}

/// Runs one turn and its write. Returns the number of committed entries.
fn turn(raft: &mut MultiRaft) -> u64 {
    let readies = raft.take_ready();
    for ready in &readies {
        raft.persisted(ready.group, ready.number);
    }
    let mut committed = readies.iter().map(|ready| ready.committed.len()).sum::<usize>();
    committed += raft.take_ready().iter().map(|ready| ready.committed.len()).sum::<usize>();
    committed as u64
}

/// `each` proposals in every group, and the turn that commits them all.
fn propose_to_commit(raft: &mut MultiRaft, groups: u64, each: u64, batch: &Bytes) -> u64 {
    let mut last = RaftIndex::ZERO;
    for group in (0..groups).map(GroupId) {
        for _ in 0..each {
            last = raft.propose(group, batch.clone()).unwrap().0;
        }
    }
    let committed = turn(raft);
    if last.0 % EVICT_EVERY < each {
        (0..groups).for_each(|group| raft.evict(GroupId(group), last));
    }
    committed
}

fn commit(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("raft propose to commit");
    let batch = Bytes::from_static(&[7; 200]);
    for (groups, each) in [(1, 1), (1, 64), (1000, 1)] {
        let mut raft = lead(groups);
        assert_eq!(propose_to_commit(&mut raft, groups, each, &batch), groups * each, "every proposal is committed");
        group.throughput(Throughput::Elements(groups * each));
        group.bench_function(BenchmarkId::new(format!("{groups} groups"), format!("{each} each")), |bencher| {
            bencher.iter(|| propose_to_commit(&mut raft, groups, each, black_box(&batch)));
        });
        assert!(!raft.has_ready(), "nothing is left over");
    }
    group.finish();
}
