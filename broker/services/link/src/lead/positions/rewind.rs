//! Moves this cluster's groups back after a rewind. Other records get the removed ones' offsets, and must not be skipped.

use std::collections::BTreeMap;

use thalweg_model::internal_topics::OFFSETS_TOPIC;
use thalweg_protocol::link::{CutStep, GroupOffsets, Stage};
use thalweg_service::cluster::TopicOffsets;
use thalweg_service::cut::{ask, partitions};

use super::Lead;
use super::carrier::{Overrun, Written};
use crate::life::Ends;
use crate::status::View;
use crate::{Error, GroupKind, Result, Site, SourceCluster as _};

/// Returns a share group for each topic in which one could not be moved, because it has members.
///
/// # Errors
/// When some groups cannot be listed or read. The others are moved anyway.
pub(in crate::lead) async fn lower<S: Site>(
    lead: &Lead<S>,
    view: &View,
    ends: &Ends,
) -> Result<BTreeMap<String, String>> {
    let site = &lead.site;
    let positions = &mut lead.standby.lock().await.positions;
    positions.consumers.forget_written();
    positions.shares.forget_written();

    let (consumers, mut outcome) = consumer_groups(site, view, ends).await;
    for (group, offsets) in &consumers {
        // A group that cannot be moved now is remembered.
        let _ = positions.consumers.lower(site, group, overruns(offsets, ends, &|_, _| false)).await;
    }

    // A share group may have acknowledged any record after its start offset. Writing that offset forgets those.
    let may_have_lost = |topic: &str, index: usize| {
        let mirror = view.image.topic(topic).and_then(|topic| topic.mirror.as_ref());
        mirror.is_none_or(|it| it.stage != Stage::Returning || it.partitions.get(index).is_none_or(|it| !it.keeps_all))
    };
    let mut readers = BTreeMap::new();
    let listed = site.own().groups().await?;
    for (_, group) in listed.listed.iter().filter(|(kind, _)| *kind == GroupKind::Share) {
        let lowered = async {
            let overruns = overruns(&site.own().positions(GroupKind::Share, group).await?, ends, &may_have_lost);
            if positions.shares.lower(site, group, overruns.clone()).await? == Written::Refused {
                readers.extend(overruns.into_iter().map(|overrun| (overrun.topic, group.clone())));
            }
            Ok(())
        };
        outcome = outcome.and(lowered.await);
    }

    positions.save(lead).await?;
    outcome.and(listed.gap.map_or(Ok(readers), |gap| Err(Error::Unavailable(gap))))
}

/// The offsets in these topics, and a failure if a coordinator is silent.
async fn consumer_groups(site: &impl Site, view: &View, ends: &Ends) -> (GroupOffsets, Result<()>) {
    let step = CutStep::Read { topics: ends.keys().cloned().collect(), groups: Some("(?s).*".to_owned()) };
    let mut findings = ask(site, &view.image, &site.members().await.up, step).await;

    let silent = partitions(&view.image, OFFSETS_TOPIC).position(|info| findings.leader(info).is_none());
    let failure = silent.map(|index| Error::Unavailable(format!("for the leader of {OFFSETS_TOPIC}-{index}")));
    (findings.take_offsets(&view.image), failure.map_or(Ok(()), Err))
}

/// The positions beyond the ends, and all in the partitions for which `takes_all` holds.
fn overruns(offsets: &TopicOffsets, ends: &Ends, takes_all: &dyn Fn(&str, usize) -> bool) -> Vec<Overrun> {
    let mut overruns = Vec::new();
    for (topic, ends) in ends {
        for (end, partition) in ends.iter().zip(0..) {
            let Some(at) = offsets.get(topic).and_then(|offsets| offsets.get(&partition)) else { continue };
            if at.offset > *end || takes_all(topic, partition as usize) {
                overruns.push(Overrun {
                    topic: topic.clone(),
                    partition,
                    position: at.offset,
                    end: at.offset.min(*end),
                });
            }
        }
    }
    overruns
}
