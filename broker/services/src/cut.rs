//! Takes a cut of this cluster, for a link or a backup.
//!
//! The transaction coordinators hold their markers back while the leaders report their offsets. No transaction is then
//! committed in part, and every commit that another one has read from is included.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use thalweg_model::metadata::{ClusterImage, PartitionInfo};
use thalweg_protocol::lean::LeanCollect as _;
use thalweg_protocol::link::{Bounds, Cut, CutStep, CutTopic, Survey};

use crate::cluster::{Cluster, Error, Result};
use crate::tasks::unless;

pub const NODE_ANSWER_TIME_MAX: Duration = Duration::from_secs(2);

const TRANSACTIONS_TOPIC: &str = "__transaction_state";
const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// Takes a cut of these topics of the image, in order. Also returns the leaders' answers.
///
/// # Errors
/// When a partition has no leader, or a leader changes meanwhile.
pub async fn take_of(
    cluster: &impl Cluster,
    image: &ClusterImage,
    names: Vec<String>,
    groups: Option<&str>,
) -> Result<(Cut, Survey)> {
    let up = cluster.members().await.up;
    let mut read_topics: Vec<&str> = names.iter().map(String::as_str).collect();
    read_topics.extend(groups.map(|_| OFFSETS_TOPIC));
    // A hold that cannot succeed would only delay transactions.
    for name in read_topics.iter().chain([&TRANSACTIONS_TOPIC]) {
        if partitions(image, name).any(|info| info.leadership.leader().node.is_none_or(|it| !up.contains(&it.0))) {
            return Err(Error::Unavailable(format!("a partition of `{name}` has no leader")));
        }
    }
    let ask_all = |step| survey_from(cluster, &up, step, image.topics_version);
    let id = cluster.unique_id().as_u64_pair().1;
    let held = ask_all(CutStep::Hold { id }).await;
    let read = match Findings::of(&held).current(image, TRANSACTIONS_TOPIC) {
        Ok(_) => Ok(ask_all(CutStep::Read { topics: names.clone(), groups: groups.map(str::to_owned) }).await),
        Err(error) => Err(error),
    };
    let released = ask_all(CutStep::Release { id }).await;
    let mut read = read?;
    Ok((assemble(image, &names, groups.is_some(), &mut read, &released)?, read))
}

/// The answers of those of these nodes that give one in time.
pub async fn survey(cluster: &impl Cluster, nodes: &[i32], step: CutStep) -> Survey {
    survey_from(cluster, nodes, step, 0).await
}

/// Like [`survey`], but a node with an earlier `topics_version` counts as silent. Its drive may hang, and it then
/// applies no change of the metadata for a long time.
async fn survey_from(cluster: &impl Cluster, nodes: &[i32], step: CutStep, topics_version: u64) -> Survey {
    let ask = |node: &i32| unless(cluster.sleep(NODE_ANSWER_TIME_MAX), cluster.survey_of(*node, step.clone()));
    let mut all = Survey::default();
    for answer in join_all(nodes.iter().map(ask)).await.into_iter().flatten().flatten() {
        if answer.topics_versions.iter().all(|version| *version >= topics_version) {
            all.add(answer);
        }
    }
    all
}

fn partitions<'a>(image: &'a ClusterImage, topic: &str) -> impl Iterator<Item = &'a PartitionInfo> + use<'a> {
    image.topic(topic).into_iter().flat_map(|topic| &topic.partitions)
}

/// Sans-IO.
fn assemble(
    image: &ClusterImage,
    names: &[String],
    has_groups: bool,
    read: &mut Survey,
    released: &Survey,
) -> Result<Cut> {
    let versions: BTreeSet<_> = read.topics_versions.iter().chain(&released.topics_versions).copied().collect();
    if versions != BTreeSet::from([image.topics_version]) {
        return Err(Error::Unavailable("topics are being created or deleted".to_owned()));
    }
    // The coordinators that held are still the leaders after the reading, so no other wrote markers during it.
    Findings::of(released).current(image, TRANSACTIONS_TOPIC)?;
    let findings = Findings::of(read);
    if has_groups {
        findings.current(image, OFFSETS_TOPIC)?;
    }
    let mut topics = BTreeMap::new();
    for topic in names.iter().filter_map(|name| image.topic(name)) {
        topics.insert(
            topic.name.to_string(),
            CutTopic { id: topic.id, partitions: findings.current(image, &topic.name)? },
        );
    }
    Ok(Cut { taken_ms: 0, topics, groups: std::mem::take(&mut read.groups) })
}

/// The Raft terms that replicas have reported: for each group, the number of answers and the highest term.
pub struct Terms(BTreeMap<u64, (usize, u64)>);

impl Terms {
    pub fn of(reported: &[(u64, u64)]) -> Self {
        let mut replicas = BTreeMap::<u64, (usize, u64)>::new();
        for (group, term) in reported {
            let (count, highest) = replicas.entry(*group).or_default();
            (*count, *highest) = (*count + 1, (*highest).max(*term));
        }
        Self(replicas)
    }

    /// The term of the partition's leader. A majority knows no later one, so that leader was not deposed.
    pub fn current(&self, info: &PartitionInfo) -> Option<u64> {
        let voters = info.target().len().min(info.replicas.len() - info.adding.len());
        let (count, term) = self.0.get(&info.group.0).copied()?;
        (count + voters.saturating_sub(1) / 2 >= info.replicas.len()).then_some(term)
    }
}

/// A survey by Raft group.
struct Findings {
    terms: Terms,
    led: BTreeMap<(u64, u64), Bounds>,
}

impl Findings {
    fn of(survey: &Survey) -> Self {
        let led = survey.led.iter().map(|(group, term, bounds)| ((*group, *term), *bounds)).lean_collect();
        Self { terms: Terms::of(&survey.terms), led }
    }

    /// The answers of a topic's current leaders.
    fn current(&self, image: &ClusterImage, topic: &str) -> Result<Vec<Bounds>> {
        let of_partition = |(info, index): (&PartitionInfo, usize)| {
            let bounds = self.terms.current(info).and_then(|term| self.led.get(&(info.group.0, term))).copied();
            bounds.ok_or_else(|| Error::Unavailable(format!("the leader of {topic}-{index} is busy or has changed")))
        };
        partitions(image, topic).zip(0..).map(of_partition).collect()
    }
}
