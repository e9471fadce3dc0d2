//! Looks at the source of the mirrors that a promotion moves.

use std::collections::BTreeMap;

use thalweg_client::metadata;
use thalweg_client::offsets::Moment;
use thalweg_messages::link::LinkState;
use thalweg_model::selection::Selection;

use super::plan::{self, Skip, Verdict};
use crate::life::{Inspection, Sight, SourcePartition};
use crate::remote::{self, LATEST};
use crate::status::{Seen, View};
use crate::{Result, SourceCluster};

/// `skipped` has the findings of the last discovery.
pub(crate) async fn inspect(
    source: &impl SourceCluster,
    view: &View,
    mirrors: &[Seen<'_>],
    skipped: &BTreeMap<String, Skip>,
    is_fenced: bool,
) -> Result<Inspection> {
    let link = &view.link;
    let names: Vec<&str> = mirrors.iter().map(|seen| seen.source_name).collect();
    let mut inspection = Inspection::default();
    if is_fenced {
        let names = names.iter().map(ToString::to_string).collect();
        inspection.fenced = Some(remote::fenced_ends(source, link, names).await?);
    }
    inspection.roles = remote::roles(source, link, false).await?;

    let is_closing = link.state == LinkState::Promoted && link.spec.follows.topics && view.image.takes_mirrors(link);
    let mut topics = source.topics((!is_closing).then_some(&names[..])).await?;
    if is_closing {
        inspection.unmirrored = unmirrored(view, &topics, skipped)?;
    }

    inspection.topics = names.iter().map(|name| ((*name).to_owned(), Sight::Hidden)).collect();
    topics.retain(|topic| inspection.topics.contains_key(&topic.name));
    let ends = source.bounds(&topics, LATEST).await?;
    let stable = source.bounds(&topics, Moment::Latest { read_committed: true }).await?;
    for (topic, (ends, stable)) in topics.into_iter().zip(ends.into_iter().zip(stable)) {
        let offsets = topic.partitions.iter().zip(ends.into_iter().zip(stable));
        let partitions =
            offsets.map(|(partition, (end, stable))| SourcePartition { end, stable, epoch: partition.leader_epoch });
        inspection.topics.insert(topic.name.clone(), Sight::Present { id: topic.id, partitions: partitions.collect() });
    }

    for (name, sight) in &mut inspection.topics {
        if matches!(sight, Sight::Hidden) && source.is_deleted(name).await? {
            *sight = Sight::Deleted;
        }
    }
    Ok(inspection)
}

fn unmirrored(view: &View, topics: &[metadata::Topic], skipped: &BTreeMap<String, Skip>) -> Result<Vec<String>> {
    let selection = Selection::parse(&plan::expression(&view.link))?;
    let is_awaited = |topic: &&metadata::Topic| {
        let verdict = plan::judge(&view.link, &selection, &view.image, topic);
        matches!(verdict, Verdict::New | Verdict::Vacant(_)) && skipped.get(&topic.name).is_none_or(Skip::is_passing)
    };
    Ok(topics.iter().filter(is_awaited).map(|topic| topic.name.clone()).collect())
}
