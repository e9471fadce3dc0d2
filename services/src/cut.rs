//! The rounds of a cut of this cluster, for a link and for the remote store.
//!
//! The transaction coordinators hold their markers back while the leaders report their offsets. No transaction is then
//! committed in part, and every commit that another one has read from is included.

mod commits;
mod cover;
mod findings;
mod rounds;

use std::time::Duration;

use futures::future::join_all;
use thalweg_messages::link::{CutStep, Survey};
use thalweg_model::metadata::{ClusterImage, PartitionInfo};
use thalweg_replica::replication::cut::READING_TIME_MAX;

pub use self::commits::{store_commits, withdraw_commits};
pub use self::cover::{Cover, Covers, LocalPositions};
pub use self::findings::{Findings, Led, Terms};
pub use self::rounds::Rounds;
use crate::cluster::Cluster;
use crate::tasks::unless;

pub const NODE_ANSWER_TIME_MAX: Duration = Duration::from_secs(2);

/// The answers of those of these nodes that give one in time.
pub async fn survey(cluster: &impl Cluster, nodes: &[i32], step: CutStep) -> Survey {
    let mut all = Survey::default();
    for answer in answers(cluster, nodes, step).await.into_iter().flatten() {
        all.add(answer);
    }
    all
}

/// Like [`survey`], but a node with earlier topics or forks than the image counts as silent. Its drive may hang, and it then
/// applies no change of the metadata for a long time.
pub async fn ask(cluster: &impl Cluster, image: &ClusterImage, nodes: &[i32], step: CutStep) -> Findings {
    let mut findings = Findings::default();
    for (node, answer) in nodes.iter().zip(answers(cluster, nodes, step).await) {
        if let Some(answer) = answer
            && answer.topics_versions.iter().all(|version| *version >= image.topics_version)
            && answer.versions.iter().all(|version| *version >= image.last_fork().0)
        {
            findings.add(*node, answer);
        }
    }
    findings
}

async fn answers(cluster: &impl Cluster, nodes: &[i32], step: CutStep) -> Vec<Option<Survey>> {
    let time_max = match step {
        CutStep::Ties { .. } | CutStep::Commits { .. } | CutStep::Staged { .. } | CutStep::OpenAt { .. } => {
            NODE_ANSWER_TIME_MAX + READING_TIME_MAX
        }
        _ => NODE_ANSWER_TIME_MAX,
    };
    let ask = async |node: &i32| unless(cluster.sleep(time_max), cluster.survey_of(*node, step.clone())).await?.ok();
    join_all(nodes.iter().map(ask)).await
}

/// Empty if the topic does not exist.
pub fn partitions<'a>(image: &'a ClusterImage, topic: &str) -> impl Iterator<Item = &'a PartitionInfo> + use<'a> {
    image.topic(topic).into_iter().flat_map(|topic| &topic.partitions)
}
