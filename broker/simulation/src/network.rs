//! The network between hosts: messages come late, in another order, twice, or never; ways are cut in one direction or both, for long or
//! again and again.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use thalweg_broker::peer::Life;
use thalweg_broker::replication::Request;
use thalweg_broker::replication::notices::LeaderNotice;
use thalweg_broker::replication::recovery::Holding;
use thalweg_model::metadata::Command;
use thalweg_protocol::NodeId;
use thalweg_raft::PeerMessage;
use thalweg_raft_types::GroupId;
use thalweg_storage::io::sim::SimRandom;

use super::coordinators::{MarkerFate, MarkerOrder};

/// The messages that the broker's `peer` module carries between nodes.
#[derive(Clone)]
pub(super) enum Payload {
    Raft(GroupId, Box<PeerMessage>),
    Pulse(Life),
    /// A request and its response share an id.
    Question(u64, Question),
    Answer(u64, Answer),
    Notices(Vec<LeaderNotice>),
    Mark(MarkerOrder),
    Marked(MarkerFate),
}

#[derive(Clone)]
pub(super) enum Question {
    Replica(Request),
    Holding(GroupId),
    /// For the controller's leader.
    Commands(Vec<Command>),
}

#[derive(Clone)]
pub(super) enum Answer {
    Bytes(Result<Bytes, String>),
    Holding(Holding),
    /// The image version that includes the commands.
    Applied(u64),
}

#[derive(Clone)]
pub(super) struct Envelope {
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) payload: Payload,
}

/// From, to.
type Way = (NodeId, NodeId);

#[derive(Default)]
pub(super) struct Network {
    under_way: VecDeque<Envelope>,
    cut: BTreeSet<Way>,
    /// Is cut and healed by turns.
    flaps: Option<Way>,
    /// Ways on which something was lost. Connections end by that, and both ends notice.
    lossy: BTreeSet<Way>,
}

impl Network {
    pub(super) fn send(&mut self, envelope: Envelope) {
        self.under_way.push_back(envelope);
    }

    /// Messages under way.
    pub(super) fn len(&self) -> usize {
        self.under_way.len()
    }

    /// What arrives next, in bad weather.
    pub(super) fn take(&mut self, random: &mut SimRandom) -> Option<Envelope> {
        let count = self.under_way.len() as u64;
        if count == 0 {
            return None;
        }
        let at = if random.one_in(3) { usize::try_from(random.below(count)).unwrap() } else { 0 };
        if random.one_in(30) {
            let again = self.under_way[at].clone();
            self.under_way.push_back(again);
        }
        let envelope = self.take_at(at)?;
        if random.one_in(40) {
            self.lossy.insert((envelope.from, envelope.to));
            return None;
        }
        Some(envelope)
    }

    /// What was sent first, unless its way is cut.
    pub(super) fn take_first(&mut self) -> Option<Envelope> {
        self.take_at(0)
    }

    fn take_at(&mut self, at: usize) -> Option<Envelope> {
        let envelope = self.under_way.remove(at)?;
        let way = (envelope.from, envelope.to);
        if self.cut.contains(&way) {
            self.lossy.insert(way);
            return None;
        }
        Some(envelope)
    }

    /// Connections of this host that ended: by which it was sent something, and by which it sent.
    pub(super) fn take_ended(&mut self, host: NodeId) -> (Vec<NodeId>, Vec<NodeId>) {
        let from = self.lossy.iter().filter(|(_, to)| *to == host).map(|(from, _)| *from).collect();
        let to = self.lossy.iter().filter(|(from, _)| *from == host).map(|(_, to)| *to).collect();
        // Each end is told by itself; to be told twice does no harm.
        self.lossy.retain(|(_, to)| *to != host);
        (from, to)
    }

    pub(super) fn heal(&mut self) {
        self.cut.clear();
        self.flaps = None;
    }

    /// Some ways are cut, each in one direction.
    pub(super) fn cut(&mut self, hosts: &[NodeId], random: &mut SimRandom) {
        for way in ways(hosts) {
            if random.one_in(3) {
                self.cut.insert(way);
            }
        }
        let all: Vec<Way> = ways(hosts).collect();
        self.flaps = all.get(usize::try_from(random.below(2 * all.len() as u64)).unwrap()).copied();
    }

    /// Cuts every way between these hosts and the others.
    pub(super) fn isolate(&mut self, hosts: &[NodeId], isolated: &[NodeId]) {
        self.cut.extend(ways(hosts).filter(|(from, to)| isolated.contains(from) != isolated.contains(to)));
    }

    /// Time passes.
    pub(super) fn flap(&mut self) {
        if let Some(way) = self.flaps
            && !self.cut.remove(&way)
        {
            self.cut.insert(way);
        }
    }
}

fn ways(hosts: &[NodeId]) -> impl Iterator<Item = Way> {
    let pairs = hosts.iter().flat_map(move |from| hosts.iter().map(move |to| (*from, *to)));
    pairs.filter(|(from, to)| from != to)
}
