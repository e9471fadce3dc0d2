//! `thalweg cluster recover`: lists and recovers partitions that lost their majority. `--metadata` does the same for
//! the cluster's metadata.

use std::collections::BTreeSet;

use clap::{ArgGroup, Args};
use serde::Serialize;
use thalweg_messages::admin::{
    AdminReply, AdminRequest, LeftReplica, LeftState, Leftover, PartitionFork, Remains, StoredPartition,
};
use thalweg_messages::loss::{Loss, Losses};
use thalweg_messages::remote::{StoreReply, StoreRequest, StoredOffsets, UnsetOffset};
use thalweg_tools_base::consent::{self, Accept};

use super::{recover_losses, recover_metadata};
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::commands::remote::ask;
use crate::commands::remote::restore::offsets_text;
use crate::commands::topic::forks;
use crate::failure::Failure;
use crate::output::Table;

/// The topics whose content a cut has as groups' offsets, and not as records.
const OFFSETS_TOPICS: [&str; 2] = ["__consumer_offsets", "__share_group_state"];

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("what").args(["partition", "metadata"])))]
pub(crate) struct Arguments {
    /// The partition to recover, as `topic:partition`; omit it to list all leaderless partitions
    #[arg(value_parser = partition)]
    partition: Option<(String, i32)>,
    /// Recover the cluster's metadata (topics, settings, ACLs) after losing a majority of the voters
    #[arg(long)]
    metadata: bool,
    /// Keep this node's replica or metadata; the other nodes copy it
    #[arg(long, value_name = "NODE", requires = "what")]
    keep: Option<i32>,
    /// Perform the recovery; the default is a dry run
    #[arg(long, requires = "keep")]
    execute: bool,
    /// Give up the records that only the remote store has, instead of waiting for it
    #[arg(long, requires = "keep", conflicts_with = "metadata")]
    without_store: bool,
    #[command(flatten)]
    accept: Accept,
}

fn partition(text: &str) -> Result<(String, i32), String> {
    let parsed = text.rsplit_once(':').and_then(|(topic, number)| Some((topic.to_owned(), number.parse().ok()?)));
    parsed.ok_or_else(|| "expected topic:partition".to_owned())
}

#[derive(Serialize)]
struct Report {
    /// Partitions without a leader.
    partitions: Vec<Leftover>,
    /// The node whose replica was kept.
    kept: Option<i32>,
    /// The point from which the partition has continued.
    #[serde(skip_serializing_if = "Option::is_none")]
    fork: Option<PartitionFork>,
    /// The remote store's records of those partitions.
    stored: Vec<StoredPartition>,
    /// The reason why they are unknown.
    store_problem: Option<String>,
    /// The records that `--keep` gives up, although a live node or the store has them.
    losses: Losses,
    /// The groups' offsets in a cut that is ahead of the kept replica.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unset_offsets: Vec<UnsetOffset>,
}

/// What the remote store has of the leaderless partitions.
#[derive(Default)]
struct InStore {
    partitions: Vec<StoredPartition>,
    offsets: Option<StoredOffsets>,
}

pub(crate) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    if arguments.metadata {
        return recover_metadata::run(global, arguments.keep, arguments.execute, &arguments.accept.consent());
    }
    let mut cluster = Cluster::connect(global)?;
    let AdminReply::Leftovers(mut partitions) = cluster.admin(&AdminRequest::Leftovers)? else {
        return Err(Failure::new("cannot list the leaderless partitions"));
    };
    let leaderless: BTreeSet<_> = partitions.iter().map(|one| (one.topic.clone(), one.partition)).collect();
    if let Some((topic, number)) = &arguments.partition {
        partitions.retain(|one| one.topic == *topic && one.partition == *number);
        if partitions.is_empty() {
            return Err(Failure::new(format!("{topic}:{number} has a leader, or there is no such partition"))
                .hint("`thalweg cluster recover` lists the leaderless partitions"));
        }
    }

    let keeps_offsets = arguments.keep.is_some() && partitions.iter().all(|one| OFFSETS_TOPICS.contains(&&*one.topic));
    let (in_store, store_problem) = match stored_of(&mut cluster, &partitions, keeps_offsets) {
        Ok(in_store) => (in_store, None),
        Err(failure) => (InStore::default(), Some(failure.to_string())),
    };
    let stored = in_store.partitions;

    let mut kept = None;
    let mut fork = None;
    let mut losses = Losses::default();
    let mut unset_offsets = Vec::new();
    if let (Some(node), Some(wanted)) = (arguments.keep, partitions.first()) {
        let known = wanted.replicas.iter().find(|replica| replica.node == node);
        if known.is_none_or(|replica| replica.end_offset.is_none() && !is_all_lost(wanted)) {
            return Err(Failure::new(format!("node {node} has no live replica of this partition"))
                .hint("`thalweg cluster recover` lists the replicas"));
        }

        let (mut unasked, asked) = losses_of(wanted, node, stored.first(), arguments.without_store);
        if let Some(cut) = in_store.offsets
            && let Some(loss) = recover_losses::of_offsets(wanted, node, &cut)
        {
            unasked.push(loss);
            unset_offsets = final_offsets(cut.offsets, &leaderless, arguments.without_store)?;
        }
        if keeps_offsets && store_problem.is_some() && !arguments.without_store {
            unasked.push(recover_losses::of_unknown_offsets(wanted));
        }
        losses = unasked.iter().cloned().chain(asked).collect();
        if arguments.execute {
            unasked.check(&arguments.accept.consent())?;
            let (topic, partition) = (wanted.topic.clone(), wanted.partition);
            cluster.admin(&AdminRequest::Keep { topic, partition, node, without_store: arguments.without_store })?;
            kept = Some(node);

            let forks = forks::forks_of(&mut cluster, &[wanted.topic.as_str()]).into_iter();
            fork = forks.flatten().rfind(|fork| fork.partition == partition).filter(|fork| fork.cause == "recovery");
        }
    }
    let report = Report { partitions, kept, fork, stored, store_problem, losses, unset_offsets };
    global.output().emit(&report, |report| text_of(report, arguments))
}

/// The offsets that no pending recovery can make too high. Only `--without-store` gives up the others.
fn final_offsets(
    mut offsets: Vec<UnsetOffset>,
    leaderless: &BTreeSet<(String, i32)>,
    without_store: bool,
) -> Result<Vec<UnsetOffset>, Failure> {
    let may_fork = |unset: &UnsetOffset| leaderless.contains(&(unset.topic.clone(), unset.partition));
    if let Some(UnsetOffset { topic, partition, .. }) = offsets.iter().find(|unset| may_fork(unset))
        && !without_store
    {
        let problem = format!("a cut has groups' offsets in {topic}:{partition}, whose recovery may lower them");
        return Err(Failure::new(problem)
            .hint("bring that partition back or recover it first; --without-store gives up its offsets"));
    }
    offsets.retain(|unset| !may_fork(unset));
    Ok(offsets)
}

/// The losses that need `--accept`, and the one that `--without-store` asks for.
fn losses_of(
    partition: &Leftover,
    node: i32,
    stored: Option<&StoredPartition>,
    without_store: bool,
) -> (Losses, Option<Loss>) {
    let (taken, unused) = match stored {
        Some(stored) if stored.is_recoverable && !without_store => (Some(stored), None),
        _ => (None, stored),
    };
    let of_replicas = recover_losses::of_replicas(partition, node, taken);
    let of_store = unused.and_then(|unused| recover_losses::of_store(partition, node, unused));
    if without_store {
        return (of_replicas.into_iter().collect(), of_store);
    }
    (of_replicas.into_iter().chain(of_store).collect(), None)
}

/// Empty if the cluster has no remote store.
fn stored_of(cluster: &mut Cluster, leftovers: &[Leftover], with_offsets: bool) -> Result<InStore, Failure> {
    if leftovers.is_empty() {
        return Ok(InStore::default());
    }

    let partitions = leftovers.iter().map(|leftover| (leftover.topic.clone(), leftover.partition)).collect();
    match ask(cluster, StoreRequest::Stored { partitions, with_offsets })? {
        StoreReply::Stored(partitions) => Ok(InStore { partitions, offsets: None }),
        StoreReply::Offsets(offsets) => Ok(InStore { partitions: Vec::new(), offsets: Some(offsets) }),
        _ => Err(Failure::new("the broker's reply does not fit the request")),
    }
}

fn is_all_lost(partition: &Leftover) -> bool {
    partition.replicas.iter().all(|replica| replica.state == LeftState::Missing)
}

fn state_of(replica: &LeftReplica) -> &'static str {
    match replica.state {
        LeftState::Intact | LeftState::Fenced if replica.remains == Some(Remains::Segments) => "segments only",
        LeftState::Intact if replica.remains == Some(Remains::OutdatedLog) => "outdated",
        LeftState::Intact => "intact",
        LeftState::Fenced => "before a recovery",
        LeftState::Damaged => "damaged",
        LeftState::OnDeadDrive => "on a dead drive",
        LeftState::Missing => "missing",
        LeftState::Down if replica.is_awaited => "not reported yet",
        LeftState::Down => "down",
    }
}

fn text_of(report: &Report, arguments: &Arguments) -> String {
    if report.partitions.is_empty() {
        return "every partition has a leader\n".to_owned();
    }
    let mut table = Table::new(["topic", "partition", "node", "epoch", "end offset", "replica"]);
    for one in &report.partitions {
        for replica in &one.replicas {
            let absent = if replica.state == LeftState::Missing || replica.is_awaited { "-" } else { "down" };
            let number = |value: Option<i64>| value.map_or_else(|| absent.to_owned(), |value| value.to_string());
            let (epoch, end) = (number(replica.epoch.map(i64::from)), number(replica.end_offset));
            let (partition, node) = (one.partition.to_string(), replica.node.to_string());
            table.row([one.topic.clone(), partition, node, epoch, end, state_of(replica).to_owned()]);
        }
    }
    let has_no_replica = report.partitions.iter().all(is_all_lost);
    let uses_store = !arguments.without_store && report.stored.iter().any(|stored| stored.is_recoverable);
    let may_use_store = uses_store || !arguments.without_store && report.store_problem.is_some();
    let what = match (report.kept, arguments.keep) {
        (Some(node), _) => format!("node {node} went on alone; the other replicas copy its records when they return\n"),
        (None, Some(node)) if may_use_store => format!(
            "nothing was changed: --execute recovers from node {node} and the remote store; records that both lack \
             are then lost permanently\n"
        ),
        (None, None) if has_no_replica && uses_store => {
            "no replica is left. To continue from the remote store: thalweg cluster recover TOPIC:PARTITION --keep NODE\n"
                .to_owned()
        }
        (None, Some(node)) if has_no_replica => {
            format!("nothing was changed: --execute starts an empty partition on node {node}, from offset 0 or from the end of its restore\n")
        }
        (None, None) if has_no_replica => {
            "no replica is left. `thalweg quarantine list` may show one to offer. To continue without the records: thalweg cluster recover TOPIC:PARTITION --keep NODE\n"
                .to_owned()
        }
        (None, Some(node)) => format!(
            "nothing was changed: --execute recovers from node {node} alone; records held only by other replicas \
             are then lost permanently\n"
        ),
        (None, None) => {
            "to lose nothing, restart the down nodes with their data. If that is impossible, keep the replica with \
         the highest epoch, then the highest end offset: thalweg cluster recover TOPIC:PARTITION --keep NODE\n"
                .to_owned()
        }
    };
    table.render()
        + &store_text_of(report, arguments)
        + &consent::render(&report.losses)
        + &what
        + &forks::text_of(report.fork.as_slice())
        + &offsets_text(&report.unset_offsets)
}

fn store_text_of(report: &Report, arguments: &Arguments) -> String {
    if let Some(problem) = &report.store_problem {
        return format!("the records in the remote store are unknown: {problem}\n");
    }

    let mut text = String::new();
    for stored in &report.stored {
        let StoredPartition { topic, partition, start_offset, end_offset, .. } = stored;
        let remark = if arguments.without_store {
            "; --without-store gives up those that the kept replica lacks"
        } else if !stored.is_recoverable {
            "; this recovery cannot take them, so save them first with `thalweg topic restore TOPIC --as NAME`"
        } else {
            ""
        };
        text += &format!(
            "the remote store has the records of {topic}:{partition} from offset {start_offset} up to {end_offset}{remark}\n"
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_offset_is_printed_for_a_partition_that_may_still_fork() {
        let unset = |partition| UnsetOffset {
            group: "g".to_owned(),
            is_share: false,
            topic: "t".to_owned(),
            partition,
            offset: 10,
        };
        let leaderless = BTreeSet::from([("t".to_owned(), 1)]);
        let printed = |offsets, without_store| final_offsets(offsets, &leaderless, without_store).ok();

        assert_eq!(printed(vec![unset(0)], false), Some(vec![unset(0)]));
        assert_eq!(printed(vec![unset(0), unset(1)], false), None);
        assert_eq!(printed(vec![unset(0), unset(1)], true), Some(vec![unset(0)]));
    }
}
