//! In active-active, the other site's link copies this cluster's positions. They must not come back, or they would undo
//! a reset.

use std::collections::BTreeMap;

use thalweg_protocol::lean::LeanCollect as _;
use thalweg_protocol::link::{Cut, GroupOffset, GroupOffsets, LinkReply, RemoteRequest};

use super::{Lead, Read, decide};
use crate::{Result, Site, SourceCluster as _, remote};

#[derive(Default)]
pub(super) struct Echoes {
    /// The positions of the last round. The other link writes each a moment after it has stored it.
    earlier: Cut,
}

impl Echoes {
    /// Those of the source's positions that no consumer has committed there, under this cluster's names.
    /// Those that may be such copies leave `read`, until a later round can tell.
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
            originals.map(|(theirs, topic)| (theirs.to_owned(), topic.name.to_string())).lean_collect()
        };
        if own_names.is_empty() {
            return Ok(Read::default());
        }

        let copied = match source.ask(RemoteRequest::CopiedOffsets { cluster }).await {
            Ok(LinkReply::Cut(copied)) => copied,
            Err(error) if !remote::is_forbidden(&error) => return Err(error),
            _ => {
                // Any position may be a copy.
                for topics in read.consumers.values_mut().chain(read.shares.values_mut()) {
                    topics.retain(|topic, _| !own_names.contains_key(topic));
                }
                return Ok(Read::default());
            }
        };
        let earlier = std::mem::replace(&mut self.earlier, copied);
        Ok(Read {
            consumers: copies(&mut read.consumers, [&self.earlier.groups, &earlier.groups], &own_names),
            shares: copies(&mut read.shares, [&self.earlier.shares, &earlier.shares], &own_names),
            ..Read::default()
        })
    }
}

/// `copied` has this cluster's names of the topics, for this round and the last. Where the two differ, the other link may
/// have copied any position in between.
fn copies(theirs: &mut GroupOffsets, copied: [&GroupOffsets; 2], own_names: &BTreeMap<String, String>) -> GroupOffsets {
    let mut copies = GroupOffsets::new();
    for (group, topics) in theirs {
        for (own, offsets) in topics.iter_mut().filter_map(|(topic, offsets)| Some((own_names.get(topic)?, offsets))) {
            offsets.retain(|index, at| {
                let [now, before] = copied.map(|all| Some(all.get(group)?.get(own)?.get(index)?.offset));
                let is_copy = [now, before].contains(&Some(at.offset));
                if is_copy {
                    let copy = GroupOffset { has_epoch: false, ..at.clone() };
                    copies.entry(group.clone()).or_default().entry(own.clone()).or_default().insert(*index, copy);
                }
                is_copy || now == before
            });
        }
    }
    copies
}

#[cfg(test)]
mod tests {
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
