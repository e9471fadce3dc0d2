//! In active-active, the other site's link copies this cluster's positions. They must not come back, or they would undo
//! a reset. Nor may the positions in a mirror with other records than its original, or a group would skip this cluster's.

use std::collections::BTreeMap;
use std::sync::Arc;

use thalweg_messages::link::{Cut, GroupOffsets, LinkReply, PartitionStatus, RemoteRequest, Stage};
use thalweg_model::metadata::Link;

use super::book::{remember, remember_all, take_topics};
use super::{Books, Lead, Read, decide};
use crate::status::{Seen, View};
use crate::{Record, Result, Site, SourceCluster as _, remote};

#[derive(Default)]
pub(super) struct Echoes {
    /// The positions of the last round. The other link writes each a moment after it has stored it.
    earlier: Cut,
}

impl Echoes {
    /// Returns those of the source's positions that no consumer has committed there, under this cluster's names.
    /// They leave `read`, as do all about which only a later round can tell.
    pub(super) async fn separate<S: Site>(
        &mut self,
        lead: &Lead<S>,
        source: &S::Source,
        read: &mut Read,
    ) -> Result<Read> {
        let cluster = lead.site.cluster_id();
        let own_names: BTreeMap<String, String> = {
            let (image, roles) = (lead.site.image(), lead.roles.borrow());
            let originals = decide::originals(&image, &lead.link, &cluster, roles.as_ref());
            originals.map(|(theirs, topic)| (theirs.to_owned(), topic.name.to_string())).collect()
        };
        if own_names.is_empty() {
            return Ok(Read::default());
        }

        let copied = match source.ask(RemoteRequest::CopiedOffsets { cluster }).await {
            Ok(LinkReply::Cut(copied)) => copied,
            Err(error) if !remote::is_forbidden(&error) => return Err(error),
            _ => {
                // Any position may be a copy.
                read.drop_topics(&|topic| own_names.contains_key(topic));
                return Ok(Read::default());
            }
        };
        let earlier = std::mem::replace(&mut self.earlier, copied);

        // `read` is older than the one answer, and younger than the other.
        let is_unconfirmed = |own: &String| self.earlier.uncovered.contains(own) || earlier.uncovered.contains(own);
        read.drop_topics(&|topic| own_names.get(topic).is_some_and(is_unconfirmed));

        Ok(Read {
            consumers: copies(&mut read.consumers, [&self.earlier.groups, &earlier.groups], &own_names),
            shares: copies(&mut read.shares, [&self.earlier.shares, &earlier.shares], &own_names),
            ..Read::default()
        })
    }
}

impl Read {
    fn drop_topics(&mut self, is_dropped: &dyn Fn(&str) -> bool) {
        take_topics(&mut self.consumers, is_dropped);
        take_topics(&mut self.shares, is_dropped);
    }
}

/// Adds the positions that a link has copied into this cluster, or is about to, under the source's names. The mirrors that
/// may have other records than the source become `uncovered`.
pub(crate) async fn add_copied(site: &impl Site, link: &Arc<Link>, copied: &mut Cut) -> Result<()> {
    let cut: Cut = Record::Cut.load(site, link.id).await?.unwrap_or_default();
    let books: Books = Record::Positions.load(site, link.id).await?.unwrap_or_default();
    let view = View::observe(site, link).await;

    let source_names: BTreeMap<&str, &str> = view.mirrors().map(|seen| (&*seen.topic.name, seen.source_name)).collect();
    let kinds = [(&mut copied.groups, books.consumers, cut.groups), (&mut copied.shares, books.shares, cut.shares)];
    for (all, book, of_cut) in kinds {
        for (group, topics) in book.into_written() {
            let renamed = topics
                .into_iter()
                .filter_map(|(topic, offsets)| Some(((*source_names.get(&*topic)?).to_owned(), offsets)));
            remember(all, &group, renamed.collect());
        }
        remember_all(all, of_cut);
    }

    let unconfirmed = view.mirrors().filter(|seen| seen.mirror.stage != Stage::Promoted && !is_confirmed(seen));
    copied.uncovered.extend(unconfirmed.map(|seen| seen.source_name.to_owned()));
    Ok(())
}

/// Whether each leader has compared its records with the source's, and has been in touch since.
fn is_confirmed(seen: &Seen<'_>) -> bool {
    let is_confirmed = |status: &PartitionStatus| {
        let is_empty = status.end.is_some_and(|end| end.offset == 0);
        status.stop.is_none() && (is_empty || status.confirmed_epoch.is_some() && status.problem.is_none())
    };
    seen.mirror.stage.is_copying() && seen.status.partitions.iter().all(is_confirmed)
}

/// `copied` has this cluster's names of the topics, for this round and the last. Where the two differ, the other link may
/// have copied any position in between.
fn copies(theirs: &mut GroupOffsets, copied: [&GroupOffsets; 2], own_names: &BTreeMap<String, String>) -> GroupOffsets {
    let mut copies = GroupOffsets::new();
    for (group, topics) in theirs {
        for (own, offsets) in topics.iter_mut().filter_map(|(topic, offsets)| Some((own_names.get(topic)?, offsets))) {
            offsets.retain(|index, at| {
                let [now, before] = copied.map(|all| Some(all.get(group)?.get(own)?.get(index)?.offset));
                let is_copy = !at.has_epoch && [now, before].contains(&Some(at.offset));
                if is_copy {
                    copies.entry(group.clone()).or_default().entry(own.clone()).or_default().insert(*index, at.clone());
                }
                !is_copy && now == before
            });
        }
    }
    copies
}

#[cfg(test)]
mod tests {
    use thalweg_messages::link::GroupOffset;

    use super::*;

    fn position(topic: &str, offset: Option<i64>) -> GroupOffsets {
        let at = offset.map(|offset| (0, GroupOffset { offset, metadata: String::new(), has_epoch: false }));
        [("group".to_owned(), [(topic.to_owned(), at.into_iter().collect())].into())].into()
    }

    #[test]
    fn a_position_waits_while_the_copied_one_changes() {
        let own_names = [("east.orders".to_owned(), "orders".to_owned())].into();
        let read = position("east.orders", Some(9));
        let is_carried = |copied: [Option<i64>; 2]| {
            let mut theirs = read.clone();
            let copied = copied.map(|offset| position("orders", offset));
            copies(&mut theirs, copied.each_ref(), &own_names).is_empty() && theirs == read
        };

        assert_eq!([[None, None], [Some(2), Some(2)]].map(is_carried), [true; 2]);
        assert_eq!([[Some(2), Some(9)], [Some(2), None], [Some(2), Some(1)]].map(is_carried), [false; 3]);
    }
}
