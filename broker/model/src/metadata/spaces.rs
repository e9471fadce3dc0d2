//! The spaces in the metadata, and the rules that are decided in log order: budgets of partitions, and protection.
//!
//! Bounds depend on a broker's defaults, so [`crate::space_rules`] checks those before a command is proposed.

use std::ops::Bound;
use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use thalweg_messages::space::{Space, SpaceStatus};
use thalweg_messages::topics::DELETION_PROTECTION;

use super::marks::is_true;
use super::{ClusterImage, Outcome, Rejection, Topic};
use crate::limits::SPACES_MAX;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum SpaceChange {
    /// Creates a space, or replaces the one of its name.
    Set {
        space: Box<Space>,
    },
    Delete {
        name: String,
    },
    /// Like `Set`, for a link. It is ignored unless the space is missing, or still as that link has left it.
    Copy {
        link: String,
        space: Box<Space>,
    },
    /// Like `Delete`, under the same condition.
    DeleteCopy {
        link: String,
        name: String,
    },
    /// Records whether a space's records have reached this budget. It is ignored if the space has another one by now.
    SetFull {
        name: String,
        max_bytes: u64,
        is_full: bool,
    },
}

/// A space and its use.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SpaceInfo {
    pub space: Arc<Space>,
    /// The partitions of all its topics.
    pub partitions: usize,
    pub is_full: bool,
    /// The link that has written it last, if no operator has since.
    pub link: Option<String>,
}

/// By prefix.
///
/// **Invariant:** no prefix begins with another one, so a name's space is the last one that does not sort after it.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Spaces(OrdMap<Arc<str>, SpaceInfo>);

impl Spaces {
    /// The space of a topic, a group or a subject.
    pub fn of(&self, name: &str) -> Option<&SpaceInfo> {
        let (_, info) = self.0.get_prev(name)?;
        info.space.contains(name).then_some(info)
    }

    pub fn named(&self, name: &str) -> Option<&SpaceInfo> {
        self.iter().find(|info| info.space.name == name)
    }

    /// In the order of their prefixes.
    pub fn iter(&self) -> impl Iterator<Item = &SpaceInfo> {
        self.0.values()
    }

    /// Refuses the deletion of an item of a protected space. `kind` is `topic`, `group` or `subject`.
    pub fn check_deletion(&self, kind: &str, name: &str) -> Result<(), Rejection> {
        match self.of(name) {
            Some(SpaceInfo { space, .. }) if space.is_protected => Err(Rejection::Policy(format!(
                "Space `{0}` protects {kind} `{name:.249}` from deletion; `thalweg space alter {0} --unprotect` ends that.",
                space.name
            ))),
            _ => Ok(()),
        }
    }

    /// Refuses a space whose names another one has too, or for which there is no room.
    pub fn check_room_for(&self, space: &Space) -> Result<(), Rejection> {
        let mut others = self.iter().map(|info| &info.space).filter(|other| other.name != space.name);
        if let Some(other) = others.find(|other| other.contains(&space.prefix) || space.contains(&other.prefix)) {
            return Err(Rejection::Policy(format!(
                "The prefix `{}` of space `{}` overlaps the prefix `{}` of space `{}`.",
                space.prefix, space.name, other.prefix, other.name
            )));
        }
        if self.0.len() >= SPACES_MAX && self.named(&space.name).is_none() {
            return Err(Rejection::Policy(format!("A cluster can have at most {SPACES_MAX} spaces.")));
        }
        Ok(())
    }

    /// Makes a deleted link's copies this cluster's own, so that a later link of its name leaves them alone.
    pub(super) fn disown(&mut self, link: &str) {
        let copies = self.iter().filter(|info| info.is_copy_of(link));
        for space in copies.map(|info| Arc::clone(&info.space)).collect::<Vec<_>>() {
            self.of_mut(&space.prefix).into_iter().for_each(|info| info.link = None);
        }
    }

    fn remove(&mut self, name: &str) -> Option<SpaceInfo> {
        let space = Arc::clone(&self.named(name)?.space);
        self.0.remove(space.prefix.as_str())
    }

    fn of_mut(&mut self, name: &str) -> Option<&mut SpaceInfo> {
        let space = Arc::clone(&self.of(name)?.space);
        self.0.get_mut(space.prefix.as_str())
    }

    pub(super) fn add_partitions(&mut self, topic: &str, count: usize) {
        if let Some(info) = self.of_mut(topic) {
            info.partitions += count;
        }
    }

    pub(super) fn remove_partitions(&mut self, topic: &str, count: usize) {
        if let Some(info) = self.of_mut(topic) {
            info.partitions = info.partitions.checked_sub(count).expect("a space counts all its partitions");
        }
    }
}

impl SpaceInfo {
    pub fn is_copy_of(&self, link: &str) -> bool {
        self.link.as_deref() == Some(link)
    }

    pub fn status(&self) -> SpaceStatus {
        SpaceStatus { space: Space::clone(&self.space), partitions: self.partitions as u64, is_full: self.is_full }
    }

    /// Refuses further partitions beyond the budget.
    pub fn check_partitions(&self, added: usize) -> Result<(), Rejection> {
        match self.space.max_partitions {
            Some(max) if (self.partitions + added) as u64 > max => Err(Rejection::Policy(format!(
                "Space `{}` has a budget of {max} partitions, and uses {}; {added} more do not fit.",
                self.space.name, self.partitions
            ))),
            _ => Ok(()),
        }
    }

    /// Whether the space is full with this definition too. A higher budget or another prefix needs a measurement.
    pub fn stays_full_as(&self, space: &Space) -> bool {
        let is_no_higher = space.max_bytes.is_some() && space.max_bytes <= self.space.max_bytes;
        self.is_full && is_no_higher && space.prefix == self.space.prefix
    }

    /// The change that follows from a measurement of so many of its partitions.
    ///
    /// Too few partitions can only show that the space is full. Too many mean that one was counted at two leaders.
    pub fn review(&self, measured_partitions: usize, size_bytes: u64) -> Option<SpaceChange> {
        let max_bytes = self.space.max_bytes?;
        let is_full = size_bytes >= max_bytes;
        let is_certain = measured_partitions == self.partitions || (is_full && measured_partitions < self.partitions);
        let name = self.space.name.clone();
        (is_certain && is_full != self.is_full).then_some(SpaceChange::SetFull { name, max_bytes, is_full })
    }

    /// The reason why producers are refused, if they are.
    pub fn why_full(&self) -> Option<String> {
        let max_bytes = self.space.max_bytes.filter(|_| self.is_full)?;
        Some(format!(
            "Space `{}` has reached its budget of {max_bytes} bytes. Delete records or topics, or have the budget raised.",
            self.space.name
        ))
    }
}

impl ClusterImage {
    /// The topics whose names have a space's prefix.
    pub fn topics_in<'a>(&'a self, space: &'a Space) -> impl Iterator<Item = &'a Arc<Topic>> {
        let from_prefix = self.topics.range::<_, str>((Bound::Included(space.prefix.as_str()), Bound::Unbounded));
        from_prefix.map(|(_, topic)| topic).take_while(|topic| space.contains(&topic.name))
    }

    /// Refuses the deletion of a topic that its setting or its space protects.
    pub fn check_unprotected(&self, topic: &Topic) -> Result<(), Rejection> {
        if topic.configs.get(DELETION_PROTECTION).is_some_and(|text| is_true(text)) {
            let name = &topic.name;
            return Err(Rejection::Policy(format!(
                "Topic `{name}` is protected by its setting {DELETION_PROTECTION}."
            )));
        }
        self.spaces.check_deletion("topic", &topic.name)
    }

    /// Refuses partitions that exceed the budget of the topic's space. A switch can always set its records aside.
    pub(super) fn check_partition_budget(&self, topic: &str, added: usize) -> Result<(), Rejection> {
        match self.spaces.of(topic) {
            Some(info) if !(added == 1 && self.is_awaited(topic)) => info.check_partitions(added),
            _ => Ok(()),
        }
    }

    pub(super) fn change_space(&mut self, change: SpaceChange) -> Result<Outcome, Rejection> {
        match change {
            SpaceChange::Set { space } => self.set_space(*space, None)?,
            SpaceChange::Copy { link, space } => {
                if self.spaces.named(&space.name).is_none_or(|info| info.is_copy_of(&link)) {
                    self.set_space(*space, Some(link))?;
                }
            }
            SpaceChange::DeleteCopy { link, name } => {
                if self.spaces.named(&name).is_some_and(|info| info.is_copy_of(&link)) {
                    self.spaces.remove(&name);
                }
            }
            SpaceChange::Delete { name } => _ = self.spaces.remove(&name),
            SpaceChange::SetFull { name, max_bytes, is_full } => {
                if let Some(SpaceInfo { space, .. }) = self.spaces.named(&name).cloned()
                    && space.max_bytes == Some(max_bytes)
                    && let Some(info) = self.spaces.of_mut(&space.prefix)
                {
                    info.is_full = is_full;
                }
            }
        }
        Ok(Outcome::Done)
    }

    fn set_space(&mut self, space: Space, link: Option<String>) -> Result<(), Rejection> {
        self.spaces.check_room_for(&space)?;
        let previous = self.spaces.remove(&space.name);
        let is_full = previous.is_some_and(|previous| previous.stays_full_as(&space));
        self.insert_space(space, is_full, link);
        Ok(())
    }

    pub(super) fn insert_space(&mut self, space: Space, is_full: bool, link: Option<String>) {
        let partitions = self.topics_in(&space).map(|topic| topic.partitions.len()).sum();
        self.spaces
            .0
            .insert(space.prefix.as_str().into(), SpaceInfo { space: Arc::new(space), partitions, is_full, link });
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::collections::BTreeMap;

    use uuid::Uuid;

    use super::*;
    use crate::metadata::Command;

    fn set(image: &mut ClusterImage, space: Space) -> Result<Outcome, Rejection> {
        image.apply(Command::ChangeSpace { change: SpaceChange::Set { space: Box::new(space) } })
    }

    fn create(name: &str, id: u128, partitions: usize) -> Command {
        Command::CreateTopic {
            name: name.to_owned(),
            id: Uuid::from_u128(id),
            internal: false,
            assignments: vec![vec![1]; partitions],
            configs: BTreeMap::new(),
        }
    }

    fn is_violation(outcome: Result<Outcome, Rejection>) -> bool {
        matches!(outcome, Err(Rejection::Policy(_)))
    }

    #[test]
    fn the_budget_counts_earlier_topics_and_lets_a_repeated_command_pass() {
        let mut image = ClusterImage::default();
        image.apply(create("shop.old", 1, 2)).unwrap();
        set(&mut image, Space { max_partitions: Some(5), ..Space::named("shop") }).unwrap();

        assert!(is_violation(image.apply(create("shop.large", 2, 4))));
        image.apply(create("shopping", 3, 4)).unwrap();
        for _ in 0..2 {
            image.apply(create("shop.new", 4, 3)).unwrap();
        }
        let more = Command::AddPartitions { id: Uuid::from_u128(4), existing: 3, assignments: vec![vec![1]] };
        assert!(is_violation(image.apply(more.clone())));

        image.apply(Command::DeleteTopic { id: Uuid::from_u128(1) }).unwrap();
        image.apply(more.clone()).unwrap();
        assert_eq!(more.when_repeated(image.apply(more.clone())), Ok(Outcome::Done));

        let mut restored = ClusterImage::default();
        image.records().for_each(|record| restored.restore(record));
        assert_eq!(restored.spaces, image.spaces);
        assert_eq!(restored.spaces.of("shop.x").unwrap().partitions, 4);
    }

    #[test]
    fn a_name_has_one_space_at_most() {
        let mut image = ClusterImage::default();
        for name in ["a", "b", "a-b"] {
            set(&mut image, Space::named(name)).unwrap();
        }
        for prefix in ["a", "a.", "a.b."] {
            assert!(is_violation(set(&mut image, Space { prefix: prefix.to_owned(), ..Space::named("other") })));
        }

        let space_of = |name| image.spaces.of(name).map(|info| info.space.name.as_str());
        assert_eq!(["a.x", "a-b.x", "a", "ab", "c.x"].map(space_of), [Some("a"), Some("a-b"), None, None, None]);
    }

    #[test]
    fn a_space_or_a_setting_protects_a_topic() {
        let mut image = ClusterImage::default();
        let id = Uuid::from_u128(1);
        image.apply(create("shop.orders", 1, 1)).unwrap();
        let protect = |text: &str| Command::SetTopicConfigs {
            id,
            set: [(DELETION_PROTECTION.to_owned(), text.to_owned())].into(),
            unset: Vec::new(),
        };

        image.apply(protect("TRUE ")).unwrap();
        assert!(is_violation(image.apply(Command::DeleteTopic { id })));
        image.apply(protect("false")).unwrap();
        set(&mut image, Space { is_protected: true, ..Space::named("shop") }).unwrap();
        assert!(is_violation(image.apply(Command::DeleteTopic { id })));
        set(&mut image, Space::named("shop")).unwrap();
        image.apply(Command::DeleteTopic { id }).unwrap();
    }

    #[test]
    fn a_partition_without_a_leader_frees_no_space() {
        let space = Arc::new(Space { max_bytes: Some(100), ..Space::named("shop") });
        let changes = |is_full, partitions, size_bytes| {
            SpaceInfo { space: Arc::clone(&space), partitions: 2, is_full, link: None }
                .review(partitions, size_bytes)
                .is_some()
        };
        assert_eq!([1, 2, 3].map(|partitions| changes(true, partitions, 99)), [false, true, false]);
        assert_eq!([1, 2, 3].map(|partitions| changes(false, partitions, 100)), [true, true, false]);
        assert!(!changes(true, 2, 100) && !changes(false, 2, 99));
    }

    #[test]
    fn a_space_stays_full_until_its_budget_rises() {
        let mut image = ClusterImage::default();
        let with_budget = |max_bytes| Space { max_bytes, ..Space::named("shop") };
        let full = Command::ChangeSpace {
            change: SpaceChange::SetFull { name: "shop".to_owned(), max_bytes: 100, is_full: true },
        };
        for (next_budget, expected) in [(Some(100), true), (Some(50), true), (Some(200), false), (None, false)] {
            set(&mut image, with_budget(Some(100))).unwrap();
            image.apply(full.clone()).unwrap();
            set(&mut image, with_budget(next_budget)).unwrap();
            // A measurement against the old budget arrives late.
            image.apply(full.clone()).unwrap();
            assert_eq!(image.spaces.named("shop").unwrap().is_full, expected, "{next_budget:?}");
        }
    }
}
