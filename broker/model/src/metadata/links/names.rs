//! The names of the topics and settings that links copy.

use thalweg_messages::link::SET_ASIDE_SUFFIX;

use super::Link;
use crate::metadata::ClusterImage;
use crate::selection::Selection;

pub fn is_mirrorable(topic: &str) -> bool {
    !topic.starts_with("__") && !topic.ends_with(SET_ASIDE_SUFFIX)
}

/// Whether a topic's setting concerns a cluster's own nodes, drives or registry.
pub fn is_local_setting(key: &str) -> bool {
    const PREFIXES: [&str; 5] = ["remote.", "local.", "thalweg.leader.", "thalweg.backup.", "thalweg.retention."];
    const KEYS: [&str; 3] =
        ["min.insync.replicas", "unclean.leader.election.enable", thalweg_messages::table::TRUSTS_REGISTRY];

    key.ends_with(".throttled.replicas") || PREFIXES.iter().any(|prefix| key.starts_with(prefix)) || KEYS.contains(&key)
}

/// The names that links may need for mirrors and for set-aside records. A topic that a client's request creates automatically would take one.
pub struct Reservations<'a> {
    image: &'a ClusterImage,
    links: Vec<(&'a Link, Selection)>,
}

impl<'a> Reservations<'a> {
    pub fn of(image: &'a ClusterImage) -> Self {
        let links = image.links.values().filter(|link| link.spec.follows.topics && image.takes_mirrors(link));
        let links = links.filter_map(|link| Some((&**link, Selection::parse(&link.spec.topics).ok()?)));
        Self { image, links: links.collect() }
    }

    pub fn has(&self, topic: &str) -> bool {
        if topic.ends_with(SET_ASIDE_SUFFIX) {
            return true;
        }
        self.links.iter().any(|(link, selection)| {
            let name = topic.strip_prefix(&link.spec.prefix);
            let is_selected = name.is_some_and(|name| is_mirrorable(name) && selection.has(name));
            is_selected && !self.image.has_moved(&link.spec.name, topic)
        })
    }
}
