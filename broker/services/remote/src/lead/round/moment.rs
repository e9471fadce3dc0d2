//! Reads one moment of the cluster: first the log starts, then the groups' offsets, then the ends.
//!
//! An application writes its results, commits its offsets, and then deletes its input. A cut that reads in the opposite
//! order has the results before each offset, and the input after it.

use thalweg_model::internal_topics::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use thalweg_protocol::lean::{LeanCollect as _, LeanSort as _};
use thalweg_protocol::link::{Bounds, CutStep};
use thalweg_raft_types::{GroupId, Term};
use thalweg_service::cluster::Cluster;
use thalweg_service::cut::{Findings, ask, partitions};

use super::carry::RecentTies;
use super::draft::{Coverage, Draft, Trouble, Wanted};
use crate::point::{Format, Mark, Point};
use crate::{Error, Result};

/// The answers to the steps, in their order.
struct Steps {
    starts: Findings,
    held: Findings,
    offsets: Findings,
    ends: Findings,
    released: Findings,
}

pub(super) async fn read(cluster: &impl Cluster) -> Result<Draft> {
    let image = cluster.image();
    let settings = cluster.settings();
    let covered =
        image.topics.values().filter_map(|topic| Some((topic.name.to_string(), Coverage::of(topic, &settings)?)));
    let mut draft = Draft {
        image: image.clone(),
        format: Format::at(image.level),
        taken_ms: cluster.date_ms(),
        topics: covered.lean_collect(),
        ..Draft::default()
    };

    let up = cluster.members().await.up;
    let topics = topics_with(&draft, Some(TRANSACTIONS_TOPIC));
    let starts = ask(cluster, &image, &up, CutStep::Read { topics: topics.clone(), groups: None }).await;
    for info in topics.iter().flat_map(|topic| partitions(&image, topic)) {
        if starts.leader(info).is_none() {
            draft.add_trouble(info.group, Trouble::NoLeader);
        }
    }
    // A hold that cannot succeed would only delay transactions.
    draft.check_troubles()?;

    // Waiting for a silent node again would outlast the hold.
    draft.nodes = starts.nodes.clone();
    let ask_all = |step| ask(cluster, &image, &draft.nodes, step);
    let id = cluster.unique_id().as_u64_pair().1;
    let hold = if draft.format == Format::Paged { CutStep::HoldLeniently { id } } else { CutStep::Hold { id } };
    let topics = topics_with(&draft, None);

    let held = ask_all(hold).await;
    let offsets = ask_all(CutStep::Read { topics: topics.clone(), groups: Some(".*".to_owned()) }).await;
    let ends = ask_all(CutStep::Read { topics, groups: None }).await;
    let released = ask_all(CutStep::Release { id }).await;

    if !ends.has_topics_of(&image) || !released.has_topics_of(&image) {
        return Err(Error::Unavailable("topics are being created or deleted".to_owned()));
    }
    let mut steps = Steps { starts, held, offsets, ends, released };
    steps.judge_partitions(&mut draft);
    steps.judge_groups(&mut draft);
    steps.judge_transactions(&mut draft);
    Ok(draft)
}

/// The sorted names of the cut's topics, and of an internal one.
fn topics_with(draft: &Draft, internal: Option<&str>) -> Vec<String> {
    let mut names: Vec<String> = draft.topics.keys().cloned().chain(internal.map(str::to_owned)).collect();
    names.lean_sort();
    names
}

impl Steps {
    fn judge_partitions(&self, draft: &mut Draft) {
        let image = draft.image.clone();
        for (topic, coverage) in draft.topics.clone() {
            for info in partitions(&image, &topic) {
                let answers = self.starts.leader(info).zip(self.ends.leader(info));
                let Some((first, last)) = answers.filter(|(first, last)| first.term == last.term) else {
                    draft.add_trouble(info.group, Trouble::NoLeader);
                    continue;
                };

                let wanted = Wanted {
                    node: last.node,
                    term: Term(last.term),
                    coverage,
                    bounds: Bounds { start: first.bounds.start, end: last.bounds.end },
                    open: last.open.clone(),
                    stale: None,
                };
                draft.wanted.insert(info.group, wanted);
            }
        }
    }

    fn judge_groups(&mut self, draft: &mut Draft) {
        let image = draft.image.clone();
        for info in partitions(&image, OFFSETS_TOPIC).filter(|info| self.offsets.leader(info).is_none()) {
            draft.add_trouble(info.group, Trouble::NoLeader);
        }

        draft.groups = self.offsets.take_offsets(&image);
        draft.active_groups = self.offsets.rest.active_groups.drain(..).lean_collect();
    }

    fn judge_transactions(self, draft: &mut Draft) {
        let image = draft.image.clone();
        for info in partitions(&image, TRANSACTIONS_TOPIC) {
            // A coordinator that still leads after the reading has had no rival that wrote markers.
            let has_held = |term| {
                [&self.held, &self.released].iter().all(|step| step.leader(info).is_some_and(|led| led.term == term))
            };
            match self.starts.leader(info).filter(|led| has_held(led.term)) {
                Some(led) => {
                    let mark = Mark { incarnation: info.recovery.incarnation.0, offset: led.bounds.end.offset };
                    draft.ties.marks.insert(info.group.0, mark);
                }
                None => draft.add_trouble(info.group, Trouble::NoLeader),
            }
        }

        for group in self.held.rest.unmarked {
            if is_in_cut(draft, group) {
                draft.add_trouble(GroupId(group), Trouble::Unmarked);
            }
        }

        // These decisions may precede the marks, while their markers follow the cut.
        for mut set in self.held.rest.ties {
            set.retain(|group| is_in_cut(draft, *group));
            draft.ties.sets.push(set);
        }
    }
}

fn is_in_cut(draft: &Draft, group: u64) -> bool {
    let named = draft.image.groups.get(&GroupId(group));
    named.is_some_and(|(topic, _)| &**topic == OFFSETS_TOPIC || draft.topics.contains_key(&**topic))
}

/// Asks the transaction coordinators for their commits since the previous cut.
pub(super) async fn read_ties(cluster: &impl Cluster, draft: &Draft, previous: Option<&Point>) -> RecentTies {
    let image = &draft.image;
    let mut from = Vec::new();
    for info in partitions(image, TRANSACTIONS_TOPIC) {
        let mark = previous.and_then(|point| point.ties.marks.get(&info.group.0)).copied().unwrap_or_default();
        if mark.incarnation == info.recovery.incarnation.0 && !draft.troubles.contains_key(&info.group) {
            from.push((info.group.0, mark.offset));
        }
    }

    let step = CutStep::Ties { topics: topics_with(draft, Some(OFFSETS_TOPIC)), from };
    let findings = ask(cluster, image, &draft.nodes, step).await;
    let unread = partitions(image, TRANSACTIONS_TOPIC).filter(|info| findings.leader(info).is_none());
    RecentTies {
        unread: unread.map(|info| info.group).collect(),
        sets: findings.rest.ties,
        without_transactions: findings.rest.without_transactions.into_iter().map(GroupId).lean_collect(),
    }
}
