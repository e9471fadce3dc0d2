//! The real choices of node, successor, core and drive, in generated clusters of three racks.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use std::collections::BTreeMap;
use std::time::Instant;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use thalweg_messages::admin::MoveReason;
use thalweg_model::CoreId;
use thalweg_model::config::Config;
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::NodeId;
use thalweg_raft::{campaign_rank, raft_id};
use thalweg_replica::drive_shares::DriveShares;
use thalweg_replica::replication::in_sync::choose_heir;

use super::tests::settle;
use super::{Aims, Host, Placed, Situation};
use crate::balance::placement::tests::three_racks;

const DRIVES: usize = 12;
const FACTOR: usize = 3;
const SHARE_PERCENT_MAX: u64 = 115;
/// A new node may stay below the others of its rack by the tolerated spread.
const SHARE_PERCENT_MIN: u64 = 75;

#[derive(Clone)]
struct Cluster {
    image: ClusterImage,
    situation: Situation,
    aims: Aims,
    cores: usize,
    /// The drive of each core's write-ahead log.
    log_drives: Vec<usize>,
    /// In the order of the situation's partitions.
    locations: Vec<Vec<ReplicaLocation>>,
}

#[derive(Clone, Copy)]
struct ReplicaLocation {
    node: i32,
    core: usize,
    drive: usize,
}

impl Cluster {
    /// The partitions' sizes and loads differ from their means by up to a quarter.
    fn new(nodes: usize, cores: usize, partitions: usize) -> Self {
        let image = three_racks(nodes, cores, partitions);
        let mut random = StdRng::seed_from_u64(1);
        let mut situation = Situation::default();
        for (topic, info) in image.topics.values().enumerate() {
            situation.partitions.extend(info.partitions.iter().map(|info| Placed {
                group: info.group,
                topic,
                replicas: info.target(),
                size_bytes: random.random_range(1500..=2500) << 20,
                work: random.random_range(750..=1250),
                ..Placed::default()
            }));
        }
        for (node, broker) in &image.brokers {
            situation.nodes.insert(*node, Host { rack: broker.rack.clone(), is_up: true, cores, ..Host::default() });
        }

        let dirs: Vec<String> = (0..DRIVES).map(|drive| format!("/drive-{drive}")).collect();
        let config = Config::load(None, &[format!("log.dirs={}", dirs.join(","))]).unwrap().config;
        let log_drive = |core| dirs.iter().position(|dir| config.core_dir(core).starts_with(dir)).unwrap();

        // Larger steps than the default keep the number of plans low.
        let moves_max = partitions / nodes;
        let spread = f64::from(config.balance.spread_percent) / 100.0;
        Self {
            locations: vec![Vec::new(); situation.partitions.len()],
            log_drives: (0..cores).map(log_drive).collect(),
            aims: Aims {
                replicas: true,
                leaders: true,
                spread,
                moves_max,
                leader_moves_max: moves_max,
                tidying_moves_max: 6,
            },
            image,
            situation,
            cores,
        }
    }

    /// Lets the balancer finish, and checks the result. Returns the moved replicas, in percent of a node's share.
    fn balance(&mut self, event: &str) -> usize {
        let began = Instant::now();
        let moves = settle(&mut self.situation, self.aims);
        let moved = moves.iter().filter(|one| one.reason != MoveReason::Leader).count();
        println!(
            "{event}: {moved} replicas and {} leaders move, planned in {:.1?}",
            moves.len() - moved,
            began.elapsed()
        );

        self.create_replicas();
        self.assert_even_replicas();
        self.assert_even_leaders(|placed| placed.replicas[0]);
        (100 * moved * self.image.brokers.len()).div_ceil(FACTOR * self.locations.len())
    }

    fn create_replicas(&mut self) {
        let empty: Vec<_> = (0..self.cores).map(|core| DriveShares::new(core, self.cores, DRIVES)).collect();
        let mut shares = vec![empty; self.situation.nodes.len() + 1];
        for (placed, locations) in self.situation.partitions.iter().zip(&mut self.locations) {
            locations.retain(|location| placed.replicas.contains(&location.node));
            locations.iter().for_each(|location| shares[location.node as usize][location.core].count(location.drive));
        }

        for (placed, locations) in self.situation.partitions.iter().zip(&mut self.locations) {
            let CoreId(core) = CoreId::of(placed.group, self.cores);
            for node in placed.replicas.iter().copied() {
                if locations.iter().all(|location| location.node != node) {
                    locations.push(ReplicaLocation { node, core, drive: shares[node as usize][core].place() });
                }
            }
        }
    }

    fn assert_even_replicas(&self) {
        let mut cores = self.tally(self.cores);
        let mut drives = self.tally(DRIVES);
        let mut losses = self.tally(DRIVES);
        for (placed, locations) in self.situation.partitions.iter().zip(&self.locations) {
            for ReplicaLocation { node, core, drive } in locations.iter().copied() {
                cores.add(node, core, placed.size_bytes);
                drives.add(node, drive, placed.size_bytes);
                losses.add(node, drive, placed.size_bytes);
                if self.log_drives[core] != drive {
                    losses.add(node, self.log_drives[core], placed.size_bytes);
                }
            }
        }
        cores.assert_even("bytes", "core");
        drives.assert_even("bytes", "drive");
        drives.assert_no_node_starves();

        // Logs are not divided: with 64 cores some drives hold six, and so 94 ‰ of the replicas depend on them.
        let least_permille = (1000 * self.cores.div_ceil(DRIVES) / self.cores) as u64;
        let worst_permille = |(node, bytes_by_drive): (&i32, &Vec<u64>)| {
            let worst_bytes = bytes_by_drive.iter().max().unwrap();
            1000 * worst_bytes / drives.of_node(*node)
        };
        let lost_permille = losses.0.iter().map(worst_permille).max().unwrap();
        println!("  a dead drive costs up to {lost_permille} ‰ of its node's bytes");
        assert!(100 * lost_permille <= SHARE_PERCENT_MAX * least_permille);
    }

    fn assert_even_leaders(&self, leader_of: impl Fn(&Placed) -> i32) {
        let mut cores = self.tally(self.cores);
        for placed in &self.situation.partitions {
            cores.add(leader_of(placed), CoreId::of(placed.group, self.cores).0, placed.work);
        }
        cores.assert_even("leaders' load", "core");
    }

    fn assert_even_successors(&self, stopped: i32) {
        let heirs = |placed: &Placed| -> Vec<NodeId> {
            placed.replicas.iter().copied().filter(|node| *node != stopped).map(NodeId).collect()
        };

        println!("a node stops");
        self.assert_even_leaders(|placed| {
            choose_heir(placed.group, &self.image.preferred_leaders(&placed.replicas, &[]), &heirs(placed)).unwrap().0
        });

        println!("a node crashes");
        self.assert_even_leaders(|placed| {
            if placed.replicas[0] != stopped {
                return placed.replicas[0];
            }
            heirs(placed).iter().min_by_key(|node| campaign_rank(placed.group, 1, raft_id(**node))).unwrap().0
        });
    }

    fn tally(&self, parts: usize) -> Tally {
        let live = self.situation.nodes.iter().filter(|(_, host)| host.is_up);
        Tally(live.map(|(node, _)| (*node, vec![0; parts])).collect())
    }
}

/// The load on each core, or on each drive, of the live nodes.
struct Tally(BTreeMap<i32, Vec<u64>>);

impl Tally {
    fn add(&mut self, node: i32, part: usize, load: u64) {
        self.0.get_mut(&node).expect("a node that is down has no load")[part] += load;
    }

    fn of_node(&self, node: i32) -> u64 {
        self.0[&node].iter().sum()
    }

    fn assert_no_node_starves(&self) {
        let loads: Vec<u64> = self.0.keys().map(|node| self.of_node(*node)).collect();
        let percent = 100 * loads.iter().min().unwrap() * loads.len() as u64 / loads.iter().sum::<u64>();
        println!("  the emptiest node has {percent} % of its share");
        assert!(percent >= SHARE_PERCENT_MIN);
    }

    fn assert_even(&self, load: &str, part: &str) {
        let percent =
            |loads: Vec<u64>| (100 * loads.iter().max().unwrap() * loads.len() as u64).div_ceil(loads.iter().sum());
        let of_node = percent(self.0.keys().map(|node| self.of_node(*node)).collect());
        let of_part = percent(self.0.values().flatten().copied().collect());

        println!("  {load}: the fullest node has {of_node} % of its share, and the fullest {part} {of_part} %");
        assert!(of_node.max(of_part) <= SHARE_PERCENT_MAX);
    }
}

fn stays_even(nodes: usize, cores: usize, partitions: usize) {
    let mut cluster = Cluster::new(nodes, cores, partitions);
    assert!(cluster.balance("new topics") <= 1);

    let mut grown = cluster.clone();
    grown.situation.nodes.insert(nodes as i32 + 1, cluster.situation.nodes[&1].clone());
    let moved_percent = grown.balance("a node joins");
    assert!(moved_percent <= 100, "{moved_percent}");

    cluster.situation.nodes.entry(1).and_modify(|host| host.is_up = false);
    cluster.assert_even_successors(1);

    cluster.situation.nodes.entry(1).and_modify(|host| host.is_gone = true);
    let moved_percent = cluster.balance("a node stays down");
    assert!(moved_percent <= 110, "{moved_percent}");
}

#[test]
fn no_node_core_or_drive_of_small_hosts_has_15_percent_above_its_share() {
    stays_even(36, 2, 8000);
}

#[test]
#[ignore = "long form: .ci/full racks"]
fn no_node_core_or_drive_of_sixty_large_hosts_has_15_percent_above_its_share() {
    stays_even(60, 64, 500_000);
}
