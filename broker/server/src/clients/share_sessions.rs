//! Share sessions (KIP-932). A session stores a member's partitions and orders its requests. A hash of the group id and
//! member id selects the session's core, regardless of the connection's core.

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use indexmap::IndexSet;
use thalweg_model::CoreId;
use thalweg_model::lending::{Slot, Slots};
use thalweg_model::limits::SHARE_SESSION_PARTITIONS_MAX;
use thalweg_model::state_memory::{Full, Kind, StateCharge, StateMemory};
use thalweg_protocol::StrBytes;
use thalweg_protocol::error::ErrorCode;
use uuid::Uuid;

use crate::clients::ConnectionName;

/// The epoch of a request that opens a session.
pub const INITIAL_EPOCH: i32 = 0;
/// The epoch of a request that closes its session.
pub const FINAL_EPOCH: i32 = -1;

/// A session that is idle for this long counts as abandoned and can be evicted.
const IDLE_MAX: Duration = Duration::from_secs(120);

/// A partition by its topic's id.
pub type TopicIndex = (Uuid, i32);

/// A member of a group.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Member {
    pub group: StrBytes,
    pub id: StrBytes,
}

impl Member {
    /// The core that holds the member's session.
    pub fn home(&self, cores: usize) -> CoreId {
        let mut hasher = DefaultHasher::new();
        self.hash(&mut hasher);
        CoreId((hasher.finish() % cores.max(1) as u64) as usize)
    }
}

struct Session {
    /// The expected epoch of the next request.
    epoch: i32,
    partitions: IndexSet<TopicIndex>,
    /// The connection that opened the session. The session ends when it closes.
    connection: ConnectionName,
    used: Instant,
    charge: StateCharge,
    /// A session that replaces this one takes the slot over.
    slot: Rc<Slot>,
}

/// State memory per session and per partition in it, including the table entries.
const SESSION_BYTES: usize = size_of::<(Member, Session)>() + 512;
const PARTITION_BYTES: usize = size_of::<TopicIndex>() + 32;

/// Owned by one core.
pub struct ShareSessions {
    slots: Slots,
    sessions: HashMap<Member, Session>,
    memory: Arc<StateMemory>,
}

impl ShareSessions {
    pub fn new(slots: Slots, memory: Arc<StateMemory>) -> Self {
        Self { slots, sessions: HashMap::new(), memory }
    }

    /// Opens a session, replacing the member's previous one.
    pub fn open(
        &mut self,
        member: &Member,
        named: &[TopicIndex],
        connection: ConnectionName,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        let slot = match self.sessions.get(member) {
            Some(previous) => Rc::clone(&previous.slot),
            None => {
                self.give_way(now);
                Rc::new(self.slots.take().ok_or(ErrorCode::ShareSessionLimitReached)?)
            }
        };
        let (partitions, charge) = (IndexSet::new(), StateCharge::default());
        let mut session = Session { epoch: INITIAL_EPOCH + 1, partitions, connection, used: now, charge, slot };
        session.add(named, &self.memory)?;
        self.sessions.insert(member.clone(), session);
        Ok(())
    }

    /// Closes the abandoned sessions if the node has no slot left. Another core may need one.
    pub fn give_way(&mut self, now: Instant) {
        if self.slots.are_taken() {
            self.sessions.retain(|_, session| now.saturating_duration_since(session.used) < IDLE_MAX);
        }
    }

    /// Applies a request's changes and returns the session's partitions. The first partition rotates with the epoch.
    pub fn advance(
        &mut self,
        member: &Member,
        epoch: i32,
        named: &[TopicIndex],
        forgotten: &[TopicIndex],
        now: Instant,
    ) -> Result<Vec<TopicIndex>, ErrorCode> {
        let session = self.sessions.get_mut(member).ok_or(ErrorCode::ShareSessionNotFound)?;
        if session.epoch != epoch {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        session.add(named, &self.memory)?;
        if !forgotten.is_empty() {
            let forgotten: HashSet<&TopicIndex> = forgotten.iter().collect();
            session.partitions.retain(|partition| !forgotten.contains(partition));
        }
        session.epoch = if epoch == i32::MAX { INITIAL_EPOCH + 1 } else { epoch + 1 };
        session.used = now;
        let mut all: Vec<TopicIndex> = session.partitions.iter().copied().collect();
        if !all.is_empty() {
            let first = usize::try_from(epoch).unwrap_or(0) % all.len();
            all.rotate_left(first);
        }
        Ok(all)
    }

    /// Closes a session and returns its partitions.
    pub fn close(&mut self, member: &Member) -> Result<Vec<TopicIndex>, ErrorCode> {
        let session = self.sessions.remove(member).ok_or(ErrorCode::ShareSessionNotFound)?;
        Ok(session.partitions.into_iter().collect())
    }

    /// Closes the member's session if `connection` opened it, and returns its partitions.
    pub fn disconnected(&mut self, member: &Member, connection: ConnectionName) -> Vec<TopicIndex> {
        if self.sessions.get(member).is_none_or(|session| session.connection != connection) {
            return Vec::new();
        }
        self.close(member).unwrap_or_default()
    }
}

impl Session {
    fn add(&mut self, named: &[TopicIndex], memory: &Arc<StateMemory>) -> Result<(), ErrorCode> {
        if self.partitions.len().saturating_add(named.len()) > SHARE_SESSION_PARTITIONS_MAX {
            return Err(ErrorCode::InvalidRequest);
        }
        let new = named.iter().filter(|partition| !self.partitions.contains(*partition)).count();
        let size_bytes = SESSION_BYTES + PARTITION_BYTES * (self.partitions.len() + new);
        let more_bytes = size_bytes.saturating_sub(self.charge.bytes());
        memory.check(Kind::Sessions, more_bytes).map_err(|Full| ErrorCode::ShareSessionLimitReached)?;
        self.partitions.extend(named.iter().copied());
        // Repeated and forgotten partitions leave capacity that is not counted.
        if self.partitions.len() * 3 < self.partitions.capacity() {
            self.partitions.shrink_to_fit();
        }
        self.charge.set(memory, Kind::Sessions, size_bytes);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    const HERE: ConnectionName = ConnectionName::of_test(1);

    fn member(id: &'static str) -> Member {
        Member { group: StrBytes::from_static_str("g"), id: StrBytes::from_static_str(id) }
    }

    #[test]
    fn requests_of_a_session_come_in_order() {
        let (mut sessions, now) = (ShareSessions::new(Slots::new(2), StateMemory::new(1 << 20)), Instant::now());
        let (a, t) = (member("a"), Uuid::from_u128(1));
        assert_eq!(sessions.advance(&a, 1, &[], &[], now), Err(ErrorCode::ShareSessionNotFound));
        sessions.open(&a, &[(t, 0), (t, 1)], HERE, now).unwrap();
        assert_eq!(sessions.advance(&a, 2, &[], &[], now), Err(ErrorCode::InvalidShareSessionEpoch));
        assert_eq!(sessions.advance(&a, 1, &[(t, 2)], &[(t, 0)], now).unwrap(), [(t, 2), (t, 1)]);
        assert_eq!(sessions.advance(&a, 1, &[], &[], now), Err(ErrorCode::InvalidShareSessionEpoch));
        assert_eq!(sessions.close(&a).unwrap().len(), 2);
        assert_eq!(sessions.close(&a), Err(ErrorCode::ShareSessionNotFound));
    }

    #[test]
    fn a_session_keeps_no_room_for_repeated_or_forgotten_partitions() {
        let now = Instant::now();
        let mut sessions = ShareSessions::new(Slots::new(1), StateMemory::new(1 << 20));
        let a = member("a");
        let many: Vec<TopicIndex> = (1..1000).map(|index| (Uuid::nil(), index)).collect();
        let capacity = |sessions: &ShareSessions| sessions.sessions.get(&a).unwrap().partitions.capacity();

        sessions.open(&a, &[(Uuid::nil(), 0)].repeat(1000), HERE, now).unwrap();
        assert!(capacity(&sessions) <= 3);

        sessions.advance(&a, 1, &many, &many, now).unwrap();
        assert_eq!(sessions.advance(&a, 2, &[], &[], now).unwrap(), [(Uuid::nil(), 0)]);
        assert!(capacity(&sessions) <= 3);
    }

    #[test]
    fn there_are_only_so_many_and_idle_ones_give_way() {
        let (mut sessions, now) = (ShareSessions::new(Slots::new(1), StateMemory::new(1 << 20)), Instant::now());
        sessions.open(&member("a"), &[], HERE, now).unwrap();
        assert_eq!(sessions.open(&member("b"), &[], HERE, now), Err(ErrorCode::ShareSessionLimitReached));
        sessions.open(&member("a"), &[], HERE, now).unwrap();
        sessions.open(&member("b"), &[], HERE, now + IDLE_MAX).unwrap();
    }

    #[test]
    fn a_session_ends_with_the_connection_that_it_began_on() {
        let (mut sessions, now) = (ShareSessions::new(Slots::new(2), StateMemory::new(1 << 20)), Instant::now());
        let (a, t, elsewhere) = (member("a"), Uuid::from_u128(1), ConnectionName::of_test(2));
        sessions.open(&a, &[(t, 0)], HERE, now).unwrap();
        sessions.open(&a, &[(t, 1)], elsewhere, now).unwrap();
        assert_eq!(sessions.disconnected(&a, HERE), [], "it is another session by now");
        assert_eq!(sessions.advance(&a, 1, &[], &[], now).unwrap(), [(t, 1)]);
        assert_eq!(sessions.disconnected(&a, elsewhere), [(t, 1)]);
        assert_eq!(sessions.close(&a), Err(ErrorCode::ShareSessionNotFound));
    }
}
