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
    pub(super) async fn find<S: Site>(&mut self, lead: &Lead<S>, source: &S::Source, read: &Read) -> Result<Read> {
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
            _ => Cut::default(),
        };
        let earlier = std::mem::replace(&mut self.earlier, copied);
        Ok(Read {
            consumers: copies(&read.consumers, [&self.earlier.groups, &earlier.groups], &own_names),
            shares: copies(&read.shares, [&self.earlier.shares, &earlier.shares], &own_names),
            ..Read::default()
        })
    }
}

/// `copied` has this cluster's names of the topics.
fn copies(theirs: &GroupOffsets, copied: [&GroupOffsets; 2], own_names: &BTreeMap<String, String>) -> GroupOffsets {
    let mut copies = GroupOffsets::new();
    for (group, topics) in theirs {
        for (own, offsets) in topics.iter().filter_map(|(topic, offsets)| Some((own_names.get(topic)?, offsets))) {
            for (index, at) in offsets {
                let offset_in = |all: &GroupOffsets| Some(all.get(group)?.get(own)?.get(index)?.offset);
                if copied.into_iter().any(|all| offset_in(all) == Some(at.offset)) {
                    let copy = GroupOffset { has_epoch: false, ..at.clone() };
                    copies.entry(group.clone()).or_default().entry(own.clone()).or_default().insert(*index, copy);
                }
            }
        }
    }
    copies
}
