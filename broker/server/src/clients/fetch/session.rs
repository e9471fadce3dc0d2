//! Fetch sessions (KIP-227). A client lists its partitions once, and later requests and responses carry only changes.
//!
//! Each core keeps the sessions of its own connections, and the session id encodes the core. A client that reconnects
//! to another core gets FETCH_SESSION_ID_NOT_FOUND and opens a new session, as after a broker restart.
//! [`super::partition_set`] has a session's content.

use std::cell::RefCell;
use std::collections::hash_map::Entry;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustc_hash::FxHashMap;
use thalweg_model::CoreId;
use thalweg_model::lending::{Slot, Slots};
use thalweg_model::security::Principal;
use thalweg_model::state_memory::{Kind, StateCharge, StateMemory};
use thalweg_protocol::StrBytes;
use thalweg_protocol::error::ErrorCode;
use uuid::Uuid;

use super::partition_set::{PARTITION_BYTES, PartitionSet};

/// A session that was used within this time is not evicted for a new one (`FetchSession.EVICTION_MS`).
const EVICTION_AFTER: Duration = Duration::from_secs(120);

/// The epoch of a request that uses no session or closes its session.
pub const FINAL_EPOCH: i32 = -1;
/// The epoch of a request that opens a session.
pub const INITIAL_EPOCH: i32 = 0;

/// The sender of a fetch.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Reader {
    /// True for consumers from v11 on. Older consumers and replicas read only from leaders.
    pub takes_any_replica: bool,
    /// The request claims to come from a replica.
    pub is_replica: bool,
    /// Another cluster's link gets no cached records. Its mirror would keep those that a crash here loses.
    pub is_link: bool,
    /// `client.rack`; empty for none.
    pub rack: StrBytes,
    /// The client's listener. The client can reach only brokers with a listener of the same name.
    pub listener: Option<usize>,
}

/// Shared by a session and its current request.
pub type Partitions = Rc<RefCell<PartitionSet>>;

/// The inputs of a partition's result, apart from the partition and the client's position. No watch covers them, so a
/// request with other inputs looks at all partitions.
#[derive(Clone, PartialEq, Debug)]
pub struct SessionInputs {
    pub image_version: u64,
    pub principal: Arc<Principal>,
    pub address: IpAddr,
    pub reader: Reader,
    pub read_committed: bool,
}

/// A request takes its session out of [`FetchSessions`] while it changes the partitions, which can take many steps. A
/// request that is dropped meanwhile closes the session.
#[derive(Debug)]
pub struct Session {
    pub partitions: Partitions,
    pub inputs: SessionInputs,
    epoch: i32,
    by_id: bool,
    used: Instant,
    charge: StateCharge,
    _slot: Slot,
}

/// The state memory of a session without partitions, with the first nodes of its lists.
const SESSION_BYTES: usize = size_of::<Session>() + size_of::<PartitionSet>() + 1280;

/// The sessions of one core.
pub struct FetchSessions {
    sessions: FxHashMap<i32, Session>,
    slots: Slots,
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
    pub fn new(core: CoreId, cores: usize, slots: Slots, memory: Arc<StateMemory>) -> Self {
        let step = i32::try_from(cores).unwrap_or(1);
        let first = i32::try_from(core.0).unwrap_or(0);
        // An id modulo the core count is the core's number. Id 0 means "no session" and is skipped. The random start
        // makes a collision with an id from before a restart unlikely.
        let first_id = first + step;
        let random = i32::try_from(Uuid::new_v4().as_u128() % (1 << 30)).unwrap_or(0);
        Self { sessions: FxHashMap::default(), slots, next_id: first_id + random / step * step, first_id, step, memory }
    }

    pub fn count(&self) -> usize {
        self.sessions.len()
    }

    /// Closes a session, if it exists.
    pub fn close(&mut self, id: i32) {
        self.sessions.remove(&id);
    }

    /// Creates a session from a full request. The mode is [`Mode::Full`] if the slots or the memory are taken by
    /// sessions that were used recently. The client then fetches without a session.
    pub fn create(&mut self, partitions: &Partitions, by_id: bool, inputs: SessionInputs, now: Instant) -> Mode {
        let size_bytes = SESSION_BYTES + PARTITION_BYTES * partitions.borrow().count();
        let Some(_slot) = self.make_room(size_bytes, now) else { return Mode::Full };
        let id = self.next_id;
        self.next_id = self.next_id.checked_add(self.step).unwrap_or(self.first_id);
        let (epoch, mut charge) = (INITIAL_EPOCH + 1, StateCharge::default());
        charge.set(&self.memory, Kind::Sessions, size_bytes);
        self.sessions
            .insert(id, Session { partitions: Rc::clone(partitions), inputs, epoch, by_id, used: now, charge, _slot });
        Mode::Created(id)
    }

    fn make_room(&mut self, size_bytes: usize, now: Instant) -> Option<Slot> {
        loop {
            if self.memory.has_room(Kind::Sessions, size_bytes)
                && let Some(slot) = self.slots.take()
            {
                return Some(slot);
            }
            let oldest = self.sessions.iter().map(|(id, session)| (session.used, *id)).min();
            let (_, id) = oldest.filter(|(used, _)| now.duration_since(*used) > EVICTION_AFTER)?;
            self.sessions.remove(&id);
        }
    }

    /// Closes the abandoned sessions if the node has no slot left. Another core may need one.
    pub fn give_way(&mut self, now: Instant) {
        if self.slots.are_taken() {
            self.sessions.retain(|_, session| now.duration_since(session.used) <= EVICTION_AFTER);
        }
    }

    /// Takes a session out for its next request.
    pub fn check_out(&mut self, id: i32, epoch: i32, by_id: bool) -> Result<Session, ErrorCode> {
        let Entry::Occupied(entry) = self.sessions.entry(id) else { return Err(ErrorCode::FetchSessionIdNotFound) };
        let session = entry.get();
        // No client can know the next epoch while the previous request is unanswered.
        if session.epoch != epoch || Rc::strong_count(&session.partitions) > 1 {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        if session.by_id != by_id {
            return Err(ErrorCode::FetchSessionTopicIdError);
        }
        Ok(entry.remove())
    }

    /// Puts a session back for the request after this one, or closes it if it has outgrown the memory.
    pub fn check_in(&mut self, id: i32, mut session: Session, now: Instant) -> Result<(), ErrorCode> {
        let size_bytes = SESSION_BYTES + PARTITION_BYTES * session.partitions.borrow().count();
        let more_bytes = size_bytes.saturating_sub(session.charge.bytes());
        if more_bytes > 0 && !self.memory.has_room(Kind::Sessions, more_bytes) {
            // The client falls back to a full fetch.
            return Err(ErrorCode::FetchSessionIdNotFound);
        }
        session.charge.set(&self.memory, Kind::Sessions, size_bytes);
        session.used = now;
        session.epoch = if session.epoch == i32::MAX { 1 } else { session.epoch + 1 };
        self.sessions.insert(id, session);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use std::net::Ipv4Addr;

    use super::*;
    use crate::clients::fetch::partition_set::tests::{key, wanted};

    fn want(set: &Partitions, partitions: &[i32]) {
        partitions.iter().for_each(|index| set.borrow_mut().want(key(*index), wanted(0)));
    }

    fn create(sessions: &mut FetchSessions, partitions: &[i32], now: Instant) -> i32 {
        let (principal, address) = (Arc::new(Principal::anonymous()), Ipv4Addr::LOCALHOST.into());
        let inputs =
            SessionInputs { image_version: 1, principal, address, reader: Reader::default(), read_committed: false };
        let set = Partitions::default();
        want(&set, partitions);
        if let Mode::Created(id) = sessions.create(&set, true, inputs, now) { id } else { 0 }
    }

    fn update(sessions: &mut FetchSessions, (id, epoch): (i32, i32), partitions: &[i32]) -> Result<usize, ErrorCode> {
        let session = sessions.check_out(id, epoch, true)?;
        want(&session.partitions, partitions);
        let count = session.partitions.borrow().count();
        sessions.check_in(id, session, Instant::now()).map(|()| count)
    }

    #[test]
    fn wrong_epochs_and_ids_are_refused() {
        let (now, mut sessions) =
            (Instant::now(), FetchSessions::new(CoreId(1), 4, Slots::new(1), StateMemory::new(1 << 20)));
        let id = create(&mut sessions, &[0], now);
        assert_eq!(id % 4, 1);
        assert_eq!(update(&mut sessions, (id, 2), &[]), Err(ErrorCode::InvalidFetchSessionEpoch));
        assert_eq!(update(&mut sessions, (id + 1, 1), &[]), Err(ErrorCode::FetchSessionIdNotFound));
        assert_eq!(sessions.check_out(id, 1, false).err(), Some(ErrorCode::FetchSessionTopicIdError));
        let session = sessions.check_out(id, 1, true).unwrap();
        let unanswered = Rc::clone(&session.partitions);
        sessions.check_in(id, session, now).unwrap();
        assert_eq!(update(&mut sessions, (id, 2), &[]), Err(ErrorCode::InvalidFetchSessionEpoch));
        drop(unanswered);
        assert_eq!(update(&mut sessions, (id, 2), &[]), Ok(1));
        assert_eq!(create(&mut sessions, &[0], now), 0, "the only slot is in use");
        assert_ne!(create(&mut sessions, &[0], now + EVICTION_AFTER * 2), 0);
    }

    #[test]
    fn one_core_can_use_all_slots_until_its_sessions_are_abandoned() {
        let now = Instant::now();
        let slots = Slots::new(2);
        let [mut first, mut second] =
            [0, 1].map(|core| FetchSessions::new(CoreId(core), 64, slots.clone(), StateMemory::new(1 << 20)));
        assert!(create(&mut first, &[0], now) != 0 && create(&mut first, &[0], now) != 0);

        first.give_way(now);
        assert_eq!(create(&mut second, &[0], now), 0);
        first.give_way(now + EVICTION_AFTER * 2);
        assert_ne!(create(&mut second, &[0], now), 0);
    }

    #[test]
    fn without_memory_there_are_no_sessions() {
        let (now, memory) = (Instant::now(), StateMemory::new(8 * (SESSION_BYTES + 2 * PARTITION_BYTES)));
        let mut sessions = FetchSessions::new(CoreId(0), 1, Slots::new(10), Arc::clone(&memory));
        assert_eq!(create(&mut sessions, &[0, 1, 2], now), 0);
        assert_ne!(create(&mut sessions, &[0, 1], now), 0);
        assert_eq!(create(&mut sessions, &[], now), 0);
        let id = create(&mut sessions, &[0, 1], now + EVICTION_AFTER * 2);
        assert_eq!(update(&mut sessions, (id, 1), &[1]), Ok(2));
        assert_eq!(update(&mut sessions, (id, 2), &[2]), Err(ErrorCode::FetchSessionIdNotFound));
        assert_eq!(memory.used_bytes(Kind::Sessions), 0);
    }
}
