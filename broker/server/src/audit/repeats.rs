//! Folds repeated logins and denials, so that a client in a retry loop costs two lines per interval.

use std::collections::HashMap;
use std::hash::BuildHasher as _;

use thalweg_messages::audit::Event;

/// Further distinct events of an interval are written one by one.
const DISTINCT_MAX: usize = 512;

/// The events of the current interval, by a randomly keyed hash of all fields except time and port.
#[derive(Default)]
pub(super) struct Repeats(HashMap<u64, Option<Event>>);

impl Repeats {
    /// Counts a repeat and returns true. The caller writes a first occurrence itself.
    pub(super) fn absorb(&mut self, event: &Event) -> bool {
        let client = event.client.as_ref().map(|it| (&it.principal, &it.groups, &it.address, &it.id, &it.listener));
        let fields = (client, &event.action, &event.resource_type, &event.resource, &event.result, &event.details);
        let key = self.0.hasher().hash_one(fields);
        let Some(summary) = self.0.get_mut(&key) else {
            if self.0.len() < DISTINCT_MAX {
                self.0.insert(key, None);
            }
            return false;
        };
        summary.get_or_insert_with(|| Event { count: 0, ..event.clone() }).count += 1;
        true
    }

    /// The first repeat of each event, with the number of its repeats.
    pub(super) fn into_summaries(self) -> impl Iterator<Item = Event> {
        self.0.into_values().flatten()
    }
}
