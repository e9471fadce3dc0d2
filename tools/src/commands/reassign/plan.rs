//! A plan of moves, from a goal on the command line or from a file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args};
use serde::{Deserialize, Serialize};
use thalweg_client::metadata::Topic;
use thalweg_protocol::admin::NodeState;

use super::moves::{self, Move};
use super::planner::{Node, Planner};
use crate::cluster::{Cluster, unknown_node};
use crate::failure::Failure;
use crate::output::count;
use crate::scope::{self, Scope};
use crate::sizes::Sizes;
use crate::{files, nodes};

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("target").required(true).multiple(true))]
pub(crate) struct Goal {
    /// Only this topic, or these partitions of it; may be repeated. Default: all topics
    #[arg(long = "topic", value_name = "TOPIC[:0,1]", value_parser = scope::parse)]
    topics: Vec<Scope>,
    /// Move the replicas off these nodes
    #[arg(long, value_name = "NODE,…", value_delimiter = ',', group = "target")]
    from: Vec<i32>,
    /// Keep the replicas on these nodes only
    #[arg(long, value_name = "NODE,…", value_delimiter = ',', group = "target")]
    to: Vec<i32>,
    /// Change the number of replicas
    #[arg(short, long, value_name = "N", group = "target", value_parser = clap::value_parser!(u16).range(1..))]
    replication_factor: Option<u16>,
    /// Exactly these replicas; the first is the preferred leader
    #[arg(long, value_name = "NODE,…", value_delimiter = ',', group = "target", requires = "topics",
          conflicts_with_all = ["from", "to", "replication_factor"])]
    replicas: Vec<i32>,
    /// The replicas in a file from `reassign plan --out`, in the format of Kafka's tools
    #[arg(short, long, group = "target",
          conflicts_with_all = ["topics", "from", "to", "replication_factor", "replicas"])]
    file: Option<PathBuf>,
}

/// The JSON of `kafka-reassign-partitions`.
#[derive(Serialize, Deserialize)]
struct PlanFile {
    #[serde(default)]
    version: u32,
    partitions: Vec<Entry>,
}

#[derive(Serialize, Deserialize)]
struct Entry {
    topic: String,
    partition: i32,
    replicas: Vec<i32>,
    #[serde(default, skip_serializing)]
    log_dirs: Vec<String>,
}

impl Goal {
    /// The partitions whose replicas would change.
    pub(super) fn plan(&self, cluster: &mut Cluster) -> Result<Vec<Move>, Failure> {
        let entries = self.file.as_deref().map(read).transpose()?;
        let of_file = entries.iter().flatten().map(|entry| Scope::one(&entry.topic, entry.partition));
        let scopes: Vec<_> = self.topics.iter().cloned().chain(of_file).collect();
        let listed: BTreeMap<_, _> =
            entries.iter().flatten().map(|it| ((&*it.topic, it.partition), &it.replicas)).collect();
        let all = cluster.topics()?;
        let (mut planner, ongoing) = (self.planner(cluster, &all)?, moves::ongoing(cluster)?);
        let mut planned = Vec::new();
        for (topic, partition) in scope::select(cluster, &all, &scopes)? {
            let key = (topic.to_owned(), partition.index);
            let from = ongoing.get(&key).map_or(&partition.replicas, |ongoing| &ongoing.to).clone();
            let to = match listed.get(&(topic, key.1)).copied().or(Some(&self.replicas).filter(|it| !it.is_empty())) {
                Some(replicas) => check_replicas(replicas, &planner).map(|()| replicas.clone()),
                None => self.place(&mut planner, &from),
            };
            let to = to.map_err(|failure| failure.context(format_args!("{topic}-{}", partition.index)))?;
            if to != from {
                planned.push((partition, Move { topic: key.0, partition: key.1, from, to, size_bytes: None }));
            }
        }
        let sizes = Sizes::of_leaders(cluster, planned.iter().map(|(partition, it)| (it.topic.as_str(), *partition)))?;
        let sized = |(partition, it): (_, Move)| Move { size_bytes: sizes.on_leader(&it.topic, partition), ..it };
        Ok(planned.into_iter().map(sized).collect())
    }

    fn planner(&self, cluster: &mut Cluster, topics: &[Topic]) -> Result<Planner, Failure> {
        let ((_, brokers), states) = (nodes::nodes(cluster)?, cluster.states()?);
        let known: Vec<i32> = brokers.iter().map(|broker| broker.broker_id.0).collect();
        if let Some(unknown) = self.from.iter().chain(&self.to).find(|id| !known.contains(id)) {
            return Err(unknown_node(*unknown, &known));
        }
        let nodes = brokers.iter().map(|broker| {
            let id = broker.broker_id.0;
            let keeps = !self.from.contains(&id) && (self.to.is_empty() || self.to.contains(&id));
            let is_active = states.get(&id).is_none_or(|state| *state == NodeState::Active);
            let partitions = topics.iter().flat_map(|topic| &topic.partitions);
            let replicas = partitions.filter(|partition| partition.replicas.contains(&id)).count();
            let rack = broker.rack.as_deref().map(str::to_owned);
            (id, Node { rack, replicas, keeps, receives: keeps && is_active && !broker.is_fenced })
        });
        Ok(Planner(nodes.collect()))
    }

    fn place(&self, planner: &mut Planner, current: &[i32]) -> Result<Vec<i32>, Failure> {
        let wanted = self.replication_factor.map_or(current.len(), usize::from);
        planner.place(current, wanted).ok_or_else(|| {
            let usable = planner.0.iter().filter(|(id, it)| it.receives || it.keeps && current.contains(id)).count();
            let (replicas, nodes) = (count(wanted as u64, "replica"), count(usable as u64, "node"));
            let failure = Failure::new(format!("it needs {replicas}, and only {nodes} can hold one"));
            let fewer = (usable > 0).then(|| format!(", or accept fewer copies with --replication-factor {usable}"));
            failure.hint(format!("add a node, select other topics with --topic{}", fewer.unwrap_or_default()))
        })
    }
}

fn check_replicas(replicas: &[i32], planner: &Planner) -> Result<(), Failure> {
    if let Some(unknown) = replicas.iter().find(|id| !planner.0.contains_key(id)) {
        return Err(unknown_node(*unknown, &planner.0.keys().copied().collect::<Vec<_>>()));
    }
    if replicas.is_empty() || replicas.iter().collect::<BTreeSet<_>>().len() < replicas.len() {
        return Err(Failure::usage("the list of replicas is empty or repeats a node").hint("name each node once"));
    }
    Ok(())
}

fn read(path: &Path) -> Result<Vec<Entry>, Failure> {
    let invalid = |reason: &dyn std::fmt::Display| {
        Failure::new(format!("{}: {reason}", path.display()))
            .hint(r#"expected {"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[1,2,3]}]}"#)
    };
    let file: PlanFile = serde_json::from_str(&files::read_text(path)?).map_err(|error| invalid(&error))?;
    let mut seen = BTreeSet::new();
    for Entry { topic, partition, log_dirs, .. } in &file.partitions {
        if !seen.insert((topic, partition)) {
            return Err(invalid(&format_args!("{topic}-{partition} is listed twice")));
        }
        if log_dirs.iter().any(|dir| dir != "any") {
            return Err(invalid(&"moves between directories are not supported").hint("remove `log_dirs`"));
        }
    }
    if file.partitions.is_empty() { Err(invalid(&"it lists no partition")) } else { Ok(file.partitions) }
}

/// Writes one side of each move.
pub(super) fn write(path: &Path, moves: &[Move], side: fn(&Move) -> &Vec<i32>) -> Result<(), Failure> {
    let entry = |it: &Move| Entry {
        topic: it.topic.clone(),
        partition: it.partition,
        replicas: side(it).clone(),
        log_dirs: Vec::new(),
    };
    let file = PlanFile { version: 1, partitions: moves.iter().map(entry).collect() };
    let text = serde_json::to_string_pretty(&file).unwrap_or_default() + "\n";
    std::fs::write(path, text).map_err(|error| files::unwritable(path, &error))
}
