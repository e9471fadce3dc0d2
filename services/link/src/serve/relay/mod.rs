//! Passes the ties that this cluster's links have learnt on to the next link of a chain. Sans-IO.
//!
//! **Invariant:** an offer's history ties the parts of each commit that its mirrors have got after the request's marks.
//! Where a commit's parts are unknown, it ties all that the commit may span.

use std::collections::BTreeMap;

use thalweg_messages::link::{Cut, LinkMark, MetadataVersion, Offer, Since, Stage, Tie, TieLog};
use thalweg_model::metadata::{ClusterImage, Link, Mirror, Topic};

use crate::ties::Components;

/// One link of this cluster, as it concerns one offer.
pub(super) struct Relay<'a> {
    link: &'a Link,
    /// The offered ones, by their names at the link's source.
    mirrors: BTreeMap<&'a str, (&'a Topic, &'a Mirror)>,
    /// The request's.
    since: LinkMark,
    version: MetadataVersion,
}

impl<'a> Relay<'a> {
    /// `None` if the offer has no mirror of the link.
    pub(super) fn new(image: &'a ClusterImage, link: &'a Link, offer: &Offer, since: &Since) -> Option<Self> {
        let mut mirrors = BTreeMap::new();
        for (topic, mirror) in image.mirrors(&link.spec.name) {
            if offer.topics.contains_key(&*topic.name) {
                mirrors.insert(link.source_name(&topic.name), (&**topic, &**mirror));
            }
        }

        let since = since.link_marks.get(&link.id).copied().unwrap_or_default();
        (!mirrors.is_empty()).then_some(Self { link, mirrors, since, version: MetadataVersion(image.version) })
    }

    fn is_final(&self) -> bool {
        self.mirrors.values().all(|(_, mirror)| mirror.stage == Stage::Promoted)
    }

    /// Whether the link's cut adds nothing to the offer, so that it need not be read.
    pub(super) fn has_no_news(&self) -> bool {
        let is_known =
            self.since.is_final && self.mirrors.values().all(|(_, mirror)| mirror.changed <= self.since.version);
        self.is_final() && (!self.link.has_cuts || is_known)
    }

    pub(super) fn repeat_mark(&self, offer: &mut Offer) {
        if self.link.has_cuts {
            offer.link_marks.insert(self.link.id, self.since);
        }
    }

    /// The mark stays, so the next request asks for the same commits.
    pub(super) fn add_unread(&self, offer: &mut Offer) {
        self.repeat_mark(offer);
        let all = self.tie_of_all(offer);
        if let Some(history) = &mut offer.history {
            history.possible.topics.extend(all.topics);
            history.possible.coordinators.extend(all.coordinators);
        }
    }

    /// Adds the mark of the link's stored cut, and the ties up to it.
    pub(super) fn add(&self, offer: &mut Offer, cut: Option<&Cut>) {
        let empty = Cut { tie_log: Some(TieLog::default()), ..Cut::default() };
        let cut = cut.unwrap_or(&empty);
        let step = cut.tie_log.as_ref().map(|log| log.last_step).unwrap_or_default();
        offer.link_marks.insert(self.link.id, LinkMark { step, version: self.version, is_final: self.is_final() });

        let ties = self.ties_after(self.since, cut, offer).unwrap_or_else(|| vec![self.tie_of_all(offer)]);
        if let Some(history) = &mut offer.history {
            history.ties.extend(ties);
        }
    }

    /// `None` if the cut has not logged them.
    fn ties_after(&self, since: LinkMark, cut: &Cut, offer: &Offer) -> Option<Vec<Tie>> {
        let log = cut.tie_log.as_ref()?;
        let mut known: Vec<&Tie> = log.after(since.step)?.collect();

        // A promotion keeps the commits beyond the cut, and a failover removes them.
        let mut is_any_promoted = false;
        let mut unknown = Vec::new();
        for (name, (topic, mirror)) in &self.mirrors {
            if mirror.stage != Stage::Promoted || mirror.changed <= since.version || topic.succession.has_failed_over {
                continue;
            }
            is_any_promoted = true;
            if log.sealed.get(*name) != Some(&mirror.began) && !ends_at(cut, name, mirror) {
                unknown.push(*topic);
            }
        }
        if is_any_promoted {
            known.extend(&cut.ties);
        }

        // Two offered parts may be joined through one that is not offered.
        let joined = Components::of(&known, log.coordinators).ties_with(&|_| true);
        let mut ties: Vec<Tie> = joined.iter().map(|tie| self.localize(tie, log, offer)).collect();
        if !unknown.is_empty() {
            ties.push(tie_with_all_groups(unknown, offer));
        }
        Some(ties)
    }

    fn localize(&self, tie: &Tie, log: &TieLog, offer: &Offer) -> Tie {
        let mirrors = tie.topics.iter().filter_map(|name| self.mirrors.get(name.as_str()));

        // A group's coordinator is its hash modulo their number, which may differ between the clusters.
        let period = greatest_common_divisor(log.coordinators, offer.coordinators).max(1).cast_signed();
        let may_share_groups = |local: &i32| tie.coordinators.iter().any(|index| index % period == local % period);
        Tie {
            topics: mirrors.map(|(topic, _)| topic.name.to_string()).collect(),
            groups: tie.groups.clone(),
            coordinators: (0..offer.coordinators.cast_signed()).filter(may_share_groups).collect(),
        }
    }

    fn tie_of_all(&self, offer: &Offer) -> Tie {
        tie_with_all_groups(self.mirrors.values().map(|(topic, _)| *topic).collect(), offer)
    }
}

/// A link that was deleted or replaced has taken the ties of its last commits along.
pub(super) fn add_lost_links(offer: &mut Offer, image: &ClusterImage, since: &Since) {
    let is_lost = |(id, mark): (_, &LinkMark)| !mark.is_final && image.links.values().all(|link| &link.id != id);
    if !since.link_marks.iter().any(is_lost) {
        return;
    }

    let offered = offer.topics.keys().filter_map(|name| image.topic(name)).map(|topic| &**topic);
    let copies = offered.filter(|topic| topic.mirror.is_some() || !topic.succession.generation.is_first());
    let tie = tie_with_all_groups(copies.collect(), offer);
    if let Some(history) = &mut offer.history {
        history.ties.push(tie);
    }
}

fn tie_with_all_groups(topics: Vec<&Topic>, offer: &Offer) -> Tie {
    Tie {
        topics: topics.into_iter().map(|topic| topic.name.to_string()).collect(),
        coordinators: (0..offer.coordinators.cast_signed()).collect(),
        ..Tie::default()
    }
}

/// Whether a promoted copy has no record beyond the cut.
fn ends_at(cut: &Cut, name: &str, mirror: &Mirror) -> bool {
    let Some(topic) = cut.topics.get(name).filter(|topic| topic.copy == Some(mirror.began)) else { return false };
    let cut_ends = topic.partitions.iter().map(|bounds| bounds.end.offset);
    cut_ends.eq(mirror.partitions.iter().map(|partition| partition.end.offset))
}

const fn greatest_common_divisor(first: u32, second: u32) -> u32 {
    if second == 0 { first } else { greatest_common_divisor(second, first % second) }
}

#[cfg(test)]
mod tests;
