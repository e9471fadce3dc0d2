//! `thalweg elect`

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use serde::Serialize;
use thalweg_admin::reassign::Move;
use thalweg_admin::scope::{self, Scope};
use thalweg_client::topic_name;
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::ElectLeadersRequest;
use thalweg_protocol::messages::elect_leaders_request::TopicPartitions;

use super::config;
use super::reassign::moves;
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::output::{Table, commas, count, or_dash};

/// A partition's preferred leader is its first replica, or the first in the topic's `thalweg.leader.racks`. For a
/// partition that has lost its majority, see `thalweg cluster recover`.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// A topic, or the listed partitions of it. Default: all topics
    #[arg(value_name = "TOPIC[:0,1]", value_parser = scope::parse)]
    topics: Vec<Scope>,
    /// Make this node the preferred leader first; it must have a replica
    #[arg(long, value_name = "NODE", requires = "topics")]
    to: Option<i32>,
    /// Show the changes without applying them
    #[arg(long)]
    dry_run: bool,
}

#[derive(Serialize)]
struct Elections {
    elections: Vec<Election>,
    dry_run: bool,
}

#[derive(Serialize)]
struct Election {
    topic: String,
    partition: i32,
    from: Option<i32>,
    to: i32,
    error: Option<String>,
}

const LEADER_RACKS: &str = "thalweg.leader.racks";
/// A broker with the least memory accepts such a request.
const ELECTIONS_PER_REQUEST_MAX: usize = 10_000;

/// The racks that topics prefer for their leaders.
struct LeaderRacks {
    /// `None` if the settings could not be read.
    by_topic: Option<BTreeMap<String, Vec<config::Entry>>>,
    by_node: BTreeMap<i32, String>,
}

impl LeaderRacks {
    fn read(cluster: &mut Cluster, topics: &BTreeSet<String>) -> Result<Self, Failure> {
        let nodes = cluster.nodes()?.1.into_iter();
        let by_node = nodes.filter_map(|node| Some((node.broker_id.0, node.rack?.to_string()))).collect();
        // An election needs no right to read settings.
        let by_topic = config::describe_topics(cluster, topics, &[LEADER_RACKS.to_owned()]).ok();
        Ok(Self { by_topic, by_node })
    }

    /// The replicas in the best rack that has one in sync, or else all.
    fn candidates(&self, topic: &str, replicas: &[i32], in_sync: &[i32]) -> Vec<i32> {
        let setting = self.by_topic.as_ref().and_then(|topics| topics.get(topic)?.first()?.value.as_deref());
        for rack in setting.unwrap_or_default().split(',').map(str::trim) {
            let is_in_rack = |node: &i32| self.by_node.get(node).is_some_and(|own| own == rack);
            if in_sync.iter().any(is_in_rack) {
                return replicas.iter().copied().filter(is_in_rack).collect();
            }
        }
        replicas.to_vec()
    }
}

pub(crate) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let (reorders, mut elections) = plan(&mut cluster, arguments)?;
    if !arguments.dry_run && !reorders.is_empty() {
        super::reassign::note_balancer(&mut cluster);
        moves::start(&mut cluster, &reorders)?;
        moves::wait(&mut cluster, &reorders)?;
    }
    if !arguments.dry_run {
        elections.chunks_mut(ELECTIONS_PER_REQUEST_MAX).try_for_each(|some| elect(global, &mut cluster, some))?;
    }
    let failed = elections.iter().filter(|election| election.error.is_some()).count() as u64;
    global.output().emit(&Elections { elections, dry_run: arguments.dry_run }, text_of)?;
    if failed == 0 {
        return Ok(());
    }
    Err(Failure::new(format!("{} failed", count(failed, "election")))
        .hint("a preferred leader must be up, in sync and not in maintenance: see `thalweg cluster health`"))
}

fn plan(cluster: &mut Cluster, arguments: &Arguments) -> Result<(Vec<Move>, Vec<Election>), Failure> {
    let topics = cluster.topics()?;
    let ongoing = arguments.to.map(|_| moves::ongoing(cluster)).transpose()?.unwrap_or_default();
    let (mut reorders, mut elections) = (Vec::new(), Vec::new());
    let selected: Vec<_> = scope::select(&topics, &arguments.topics)?.into_iter().collect();
    let racks = LeaderRacks::read(cluster, &selected.iter().map(|(topic, _)| (*topic).to_owned()).collect())?;
    if racks.by_topic.is_none() && !racks.by_node.is_empty() {
        crate::progress::note(format!(
            "warning: cannot read {LEADER_RACKS}: topics that set it get other leaders than those shown"
        ));
    }
    for (topic, it) in selected {
        let candidates = racks.candidates(topic, &it.replicas, &it.in_sync);
        let Some(&preferred) = candidates.first() else { continue };
        let (topic, partition, to) = (topic.to_owned(), it.index, arguments.to.unwrap_or(preferred));
        if !it.replicas.contains(&to) {
            return Err(Failure::new(format!("node {to} has no replica of {topic}-{partition}"))
                .hint(format!("its replicas are {}; `thalweg reassign` changes them", commas(&it.replicas))));
        }
        if !candidates.contains(&to) {
            return Err(Failure::new(format!("node {to} is not in the rack that should lead {topic}-{partition}"))
                .hint(format!("change the topic's {LEADER_RACKS} first")));
        }
        // A reordering would keep the old and the new replicas.
        if ongoing.contains_key(&(topic.clone(), partition)) {
            return Err(Failure::new(format!("{topic}-{partition} is moving")).hint("thalweg reassign wait"));
        }
        if to != preferred {
            let reordered = [to].into_iter().chain(it.replicas.iter().copied().filter(|node| *node != to)).collect();
            reorders.push(Move {
                topic: topic.clone(),
                partition,
                from: it.replicas.clone(),
                to: reordered,
                size_bytes: None,
            });
        }
        if it.leader != Some(to) {
            elections.push(Election { topic, partition, from: it.leader, to, error: None });
        }
    }
    Ok((reorders, elections))
}

fn elect(global: &Global, cluster: &mut Cluster, elections: &mut [Election]) -> Result<(), Failure> {
    let topics = elections.chunk_by(|a, b| a.topic == b.topic).filter_map(|of_topic| {
        let topic = TopicPartitions::default().with_topic(topic_name(&of_topic.first()?.topic));
        Some(topic.with_partitions(of_topic.iter().map(|it| it.partition).collect()))
    });
    // The broker must give up before this client does, or the results are lost.
    let request = ElectLeadersRequest::default().with_timeout_ms(global.timeout_ms() / 4 * 3);
    let response = cluster.any()?.call(&request.with_topic_partitions(Some(topics.collect())))?;
    Failure::check("cannot elect leaders", response.error_code, None)?;
    for topic in &response.replica_election_results {
        for result in topic.partition_result.iter().filter(|it| it.error_code != ErrorCode::ElectionNotNeeded.code()) {
            let key = (topic.topic.as_str(), result.partition_id);
            let at = elections.binary_search_by(|it| (it.topic.as_str(), it.partition).cmp(&key));
            if let Some(election) = at.ok().and_then(|at| elections.get_mut(at)) {
                let checked = Failure::check("failed", result.error_code, result.error_message.as_deref());
                election.error = checked.err().map(|failure| failure.to_string());
            }
        }
    }
    Ok(())
}

fn text_of(done: &Elections) -> String {
    let mut table = Table::new(["partition", "from", "to", "result"]);
    for it in &done.elections {
        let result = it.error.as_deref().unwrap_or(if done.dry_run { "planned" } else { "elected" });
        table.row([format!("{}-{}", it.topic, it.partition), or_dash(it.from), it.to.to_string(), result.to_owned()]);
    }
    if done.elections.is_empty() { "every partition has its preferred leader".to_owned() } else { table.render() }
}
