//! The state of share-partitions as built from records, with its size in memory.

use std::collections::BTreeMap;
use std::ops::Deref;

use super::StateKey;
use super::codec::Record;
use super::shard::State;
use crate::share::partition::StateBatch;

#[derive(Clone, Debug, Default)]
pub(super) struct States {
    by_key: BTreeMap<StateKey, State>,
    size_bytes: usize,
}

/// The memory of a share-partition without state batches. Assumes that maps are half full. Each of the two tables of
/// states also pays for half of the key's copy in the table of snapshots.
pub(super) fn size_of_key(key: &StateKey) -> usize {
    2 * size_of::<(StateKey, State)>() + size_of::<StateKey>() + key.group.len() * 3 / 2
}

fn size_of_state(key: &StateKey, state: &State) -> usize {
    size_of_key(key) + size_of::<StateBatch>() * state.kept.batches.len()
}

impl States {
    pub(super) fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    pub(super) fn set(&mut self, key: &StateKey, state: Option<State>) {
        let before = match state {
            Some(state) => {
                self.size_bytes += size_of_state(key, &state);
                self.by_key.insert(key.owned(), state)
            }
            None => self.by_key.remove(key),
        };
        self.size_bytes -= before.map_or(0, |before| size_of_state(key, &before));
    }

    /// Applies a record.
    pub(super) fn replay(&mut self, record: &Record) {
        match record {
            Record::Snapshot(key, state) => self.set(key, state.clone()),
            Record::Update(key, update) => {
                // An update has no base without a snapshot.
                let Some(state) = self.by_key.get_mut(key) else { return };
                let batches_before = state.kept.batches.len();
                state.kept = state.kept.merged(&update.change);
                state.leader_epoch = state.leader_epoch.max(update.leader_epoch);
                state.updates = state.updates.saturating_add(1);
                self.size_bytes += size_of::<StateBatch>() * state.kept.batches.len();
                self.size_bytes -= size_of::<StateBatch>() * batches_before;
            }
            Record::Other(_) => {}
        }
    }
}

impl Deref for States {
    type Target = BTreeMap<StateKey, State>;

    fn deref(&self) -> &Self::Target {
        &self.by_key
    }
}

#[cfg(test)]
mod tests {
    use thalweg_protocol::StrBytes;
    use uuid::Uuid;

    use super::*;

    #[test]
    fn a_stored_key_keeps_no_part_of_its_request() {
        let key = StateKey { group: StrBytes::from_string("jobs".to_owned()), topic: Uuid::nil(), partition: 0 };
        let mut states = States::default();
        states.set(&key, Some(State::default()));

        let shares_bytes: Vec<_> = states.keys().map(|stored| stored.group.as_ptr() == key.group.as_ptr()).collect();
        assert_eq!(shares_bytes, [false]);
    }
}
