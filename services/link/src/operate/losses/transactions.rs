//! Finds the open transactions that a switch aborts. Flink may have prepared one, and would commit it later.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use thalweg_messages::loss::{Loss, LossKind};
use thalweg_protocol::ProducerId;

use super::of_topic;
use crate::lead::commits::Waiting;
use crate::lead::inspect::inspect;
use crate::life::{Inspection, Sight};
use crate::status::{Seen, View};
use crate::{Record, Result, Site, SourceCluster};

/// A fence gives an open transaction this long to commit.
const GRACE: Duration = Duration::from_secs(1);
/// A plan names this many transactions.
const NAMED_MAX: usize = 100;

/// An open transaction at the source.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Oldest {
    topic: String,
    partition: usize,
    first_offset: i64,
}

/// For a promotion: each partition's oldest transaction, if it is still open after the grace.
pub(in crate::operate) async fn lasting(
    site: &impl Site,
    source: &impl SourceCluster,
    view: &View,
    mirrors: &[Seen<'_>],
    first_look: &Inspection,
) -> Result<Vec<Loss>> {
    let before = oldest(first_look);
    if before.is_empty() {
        return Ok(Vec::new());
    }
    site.sleep(GRACE).await;
    let after = oldest(&inspect(source, view, mirrors, &BTreeMap::new(), false).await?);

    // Without a fence, its producer is not stopped.
    let fate = if view.link.is_thalweg { "" } else { " here, although the source can still commit it" };
    let loss = |open: &Oldest| {
        let detail = format!(
            "the transaction that is open in partition {} from offset {} on would be aborted{fate}, and Flink may have \
             prepared it; stop such a job with a savepoint first (`thalweg txn list` at the source shows the ids)",
            open.partition, open.first_offset
        );
        of_topic(LossKind::OpenTransactions, &view.link.mirror_name(&open.topic), detail)
    };
    Ok(before.intersection(&after).map(loss).collect())
}

fn oldest(inspection: &Inspection) -> BTreeSet<Oldest> {
    let mut open = BTreeSet::new();
    for (topic, sight) in &inspection.topics {
        let Sight::Present { partitions, .. } = sight else { continue };
        for (partition, bounds) in partitions.iter().enumerate() {
            if let Some(first_offset) = bounds.stable.filter(|stable| Some(*stable) < bounds.end) {
                open.insert(Oldest { topic: topic.clone(), partition, first_offset });
            }
        }
    }
    open
}

/// The topics in which each producer's transaction is open at a failover.
pub(in crate::operate) type OpenTransactions = BTreeMap<ProducerId, BTreeSet<String>>;

/// For a failover's plan.
pub(in crate::operate) async fn notes(site: &impl Site, view: &View, open: &OpenTransactions) -> Vec<String> {
    if open.is_empty() {
        return Vec::new();
    }
    // The names only help the operator, so an unreadable record refuses nothing.
    let waiting = Record::Commits.load::<Waiting>(site, view.link.id).await.ok().flatten().unwrap_or_default();

    let mut notes = Vec::new();
    for (ProducerId(producer), topics) in open.iter().take(NAMED_MAX) {
        let name = waiting.open.get(producer).map(|id| format!(" `{:.200}`", id.escape_debug())).unwrap_or_default();
        let topics = Vec::from_iter(topics.iter().map(String::as_str)).join("`, `");
        notes.push(format!(
            "the open transaction{name} of producer {producer} is aborted, and its records in `{topics:.300}` are set aside"
        ));
    }
    if open.len() > NAMED_MAX {
        notes.push(format!("so are {} further open transactions", open.len() - NAMED_MAX));
    }
    notes.push(
        "a Flink job must start from the newest checkpoint whose transactions `thalweg txn list` shows as committed \
         here; see \"Flink\" in the manual's page on disaster recovery"
            .to_owned(),
    );
    notes
}
