//! Fetch sessions (KIP-227). A client lists its partitions once, and later requests and responses carry only changes.
//!
//! Each core keeps the sessions of its own connections, and the session id encodes the core. A client that reconnects
//! to another core gets FETCH_SESSION_ID_NOT_FOUND and opens a new session, as after a broker restart.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use indexmap::IndexMap;
use thalweg_model::CoreId;
use thalweg_model::state_memory::{Held, Kind, StateMemory};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::TopicName;
use uuid::Uuid;

/// A session that was used within this time is not evicted for a new one (`FetchSession.EVICTION_MS`).
const EVICTION_AFTER: Duration = Duration::from_secs(120);

/// The epoch of a request that uses no session or closes its session.
pub const FINAL_EPOCH: i32 = -1;
/// The epoch of a request that opens a session.
pub const INITIAL_EPOCH: i32 = 0;

/// Identifies a partition in a session: by topic id from v13 on, by topic name before.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Key {
    pub topic: TopicName,
    pub topic_id: Uuid,
    pub partition: i32,
}

/// The client's latest fetch parameters for a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Wanted {
    pub fetch_offset: i64,
    pub max_bytes: i32,
    pub current_leader_epoch: i32,
    pub last_fetched_epoch: i32,
}

/// The offsets last sent to the client, kept to detect changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Told {
    pub high_watermark: i64,
    pub log_start_offset: i64,
}

/// The content of a response for one partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Given {
    Nothing,
    Records,
    /// Records are available but did not fit.
    NoRoom,
    Error,
}

#[derive(Debug)]
struct Session {
    partitions: IndexMap<Key, (Wanted, Option<Told>)>,
    /// The first partition of the next response. It is the first one that did not fit in this response, or else the one
    /// after the last that returned records. This rotation keeps a busy partition from starving others, and eventually
    /// puts a large batch first.
    start: usize,
    had_no_room: bool,
    epoch: i32,
    by_id: bool,
    used: Instant,
    held: Held,
}

/// State memory per session and per partition in it, including the table entries.
const SESSION_BYTES: usize = size_of::<Session>() + 64;
const PARTITION_BYTES: usize = size_of::<(Key, (Wanted, Option<Told>))>() + 32;

/// The sessions of one core.
pub struct FetchSessions {
    sessions: HashMap<i32, Session>,
    slots: usize,
    next_id: i32,
    first_id: i32,
    step: i32,
    memory: Arc<StateMemory>,
}

/// The kind of response that a request gets.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    /// All partitions, no session.
    Full,
    /// All partitions, and the session's id.
    Created(i32),
    /// Only the partitions that changed.
    Incremental(i32),
}

impl FetchSessions {
    pub fn new(core: CoreId, cores: usize, slots: usize, memory: Arc<StateMemory>) -> Self {
        let step = i32::try_from(cores).unwrap_or(1);
        let first = i32::try_from(core.0).unwrap_or(0);
        // An id modulo the core count is the core's number. Id 0 means "no session" and is skipped. The random start
        // makes a collision with an id from before a restart unlikely.
        let first_id = first + step;
        let random = i32::try_from(Uuid::new_v4().as_u128() % (1 << 30)).unwrap_or(0);
        Self { sessions: HashMap::new(), slots, next_id: first_id + random / step * step, first_id, step, memory }
    }

    pub fn count(&self) -> usize {
        self.sessions.len()
    }

    /// Closes a session, if it exists.
    pub fn close(&mut self, id: i32) {
        self.sessions.remove(&id);
    }

    /// Creates a session from a full request. Returns `None` if all slots were used recently or memory is short. The
    /// client then fetches without a session.
    pub fn create(&mut self, by_id: bool, wanted: &[(Key, Wanted)], now: Instant) -> Option<i32> {
        let size_bytes = SESSION_BYTES + PARTITION_BYTES * wanted.len();
        if !self.make_room(now) || !self.memory.has_room(Kind::Sessions, size_bytes) {
            return None;
        }
        let id = self.next_id;
        self.next_id = self.next_id.checked_add(self.step).unwrap_or(self.first_id);
        let partitions = wanted.iter().map(|(key, wanted)| (key.clone(), (*wanted, None))).collect();
        let epoch = INITIAL_EPOCH + 1;
        let mut held = Held::default();
        held.set(&self.memory, Kind::Sessions, size_bytes);
        self.sessions.insert(id, Session { partitions, start: 0, had_no_room: false, epoch, by_id, used: now, held });
        Some(id)
    }

    fn make_room(&mut self, now: Instant) -> bool {
        if self.sessions.len() < self.slots {
            return true;
        }
        let oldest =
            self.sessions.iter().min_by_key(|(_, session)| session.used).map(|(id, session)| (*id, session.used));
        match oldest {
            Some((id, used)) if now.duration_since(used) > EVICTION_AFTER => {
                self.sessions.remove(&id);
                true
            }
            _ => false,
        }
    }

    /// Applies a request's changes. Returns all of the session's partitions in serving order.
    pub fn update(
        &mut self,
        id: i32,
        epoch: i32,
        by_id: bool,
        wanted: Vec<(Key, Wanted)>,
        forgotten: &[Key],
        now: Instant,
    ) -> Result<Vec<(Key, Wanted)>, ErrorCode> {
        let session = self.sessions.get_mut(&id).ok_or(ErrorCode::FetchSessionIdNotFound)?;
        if session.epoch != epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        if session.by_id != by_id {
            return Err(ErrorCode::FetchSessionTopicIdError);
        }
        if !self.memory.has_room(Kind::Sessions, PARTITION_BYTES * wanted.len()) && session.grows(&wanted) {
            // The client falls back to a full fetch.
            self.sessions.remove(&id);
            return Err(ErrorCode::FetchSessionIdNotFound);
        }
        session.used = now;
        session.had_no_room = false;
        session.epoch = if epoch == i32::MAX { 1 } else { epoch + 1 };
        for key in forgotten {
            session.partitions.swap_remove(key);
        }
        for (key, wanted) in wanted {
            match session.partitions.get_mut(&key) {
                Some(entry) => entry.0 = wanted,
                None => {
                    session.partitions.insert(key, (wanted, None));
                }
            }
        }
        session.held.set(&self.memory, Kind::Sessions, SESSION_BYTES + PARTITION_BYTES * session.partitions.len());
        let count = session.partitions.len().max(1);
        let start = session.start % count;
        let in_turn = session.partitions.iter().skip(start).chain(session.partitions.iter().take(start));
        Ok(in_turn.map(|(key, (wanted, _))| (key.clone(), *wanted)).collect())
    }

    /// Whether an incremental response must include this partition. Records the offsets as sent.
    pub fn is_news(&mut self, id: i32, key: &Key, told: Told, given: Given) -> bool {
        let Some(session) = self.sessions.get_mut(&id) else { return true };
        let Some((index, _, entry)) = session.partitions.get_full_mut(key) else { return true };
        let changed = entry.1 != Some(told);
        // After an error the next response includes the partition again, as in Kafka.
        entry.1 = if given == Given::Error { None } else { Some(told) };
        match given {
            Given::Records if !session.had_no_room => session.start = index + 1,
            Given::NoRoom if !session.had_no_room => (session.start, session.had_no_room) = (index, true),
            _ => {}
        }
        changed || matches!(given, Given::Records | Given::Error)
    }
}

impl Session {
    fn grows(&self, wanted: &[(Key, Wanted)]) -> bool {
        wanted.iter().any(|(key, _)| !self.partitions.contains_key(key))
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    fn key(partition: i32) -> Key {
        Key { topic: TopicName::default(), topic_id: Uuid::from_u128(7), partition }
    }

    fn memory() -> Arc<StateMemory> {
        StateMemory::new(1 << 20)
    }

    fn wanted(fetch_offset: i64) -> Wanted {
        Wanted { fetch_offset, max_bytes: 1, current_leader_epoch: -1, last_fetched_epoch: -1 }
    }

    #[test]
    fn a_session_remembers_and_tells_only_news() {
        let now = Instant::now();
        let mut sessions = FetchSessions::new(CoreId(1), 4, 10, memory());
        let id = sessions.create(true, &[(key(0), wanted(5)), (key(1), wanted(6))], now).unwrap();
        assert_eq!(id % 4, 1);
        let told = Told { high_watermark: 9, log_start_offset: 0 };
        assert!(sessions.is_news(id, &key(0), told, Given::Nothing));
        assert!(!sessions.is_news(id, &key(0), told, Given::Nothing));
        assert!(sessions.is_news(id, &key(0), told, Given::Records));
        let all = sessions.update(id, 1, true, vec![(key(1), wanted(8))], &[key(0)], now).unwrap();
        assert_eq!(all, vec![(key(1), wanted(8))]);
    }

    #[test]
    fn wrong_epochs_and_ids_are_refused() {
        let now = Instant::now();
        let mut sessions = FetchSessions::new(CoreId(0), 1, 1, memory());
        let id = sessions.create(true, &[(key(0), wanted(0))], now).unwrap();
        assert_eq!(sessions.update(id, 2, true, vec![], &[], now), Err(ErrorCode::InvalidFetchSessionEpoch));
        assert_eq!(sessions.update(id + 1, 1, true, vec![], &[], now), Err(ErrorCode::FetchSessionIdNotFound));
        assert_eq!(sessions.update(id, 1, false, vec![], &[], now), Err(ErrorCode::FetchSessionTopicIdError));
        assert_eq!(sessions.create(true, &[(key(0), wanted(0))], now), None, "the only slot is in use");
        assert!(sessions.create(true, &[(key(0), wanted(0))], now + EVICTION_AFTER * 2).is_some());
    }

    #[test]
    fn partitions_take_turns() {
        let now = Instant::now();
        let mut sessions = FetchSessions::new(CoreId(0), 1, 1, memory());
        let id = sessions.create(true, &[(key(0), wanted(0)), (key(1), wanted(0)), (key(2), wanted(0))], now).unwrap();
        let mut next = |epoch, given: [Given; 3]| -> Vec<i32> {
            for (at, given) in (0..).zip(given) {
                sessions.is_news(id, &key(at), Told { high_watermark: 1, log_start_offset: 0 }, given);
            }
            let all = sessions.update(id, epoch, true, vec![], &[], now).unwrap();
            all.iter().map(|(key, _)| key.partition).collect()
        };
        assert_eq!(next(1, [Given::Records, Given::Nothing, Given::Nothing]), [1, 2, 0]);
        assert_eq!(next(2, [Given::Records, Given::NoRoom, Given::Records]), [1, 2, 0], "its batch is large");
        assert_eq!(next(3, [Given::NoRoom, Given::Records, Given::NoRoom]), [0, 1, 2]);
        assert_eq!(next(4, [Given::Records, Given::Records, Given::Nothing]), [2, 0, 1]);
    }

    #[test]
    fn without_memory_there_are_no_sessions() {
        let (now, memory) = (Instant::now(), StateMemory::new(8 * (SESSION_BYTES + 2 * PARTITION_BYTES)));
        let mut sessions = FetchSessions::new(CoreId(0), 1, 10, Arc::clone(&memory));
        let three = [(key(0), wanted(0)), (key(1), wanted(0)), (key(2), wanted(0))];
        assert_eq!(sessions.create(true, &three, now), None);
        let id = sessions.create(true, &three[..2], now).unwrap();
        assert_eq!(sessions.create(true, &[], now), None);
        let all = sessions.update(id, 1, true, vec![(key(1), wanted(3))], &[], now).unwrap();
        assert_eq!(all.len(), 2);
        assert_eq!(
            sessions.update(id, 2, true, vec![(key(2), wanted(3))], &[], now),
            Err(ErrorCode::FetchSessionIdNotFound)
        );
        assert_eq!(memory.used_bytes(Kind::Sessions), 0);
    }
}
