//! Takes a cut of this cluster for a link, and asks the nodes for the remote store's cuts.
//!
//! The transaction coordinators hold their markers back while the leaders report their offsets. No transaction is then
//! committed in part, and every commit that another one has read from is included.

mod findings;

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use thalweg_model::internal_topics::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use thalweg_model::metadata::{ClusterImage, PartitionInfo};
use thalweg_protocol::link::{Bounds, Cut, CutStep, CutTopic, Survey};
use thalweg_replica::replication::cut::READING_TIME_MAX;

pub use self::findings::{Findings, Led, Terms};
use crate::cluster::{Cluster, Error, Result};
use crate::tasks::unless;

pub const NODE_ANSWER_TIME_MAX: Duration = Duration::from_secs(2);

/// Takes a cut of these topics of the image, in order.
///
/// # Errors
/// When a partition has no leader, or a leader changes meanwhile.
pub async fn take_of(
    cluster: &impl Cluster,
    image: &ClusterImage,
    names: Vec<String>,
    groups: Option<&str>,
) -> Result<Cut> {
    let up = cluster.members().await.up;
    let mut read_topics: Vec<&str> = names.iter().map(String::as_str).collect();
    read_topics.extend(groups.map(|_| OFFSETS_TOPIC));
    // A hold that cannot succeed would only delay transactions.
    for name in read_topics.iter().chain([&TRANSACTIONS_TOPIC]) {
        if partitions(image, name).any(|info| info.leadership.leader().node.is_none_or(|it| !up.contains(&it.0))) {
            return Err(Error::Unavailable(format!("a partition of `{name}` has no leader")));
        }
    }

    let ask_all = |step| ask(cluster, image, &up, step);
    let id = cluster.unique_id().as_u64_pair().1;
    let held = ask_all(CutStep::Hold { id }).await;
    let read = match bounds_of(&held, image, TRANSACTIONS_TOPIC) {
        Ok(_) => Ok(ask_all(CutStep::Read { topics: names.clone(), groups: groups.map(str::to_owned) }).await),
        Err(error) => Err(error),
    };
    let released = ask_all(CutStep::Release { id }).await;

    assemble(image, &names, groups.is_some(), read?, &released)
}

/// The answers of those of these nodes that give one in time.
pub async fn survey(cluster: &impl Cluster, nodes: &[i32], step: CutStep) -> Survey {
    let mut all = Survey::default();
    for answer in answers(cluster, nodes, step).await.into_iter().flatten() {
        all.add(answer);
    }
    all
}

/// Like [`survey`], but a node with earlier topics than the image counts as silent. Its drive may hang, and it then
/// applies no change of the metadata for a long time.
pub async fn ask(cluster: &impl Cluster, image: &ClusterImage, nodes: &[i32], step: CutStep) -> Findings {
    let mut findings = Findings::default();
    for (node, answer) in nodes.iter().zip(answers(cluster, nodes, step).await) {
        if let Some(answer) = answer
            && answer.topics_versions.iter().all(|version| *version >= image.topics_version)
        {
            findings.add(*node, answer);
        }
    }
    findings
}

async fn answers(cluster: &impl Cluster, nodes: &[i32], step: CutStep) -> Vec<Option<Survey>> {
    let time_max = match step {
        CutStep::Ties { .. } | CutStep::OpenAt { .. } => NODE_ANSWER_TIME_MAX + READING_TIME_MAX,
        _ => NODE_ANSWER_TIME_MAX,
    };
    let ask = async |node: &i32| unless(cluster.sleep(time_max), cluster.survey_of(*node, step.clone())).await?.ok();
    join_all(nodes.iter().map(ask)).await
}

/// Empty if the topic does not exist.
pub fn partitions<'a>(image: &'a ClusterImage, topic: &str) -> impl Iterator<Item = &'a PartitionInfo> + use<'a> {
    image.topic(topic).into_iter().flat_map(|topic| &topic.partitions)
}

/// Makes the cut, if every partition's current leader has answered.
fn assemble(
    image: &ClusterImage,
    names: &[String],
    has_groups: bool,
    mut read: Findings,
    released: &Findings,
) -> Result<Cut> {
    if !read.has_topics_of(image) || !released.has_topics_of(image) {
        return Err(Error::Unavailable("topics are being created or deleted".to_owned()));
    }
    // The coordinators that held are still the leaders after the reading, so no other wrote markers during it.
    bounds_of(released, image, TRANSACTIONS_TOPIC)?;
    if has_groups {
        bounds_of(&read, image, OFFSETS_TOPIC)?;
    }

    let mut topics = BTreeMap::new();
    for topic in names.iter().filter_map(|name| image.topic(name)) {
        let partitions = bounds_of(&read, image, &topic.name)?;
        topics.insert(topic.name.to_string(), CutTopic { id: topic.id, partitions });
    }
    Ok(Cut { taken_ms: 0, topics, groups: read.take_offsets(image) })
}

/// The answers of a topic's current leaders.
fn bounds_of(findings: &Findings, image: &ClusterImage, topic: &str) -> Result<Vec<Bounds>> {
    let mut all = Vec::new();
    for (index, info) in partitions(image, topic).enumerate() {
        let silent = || Error::Unavailable(format!("the leader of {topic}-{index} is busy or has changed"));
        all.push(findings.leader(info).ok_or_else(silent)?.bounds);
    }
    Ok(all)
}
