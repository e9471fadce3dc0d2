//! Decides which cuts fit an operator's request, and which part of them. Sans-IO.

use thalweg_messages::remote::RestorePoint;
use thalweg_model::internal_topics::is_internal;
use thalweg_model::metadata::{ImageRecord, SecurityChange};
use thalweg_protocol::uuid_text;
use thalweg_replica::orders::remote::OWN_TOPIC_PREFIX;
use thalweg_text::time::format_ms;
use uuid::Uuid;

use crate::Error;
use crate::point::{Point, Split};

/// A refusal offers this many topics of one name.
const NAMESAKES_MAX: usize = 10;

#[derive(Clone)]
pub(in crate::lead) struct Wanted {
    pub(in crate::lead) source: RestorePoint,
    pub(in crate::lead) scope: Scope,
}

#[derive(Clone)]
pub(in crate::lead) enum Scope {
    Cluster,
    Topic { saved_name: String, restored_name: String },
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Refusal {
    #[error(
        "no cut and no backup that was searched {condition}; `thalweg remote cuts` and `thalweg backup list` list them"
    )]
    NothingFits { condition: String },
    #[error("several topics have had the name `{name}`; choose one with --id or --at: {choices}")]
    Namesakes { name: String, choices: String },
    #[error("no cut that fits can be read: {problem}")]
    NothingReadable { problem: String },
    #[error("the cut needs the key {0:08x}, which thalweg.remote.key.file lacks")]
    LacksKey(u32),
    #[error("that name is reserved for an internal topic; choose another with --as")]
    ReservedName,
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        Self::Invalid(refusal.to_string())
    }
}

impl Wanted {
    pub(super) const fn is_cluster(&self) -> bool {
        matches!(self.scope, Scope::Cluster)
    }

    /// An internal topic has no uploader that could give it its records.
    pub(super) fn check_name(&self) -> Result<(), Refusal> {
        let Scope::Topic { restored_name, .. } = &self.scope else { return Ok(()) };
        if is_internal(restored_name) || restored_name.starts_with(OWN_TOPIC_PREFIX) {
            return Err(Refusal::ReservedName);
        }
        Ok(())
    }

    /// The topic's name, if nothing else identifies the topic.
    pub(super) fn bare_name(&self) -> Option<&str> {
        match (&self.scope, &self.source) {
            (Scope::Topic { saved_name, .. }, RestorePoint { backup: None, at_ms: None, topic_id: None, .. }) => {
                Some(saved_name)
            }
            _ => None,
        }
    }

    /// Listings give the time at which a cut's round began, which precedes the cut. That very time asks for the cut.
    pub(super) fn admit_listed(&mut self, listed_ms: i64, point: &Point) {
        if self.source.at_ms == Some(listed_ms) {
            self.source.at_ms = Some(point.taken_ms.max(listed_ms));
        }
    }

    /// Whether the request wants nothing from this time.
    pub(super) fn ends_before(&self, time_ms: i64) -> bool {
        self.source.at_ms.is_some_and(|at_ms| at_ms < time_ms)
    }

    /// The wanted part of a cut, with this cluster's names. `None` if the cut does not fit.
    pub(super) fn part_of(&self, mut point: Point) -> Option<Point> {
        if self.ends_before(point.taken_ms) {
            return None;
        }
        let Scope::Topic { saved_name, restored_name } = &self.scope else { return Some(point) };

        super::commits::keep_of_topic(&mut point, saved_name, restored_name);
        let wanted_id = self.source.topic_id;
        point.topics.retain(|topic| topic.name == *saved_name && (wanted_id.is_none() || topic.id == wanted_id));
        let topic = point.topics.first_mut()?;
        topic.name.clone_from(restored_name);
        // The partitions that other topics lack do not concern this one.
        if topic.may_split == Some(Split::Lacking) && !topic.is_stale() {
            topic.may_split = None;
        }

        for topics in point.groups.values_mut() {
            *topics = topics.remove(saved_name).map(|offsets| (restored_name.clone(), offsets)).into_iter().collect();
        }
        // The plan compares these with the cluster's own, and then drops them.
        point.records.retain(|record| {
            matches!(
                record,
                ImageRecord::Space { .. } | ImageRecord::Security { change: SecurityChange::CreateAcls { .. } }
            )
        });
        point.features.clear();
        Some(point)
    }

    /// Keeps the search on this part's topic, so that a namesake never stands in for a damaged one.
    pub(super) fn stay_with(&mut self, part: &Point) {
        if !self.is_cluster() {
            self.source.topic_id = part.topics.first().and_then(|topic| topic.id);
        }
    }

    pub(super) fn nothing_fits(&self) -> Refusal {
        let mut conditions = Vec::new();
        if let Scope::Topic { saved_name, .. } = &self.scope {
            let with_id = if self.source.topic_id.is_some() { " with that id" } else { "" };
            conditions.push(format!("has a topic `{saved_name:.250}`{with_id}"));
        }
        if let Some(at_ms) = self.source.at_ms {
            conditions.push(format!("is from {} or earlier", format_ms(at_ms)));
        }
        Refusal::NothingFits { condition: conditions.join(" and ") }
    }
}

/// The topics that have had one name.
pub(super) struct Namesakes<'a> {
    name: &'a str,
    found: Vec<Namesake>,
}

/// A topic in the newest cut that has it.
struct Namesake {
    id: Uuid,
    taken_ms: i64,
    offsets: i64,
    /// A restore has made it, so an operator has already chosen it over the earlier ones.
    is_chosen: bool,
}

impl<'a> Namesakes<'a> {
    pub(super) const fn new(name: &'a str) -> Self {
        Self { name, found: Vec::new() }
    }

    /// Takes the cuts newest first. Those of version 1 have no ids.
    pub(super) fn note(&mut self, point: &Point) {
        let Some(topic) = point.topics.iter().find(|topic| topic.name == self.name) else { return };
        let Some(id) = topic.id else { return };
        if self.found.len() < NAMESAKES_MAX && self.found.iter().all(|known| known.id != id) {
            let offsets = topic.partitions.iter().map(|partition| partition.end - partition.start).sum();
            let is_chosen = topic.is_restored && !topic.is_stale();
            self.found.push(Namesake { id, taken_ms: point.taken_ms, offsets, is_chosen });
        }
    }

    /// Returns a remark if the newest topic stands for earlier ones.
    pub(super) fn check_unique(&self) -> Result<Option<String>, Refusal> {
        let [newest, _, ..] = self.found.as_slice() else { return Ok(None) };
        let choice = |Namesake { id, taken_ms, offsets, .. }: &Namesake| {
            format!(
                "--id {} (offsets: {offsets}, last in the cut of {})",
                uuid_text(id.as_bytes()),
                format_ms(*taken_ms)
            )
        };
        let choices: Vec<_> = self.found.iter().map(choice).collect();
        let choices = choices.join(", ");
        if !newest.is_chosen {
            return Err(Refusal::Namesakes { name: self.name.to_owned(), choices });
        }
        Ok(Some(format!("several topics have had the name; this is the newest, which a restore has made: {choices}")))
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::point::{SavedPartition, Stale};

    fn cut(taken_ms: i64, id: u128) -> Point {
        let id = Uuid::from_u128(id);
        let topic = format!(r#"{{"name":"orders","id":"{id}","configs":{{}},"replication_factor":1,"partitions":[]}}"#);
        Point { taken_ms, topics: vec![serde_json::from_str(&topic).unwrap()], ..Point::default() }
    }

    #[test]
    fn a_search_keeps_to_its_time_and_then_to_its_topic() {
        let scope = Scope::Topic { saved_name: "orders".to_owned(), restored_name: "rescued".to_owned() };
        let mut wanted = Wanted { source: RestorePoint { at_ms: Some(30), ..RestorePoint::default() }, scope };
        assert!(wanted.part_of(cut(31, 2)).is_none());

        let part = wanted.part_of(cut(30, 2)).unwrap();
        assert_eq!(part.topics.first().unwrap().name, "rescued");

        wanted.stay_with(&part);
        assert!(wanted.part_of(cut(20, 2)).is_some());
        assert!(wanted.part_of(cut(10, 1)).is_none());
    }

    #[test]
    fn no_topic_is_restored_under_an_internal_name() {
        let is_allowed = |restored_name: &str| {
            let scope = Scope::Topic { saved_name: "orders".to_owned(), restored_name: restored_name.to_owned() };
            Wanted { source: RestorePoint::default(), scope }.check_name().is_ok()
        };
        assert_eq!(["__thalweg_x", "__transaction_state", "__own", "_x"].map(is_allowed), [false, false, true, true]);
    }

    #[test]
    fn a_name_with_two_ids_is_refused() {
        let mut namesakes = Namesakes::new("orders");
        namesakes.note(&cut(30, 2));
        namesakes.note(&cut(20, 2));
        assert!(namesakes.check_unique().is_ok());

        namesakes.note(&cut(10, 1));
        assert!(matches!(namesakes.check_unique(), Err(Refusal::Namesakes { .. })));
    }

    #[test]
    fn a_restored_topic_stands_for_its_name_unless_it_is_stale() {
        let check = |stale| {
            let mut newest = cut(30, 2);
            let topic = newest.topics.first_mut().unwrap();
            topic.is_restored = true;
            topic.partitions.push(SavedPartition { stale, ..SavedPartition::default() });

            let mut namesakes = Namesakes::new("orders");
            namesakes.note(&newest);
            namesakes.note(&cut(10, 1));
            namesakes.check_unique()
        };
        assert!(check(None).unwrap().is_some());
        assert!(check(Some(Stale { as_of_ms: None, reason: String::new() })).is_err());
    }
}
