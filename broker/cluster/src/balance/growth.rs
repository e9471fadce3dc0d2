//! Raises the cluster's own topics to their replication factors once there are enough nodes.
//!
//! It runs on the controller's leader, also with the balancer off. Each step is an ordinary reassignment.

use std::time::Duration;

use thalweg_model::config::{Config, ReplicationFactor};
use thalweg_model::limits::BALANCE_STEP_INTERVAL;
use thalweg_model::metadata::{ClusterImage, ClusterLevel, Command, PartitionInfo, Topic};
use thalweg_reactor::sleep;

use super::Placer;
use crate::controller::{ClusterHost, GROUP, propose};

const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// A partition with fewer replicas than its topic's setting asks for.
struct Shortfall<'a> {
    topic: &'a Topic,
    partition: i32,
    info: &'a PartitionInfo,
    factor: usize,
}

/// Runs on the first core.
pub async fn run_growth(host: impl ClusterHost) {
    loop {
        let has_grown = host.replicas().serves(GROUP) && grow(&host).await;
        sleep(if has_grown { BALANCE_STEP_INTERVAL } else { LOOK_INTERVAL }).await;
    }
}

/// Returns whether it has started a reassignment.
async fn grow(host: &impl ClusterHost) -> bool {
    let image = host.metadata();
    let config = host.settings();
    if shortfalls(&image, &config).is_empty() {
        return false;
    }

    let mut placer = Placer::new(host, &image);
    placer.retain_nodes(|node| host.is_node_up(node) && !image.is_full(node));
    let commands = plan(&image, &config, &mut placer);
    if commands.is_empty() {
        return false;
    }

    let proposed = propose::change_all(host, commands).await;
    proposed.inspect_err(|error| tracing::info!(%error, "cannot add replicas to the cluster's own topics")).is_ok()
}

/// The next reassignments. Sans-IO.
fn plan(image: &ClusterImage, config: &Config, placer: &mut Placer) -> Vec<Command> {
    let partitions = own_topics(image, config).flat_map(|(topic, _)| &topic.partitions);
    let under_way = partitions.filter(|info| info.is_reassigning()).count();
    let room = config.balance.moves_among(image.brokers.len()).saturating_sub(under_way);

    let mut commands = Vec::new();
    let mut begun = None;
    for Shortfall { topic, partition, info, factor } in shortfalls(image, config) {
        if commands.len() == room {
            break;
        }
        if begun.replace(topic.id) != Some(topic.id) {
            placer.begin_topic(Some(topic));
        }
        let Some(replicas) = placer.extend(info, factor) else { continue };

        tracing::info!(topic = %topic.name, partition, ?replicas, "raising the replication factor");
        commands.push(Command::ReassignPartition {
            id: topic.id,
            partition,
            replicas: Some(replicas),
            // An operator's concurrent reassignment wins.
            assigned: Some(info.assigned),
        });
    }
    commands
}

fn shortfalls<'a>(image: &'a ClusterImage, config: &'a Config) -> Vec<Shortfall<'a>> {
    // An earlier level cannot record that a replication factor was chosen.
    if image.level < ClusterLevel::SAFEGUARDS {
        return Vec::new();
    }

    let nodes = image.staying_nodes().count();
    // A node in maintenance may be about to leave, and the factors are lowered before it does.
    let active = image.active_nodes().count();
    let mut shortfalls = Vec::new();
    for (topic, setting) in own_topics(image, config).filter(|(topic, _)| !topic.is_factor_chosen) {
        let factor = setting.among(nodes);
        for (partition, info) in (0..).zip(&topic.partitions) {
            if info.replication_factor() < factor && factor <= active && may_grow(info) {
                shortfalls.push(Shortfall { topic, partition, info, factor });
            }
        }
    }
    shortfalls
}

/// A move or a recovery finishes first.
fn may_grow(info: &PartitionInfo) -> bool {
    !info.is_reassigning() && !info.lacks_replicas() && !info.recovery.is_closed()
}

/// Each with its setting. A user's topic from an older release may have a name that is reserved now.
fn own_topics<'a>(image: &'a ClusterImage, config: &'a Config) -> impl Iterator<Item = (&'a Topic, ReplicationFactor)> {
    config.own_replication_factors().into_iter().filter_map(|(name, setting)| {
        let topic: &Topic = image.topic(name)?;
        topic.is_own().then_some((topic, setting))
    })
}

#[cfg(test)]
pub(super) mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use std::collections::BTreeMap;

    use thalweg_messages::admin::NodeState;
    use thalweg_model::internal_topics::{OFFSETS_TOPIC, SCHEMAS_TOPIC, is_internal};
    use uuid::Uuid;

    use super::*;
    use crate::census::Census;
    use crate::test_images::cluster;

    pub(in crate::balance) fn create(image: &mut ClusterImage, name: &str, assignments: Vec<Vec<i32>>) -> Uuid {
        let id = Uuid::from_u128(image.version.into());
        let internal = is_internal(name);
        let configs = BTreeMap::new();
        image.apply(Command::CreateTopic { name: name.to_owned(), id, internal, assignments, configs }).unwrap();
        id
    }

    pub(in crate::balance) fn config(settings: &str) -> Config {
        let overrides: Vec<String> = settings.split_whitespace().map(str::to_owned).collect();
        Config::load(None, &overrides).unwrap().config
    }

    /// Completes an operator's reassignment of the first partition.
    pub(in crate::balance) fn move_by_hand(image: &mut ClusterImage, id: Uuid, replicas: Vec<i32>) {
        image.apply(Command::ReassignPartition { id, partition: 0, replicas: Some(replicas), assigned: None }).unwrap();
        let assigned = image.version;
        image.apply(Command::FinishReassignment { id, partition: 0, assigned }).unwrap();
    }

    /// Applies one step, and returns the new targets.
    fn step(image: &mut ClusterImage, settings: &str, down: &[i32]) -> Vec<Vec<i32>> {
        let mut placer = Placer::of(image, &Census::default(), &|_| 0);
        placer.retain_nodes(|node| !down.contains(&node.0));

        let mut targets = Vec::new();
        for command in plan(image, &config(settings), &mut placer) {
            if let Command::ReassignPartition { replicas: Some(replicas), .. } = &command {
                targets.push(replicas.clone());
            }
            image.apply(command).unwrap();
        }
        targets
    }

    #[test]
    fn own_topics_grow_onto_live_nodes_in_other_racks_and_keep_taking_writes() {
        let mut image = cluster(&["a", "a", "b", "c"]);
        create(&mut image, "orders", vec![vec![1]]);
        create(&mut image, SCHEMAS_TOPIC, vec![vec![1]]);

        assert!(step(&mut image, "", &[2, 3]).is_empty(), "two nodes are up");
        assert!(step(&mut image, "", &[1]).is_empty(), "its only replica is down");
        assert_eq!(step(&mut image.clone(), "", &[3]), [[1, 4, 2]]);
        assert_eq!(step(&mut image, "", &[]), [[1, 3, 4]]);
        assert_eq!(image.topic(SCHEMAS_TOPIC).unwrap().partitions.first().unwrap().min_in_sync_max(), 1);
    }

    #[test]
    fn few_partitions_grow_at_once() {
        let mut image = cluster(&["a"; 3]);
        create(&mut image, OFFSETS_TOPIC, vec![vec![1]; 50]);
        assert_eq!([(); 2].map(|()| step(&mut image, "thalweg.balance.moves.max=4", &[]).len()), [4, 0]);
    }

    #[test]
    fn a_setting_and_a_chosen_factor_are_obeyed() {
        let mut image = cluster(&["a"; 3]);
        let id = create(&mut image, OFFSETS_TOPIC, vec![vec![1]]);
        assert!(step(&mut image, "offsets.topic.replication.factor=1", &[]).is_empty());

        image.apply(Command::ChooseFactor { id }).unwrap();
        let mut restored = ClusterImage::default();
        image.records().for_each(|record| restored.restore(record));
        assert!(step(&mut restored, "", &[]).is_empty());
    }

    #[test]
    fn a_pinned_partition_grows_around_its_replica() {
        let mut image = cluster(&["a", "a", "b"]);
        let id = create(&mut image, OFFSETS_TOPIC, vec![vec![1]]);
        move_by_hand(&mut image, id, vec![2]);
        assert_eq!(step(&mut image, "", &[]), [[2, 3, 1]]);

        let info = image.topic(OFFSETS_TOPIC).unwrap().partitions.first().unwrap();
        assert!(info.is_pinned);
        assert_eq!(info.min_in_sync_max(), 3);
    }

    #[test]
    fn a_factor_that_was_lowered_for_a_leaving_node_rises_only_if_the_node_stays() {
        let mut image = cluster(&["a"; 3]);
        let id = create(&mut image, OFFSETS_TOPIC, vec![vec![1, 2, 3]]);
        image.apply(Command::SetNodeState { node_id: 3, state: NodeState::Maintenance }).unwrap();
        move_by_hand(&mut image, id, vec![1, 2]);
        assert!(step(&mut image, "", &[]).is_empty());

        image.apply(Command::SetNodeState { node_id: 3, state: NodeState::Decommissioning }).unwrap();
        assert!(step(&mut image, "", &[]).is_empty());

        image.apply(Command::SetNodeState { node_id: 3, state: NodeState::Active }).unwrap();
        assert_eq!(step(&mut image, "", &[]), [[1, 2, 3]]);
    }
}
