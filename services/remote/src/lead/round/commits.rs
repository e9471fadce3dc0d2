//! Chooses the commits that a restore of the cut lets their producers repeat (ADR 0083). Sans-IO.

use std::collections::BTreeSet;

use thalweg_messages::link::{Commit, CommitOutcome};
use thalweg_model::metadata::is_mirrorable;
use thalweg_service::cut::partitions;

use super::draft::{Coverage, Draft};

/// The commits whose topics the cut has up to its moment.
pub(super) fn of_whole_topics(draft: &Draft) -> Vec<Commit> {
    let mut whole = BTreeSet::new();
    for (name, coverage) in &draft.topics {
        let has_trouble = partitions(&draft.image, name).any(|info| draft.troubles.contains_key(&info.group));
        if *coverage == Coverage::UpToCut && !has_trouble {
            whole.insert(name.as_str());
        }
    }
    let has_all_topics = draft.image.topics.keys().all(|name| !is_mirrorable(name) || whole.contains(&**name));

    let is_whole = |commit: &&Commit| match &commit.topics {
        Some(names) => !names.is_empty() && names.iter().all(|name| whole.contains(name.as_str())),
        None => has_all_topics,
    };
    // A producer with one epoch for many transactions has gone on after the cut.
    let committed = draft.commits.iter().filter(|commit| commit.outcome == CommitOutcome::Committed);
    committed.filter(is_whole).cloned().collect()
}
