//! The network between hosts. It delays, reorders, duplicates and drops messages, and cuts links in one direction or
//! both.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use thalweg_cluster::controller::recovery::{Lineage, Subject};
use thalweg_cluster::peer::Life;
use thalweg_cluster::requests::metadata::MetadataHere;
use thalweg_coordinator::transaction::{OpenTransaction, TransactionStatus};
use thalweg_model::metadata::{Command, Generation};
use thalweg_protocol::{NodeId, TimestampMs};
use thalweg_raft::PeerMessage;
use thalweg_raft_types::GroupId;
use thalweg_replica::replication::Request;
use thalweg_replica::replication::forgetting::{Contradiction, Runs};
use thalweg_replica::replication::notices::LeaderNotice;
use thalweg_replica::replication::recovery::Holding;
use thalweg_replica::replication::slow_drives::DriveReport;
use thalweg_storage::io::sim::SimRandom;

use super::coordinators::{MarkerFate, MarkerOrder};
use super::model::History;

/// The messages that the broker's `peer` module carries between nodes.
#[derive(Clone)]
pub(super) enum Payload {
    /// Only the model reads the history of the sender's replica.
    Raft(GroupId, Box<PeerMessage>, Option<History>),
    Pulse(Life),
    /// A request and its response share an id.
    Request(u64, SimRequest),
    Response(u64, SimResponse),
    Notices(Vec<LeaderNotice>),
    Mark(MarkerOrder),
    Marked(MarkerFate),
}

impl Payload {
    pub(super) fn subject(&self) -> Subject {
        match self {
            Self::Raft(group, ..) => Subject::of(*group),
            Self::Request(_, SimRequest::Commands(_)) => Subject::Metadata,
            Self::Request(_, SimRequest::Replica(request)) => Subject::of(request.group()),
            Self::Request(_, SimRequest::Holding(_) | SimRequest::Transactions(..))
            | Self::Notices(_)
            | Self::Mark(_) => Subject::Partitions,
            _ => Subject::Cluster,
        }
    }
}

#[derive(Clone)]
pub(super) enum SimRequest {
    Replica(Request),
    Holding(GroupId),
    Transactions(GroupId, Vec<OpenTransaction>),
    Date,
    /// `start` is the number of the sender's process.
    Runs {
        start: u64,
        runs: Runs,
    },
    Drives(DriveReport),
    /// For the controller's leader.
    Commands(Vec<Command>),
    Metadata,
    Promise(Generation),
    /// For the controller's leader, if it has at least this generation.
    Join(Generation),
}

#[derive(Clone)]
pub(super) enum SimResponse {
    Bytes(Result<Bytes, String>),
    Holding(Holding),
    Transactions(Option<Vec<Option<TransactionStatus>>>),
    Date(TimestampMs),
    Heard(Result<(), Contradiction>),
    Drives(DriveReport),
    /// The image version that includes the commands.
    Applied(u64),
    Metadata(MetadataHere),
    Promise(Result<(), String>),
    Joined(Option<Lineage>),
}

#[derive(Clone)]
pub(super) struct Envelope {
    pub(super) from: NodeId,
    /// The generation of the sender's metadata, which the broker sends in its handshake.
    pub(super) generation: Generation,
    pub(super) to: NodeId,
    pub(super) payload: Payload,
}

/// From, to.
type Link = (NodeId, NodeId);

#[derive(Default)]
pub(super) struct Network {
    in_flight: VecDeque<Envelope>,
    cut: BTreeSet<Link>,
    /// A link that is cut and restored repeatedly.
    flaps: Option<Link>,
    /// Links that lost a message. That closes the connection, and both ends notice.
    lossy: BTreeSet<Link>,
}

impl Network {
    pub(super) fn send(&mut self, envelope: Envelope) {
        self.in_flight.push_back(envelope);
    }

    /// The number of messages in flight.
    pub(super) fn len(&self) -> usize {
        self.in_flight.len()
    }

    /// The next message, with faults.
    pub(super) fn take(&mut self, random: &mut SimRandom) -> Option<Envelope> {
        let count = self.in_flight.len() as u64;
        if count == 0 {
            return None;
        }
        let at = if random.one_in(3) { usize::try_from(random.below(count)).unwrap() } else { 0 };
        // A join removes its host first, so it must not be repeated. The broker's connections repeat nothing.
        if random.one_in(30) && !matches!(self.in_flight[at].payload, Payload::Request(_, SimRequest::Join(_))) {
            let again = self.in_flight[at].clone();
            self.in_flight.push_back(again);
        }
        let envelope = self.take_at(at)?;
        if random.one_in(40) {
            self.lossy.insert((envelope.from, envelope.to));
            return None;
        }
        Some(envelope)
    }

    /// The oldest message, unless its link is cut.
    pub(super) fn take_first(&mut self) -> Option<Envelope> {
        self.take_at(0)
    }

    fn take_at(&mut self, at: usize) -> Option<Envelope> {
        let envelope = self.in_flight.remove(at)?;
        let link = (envelope.from, envelope.to);
        if self.cut.contains(&link) {
            self.lossy.insert(link);
            return None;
        }
        Some(envelope)
    }

    /// The peers of this host's closed connections: inbound, and outbound.
    pub(super) fn take_ended(&mut self, host: NodeId) -> (Vec<NodeId>, Vec<NodeId>) {
        let from = self.lossy.iter().filter(|(_, to)| *to == host).map(|(from, _)| *from).collect();
        let to = self.lossy.iter().filter(|(from, _)| *from == host).map(|(_, to)| *to).collect();
        // The sender may be told twice, which is harmless.
        self.lossy.retain(|(_, to)| *to != host);
        (from, to)
    }

    /// Closes a host's connections.
    pub(super) fn reconnect(&mut self, hosts: &[NodeId], host: NodeId) {
        self.lossy.extend(links(hosts).filter(|(from, to)| *from == host || *to == host));
    }

    pub(super) fn heal(&mut self) {
        self.cut.clear();
        self.flaps = None;
    }

    /// Cuts some links, each in one direction.
    pub(super) fn cut(&mut self, hosts: &[NodeId], random: &mut SimRandom) {
        for link in links(hosts) {
            if random.one_in(3) {
                self.cut.insert(link);
            }
        }
        let all: Vec<Link> = links(hosts).collect();
        self.flaps = all.get(usize::try_from(random.below(2 * all.len() as u64)).unwrap()).copied();
    }

    /// Cuts every link between these hosts and the others.
    pub(super) fn isolate(&mut self, hosts: &[NodeId], isolated: &[NodeId]) {
        self.cut.extend(links(hosts).filter(|(from, to)| isolated.contains(from) != isolated.contains(to)));
    }

    /// Toggles the flapping link.
    pub(super) fn flap(&mut self) {
        if let Some(link) = self.flaps
            && !self.cut.remove(&link)
        {
            self.cut.insert(link);
        }
    }
}

fn links(hosts: &[NodeId]) -> impl Iterator<Item = Link> {
    let pairs = hosts.iter().flat_map(move |from| hosts.iter().map(move |to| (*from, *to)));
    pairs.filter(|(from, to)| from != to)
}
