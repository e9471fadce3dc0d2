//! Asks the nodes for the lists of the partitions that they lead.

use std::collections::BTreeMap;

use futures::future::join_all;
use thalweg_messages::remote::NodeRequest;
use thalweg_model::metadata::{ClusterImage, PartitionInfo, Topic};
use thalweg_protocol::{KafkaOffset, PartitionIndex};
use thalweg_raft_types::Incarnation;
use thalweg_replica::orders::remote::may_be_uploaded;
use thalweg_service::cluster::Cluster as _;
use thalweg_service::cut::Terms;

use super::releases::{Census, Counted, Knowledge, Lineage, PartitionId, Releases};
use crate::Site;
use crate::lead::{FencingToken, Lead};
use crate::point::Catalog;

/// Also returns the releases of the nodes' journals. The partitions of a node that does not answer are unknown.
pub(super) async fn take<S: Site>(lead: &Lead<S>, fencing: FencingToken) -> (Census, Releases) {
    let image = lead.shared.site.image();
    let request = NodeRequest::Census { round: fencing.round };

    let nodes = lead.shared.site.members().await.up;
    let answers = join_all(nodes.iter().map(|node| lead.catalog_of(*node, fencing.round, request.clone()))).await;
    let mut catalogs: Vec<_> = answers.into_iter().flatten().collect();
    let recorded: Vec<_> = catalogs.iter_mut().flat_map(|catalog| std::mem::take(&mut catalog.recorded)).collect();
    let census = assemble(&image, catalogs);

    let mut releases = Releases::default();
    recorded.iter().filter_map(|recorded| recorded.release(&census)).for_each(|release| releases.push(release));
    (census, releases)
}

/// Whether the partition may have taken its list from a cut.
pub(super) fn borrows(topic: &Topic, info: &PartitionInfo) -> bool {
    topic.origin.is_some() || info.recovery.incarnation != Incarnation::default()
}

fn assemble(image: &ClusterImage, catalogs: Vec<Catalog>) -> Census {
    let mut census = Census { lineage: Lineage::of(image), ..Census::default() };
    let mut terms = Vec::new();
    let mut led = BTreeMap::new();
    for catalog in catalogs {
        census.unlisted.extend(catalog.others);
        terms.extend(catalog.terms);
        led.extend(catalog.led.into_iter().map(|(group, term, saved)| ((group, term), saved)));
    }

    let terms = Terms::of(&terms);
    for topic in image.topics.values().filter(|topic| may_be_uploaded(topic)) {
        for (info, index) in topic.partitions.iter().zip(0..) {
            let incarnation = info.recovery.incarnation;
            let mut counted = Counted { incarnation, borrows: borrows(topic, info), ..Counted::default() };

            // A node that has not learnt of a recovery still reports the earlier incarnation, with a lower term.
            let term = terms.current(info).filter(|term| *term >= info.recovery.term.0);
            if let Some(saved) = term.and_then(|term| led.remove(&(info.group.0, term))) {
                counted.knowledge = Knowledge::Current;
                counted.end = KafkaOffset(saved.end);
                counted.list = saved.segments;
            }
            census.partitions.insert(PartitionId { topic: topic.id, index: PartitionIndex(index) }, counted);
        }
    }
    census
}
