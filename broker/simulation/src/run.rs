//! One run: everything that can go wrong does, then it stops, and all hosts must come to agree, and to rest.

use std::time::Instant;

use thalweg_broker::controller::GROUP;
use thalweg_coordinator::group::OFFSETS_TOPIC;
use thalweg_coordinator::share::STATE_TOPIC as SHARE_TOPIC;
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::NodeId;
use thalweg_raft_types::{GroupId, RaftIndex};
use thalweg_storage::io::sim::SimRandom;

use super::client::Client;
use super::committer::Committer;
use super::faults::Fault;
use super::joining::{Asked, restore_voters, take_in};
use super::machine::Machine;
use super::model::{Model, Verdict};
use super::network::{Envelope, Network, Said};
use super::operator::{Operator, deletes};
use super::process::SimCore;
use super::seen::Seen;
use super::sharer::Sharer;
use super::transactor::Transactor;

pub(super) const HOSTS: [NodeId; 4] = [NodeId(0), NodeId(1), NodeId(2), NodeId(3)];
/// The first voters of the controller's group.
pub(super) const FOUNDERS: [NodeId; 3] = [NodeId(0), NodeId(1), NodeId(2)];
const STEPS: usize = 8000;
pub(super) const CLIENTS: usize = 6;
pub(super) const TRANSACTORS: usize = 2;

pub(super) struct Run {
    pub(super) machines: Vec<Machine>,
    /// Of each host, the change that is to take it in.
    asked: [Option<Asked>; HOSTS.len()],
    clients: Vec<Client>,
    next_producer: i64,
    committer: Committer,
    transactors: Vec<Transactor>,
    sharer: Sharer,
    operator: Operator,
    pub(super) network: Network,
    pub(super) model: Model,
    pub(super) random: SimRandom,
    fault: Fault,
    /// Hosts lose their disks, and so every partition has three replicas.
    pub(super) loses_disks: bool,
    /// Whatever was done waits for nothing.
    pub(super) is_calm: bool,
    pub(super) seen: Seen,
}

impl Run {
    pub(super) fn new(seed: u64, fault: Fault) -> Self {
        let (mut random, began) = (SimRandom::new(seed), Instant::now());
        let mut machines: Vec<Machine> =
            HOSTS.iter().map(|node| Machine::new(*node, seed, fault, began, &mut random)).collect();
        for machine in machines.iter_mut().filter(|machine| FOUNDERS.contains(&machine.node)) {
            machine.joined_at = Some(RaftIndex::ZERO);
            machine.start();
        }
        Self {
            machines,
            asked: Default::default(),
            clients: Vec::new(),
            next_producer: 1,
            committer: Committer::default(),
            transactors: (0..TRANSACTORS).map(Transactor::new).collect(),
            sharer: Sharer::default(),
            operator: Operator::default(),
            network: Network::default(),
            model: Model::default(),
            loses_disks: random.one_in(2),
            is_calm: false,
            random,
            fault,
            seen: Seen::default(),
        }
    }

    pub(super) fn below(&mut self, end: usize) -> usize {
        usize::try_from(self.random.below(end as u64)).unwrap()
    }

    fn step(&mut self) -> Verdict {
        let at = self.below(HOSTS.len());
        // Between two disturbances there must be time for an election, or nothing ever happens but elections.
        match self.random.below(1000) {
            0..350 if self.random.below(5) < self.machines[at].clock.speed => self.tick(at),
            0..350 => Ok(()),
            350..596 => (0..8).try_for_each(|_| self.bad_weather()),
            596 => self.lose_drive(at),
            597 => self.fail_sync(at),
            598..600 => self.fill(at),
            600..750 => {
                let polls = self.random.below(40);
                self.write(at, Some(polls))
            }
            750..900 => self.client(),
            900..980 => self.application(),
            980..984 => self.operate(),
            984..987 => self.work(at),
            987..989 => self.shorten(at),
            989..990 => self.damage(at),
            990..991 => self.transfer(at),
            991..994 => {
                self.network.heal();
                Ok(())
            }
            994..995 => {
                self.network.cut(&HOSTS, &mut self.random);
                Ok(())
            }
            995..997 => self.crash(at),
            997..998 => self.wipe(at),
            998..999 => {
                let polls = [0, 6, 60][self.below(3)];
                self.machines[at].slow_down(polls);
                self.machines[at].clock.jump(&mut self.random);
                Ok(())
            }
            _ => self.lose_power(),
        }
    }

    /// Takes the turn of a host that something was done to, or leaves it for later: that is how batches gather.
    pub(super) fn turn(&mut self, at: usize) -> Verdict {
        self.end_failed(at);
        if !self.is_calm && self.random.one_in(4) {
            return Ok(());
        }
        match &mut self.machines[at].live {
            Some(process) => process.turn(&mut self.network, &mut self.model),
            None => Ok(()),
        }
    }

    pub(super) fn tick(&mut self, at: usize) -> Verdict {
        self.machines[at].clock.tick();
        if self.random.one_in(20) {
            self.network.flap();
        }
        let (node, clock) = (self.machines[at].node, self.machines[at].clock.read());
        if let Some(process) = &mut self.machines[at].live {
            process.tick(clock, self.network.take_ended(node));
            self.note_room(at);
            self.repair(at);
        } else if self.machines[at].joined_at.is_none() {
            self.join(at);
        } else if self.random.one_in(8) {
            self.machines[at].start();
        }
        self.turn(at)
    }

    /// A host that belongs to no cluster asks to be taken in.
    fn join(&mut self, at: usize) {
        let node = self.machines[at].node;
        let Some(leader) = self.cores().position(|core| core.serves(GROUP)) else { return };
        let joined = self.cores().nth(leader).map(|core| {
            let mut asked = self.asked[at];
            let joined = take_in(core, node, &mut asked);
            (asked, joined)
        });
        if let Some((asked, joined)) = joined {
            self.asked[at] = asked.filter(|_| joined.is_none());
            if joined.is_some() {
                self.machines[at].joined_at = joined;
                self.machines[at].start();
            }
        }
    }

    pub(super) fn cores(&self) -> impl Iterator<Item = &SimCore> {
        self.machines.iter().filter_map(|machine| machine.live.as_ref()).map(|process| &process.core)
    }

    fn bad_weather(&mut self) -> Verdict {
        match self.network.take(&mut self.random) {
            Some(envelope) => self.deliver(envelope),
            None => Ok(()),
        }
    }

    pub(super) fn deliver(&mut self, envelope: Envelope) -> Verdict {
        let Envelope { from, to, said } = envelope;
        let place = |node| HOSTS.iter().position(|host| *host == node);
        let (Some(sender), Some(at)) = (place(from), place(to)) else { return Ok(()) };
        // An introduction is of the connection that a process made; that ended with it.
        let is_last_word = matches!(&said, Said::Pulse(life) if life.incarnation != self.machines[sender].starts);
        match &mut self.machines[at].live {
            Some(process) if !is_last_word => process.receive(from, said)?,
            _ => return Ok(()),
        }
        self.turn(at)
    }

    pub(super) fn write(&mut self, at: usize, polls_max: Option<u64>) -> Verdict {
        if let Some(process) = &mut self.machines[at].live {
            process.write(polls_max);
        }
        self.end_failed(at);
        match &mut self.machines[at].live {
            // At once: Raft may have added an entry by itself.
            Some(process) => process.turn(&mut self.network, &mut self.model),
            None => Ok(()),
        }
    }

    /// What storage does every second begins: segments are written, and checkpoints where somebody says so, or the write-ahead log
    /// is half full. It ends some polls later.
    pub(super) fn work(&mut self, at: usize) -> Verdict {
        let checkpoint = self.random.one_in(2);
        if let Some(process) = &self.machines[at].live {
            let (core, now) = (process.core.clone(), process.core.clock.get().wall);
            process.core.spawn(async move {
                let work = if checkpoint { core.store.checkpoint().await } else { core.store.tick(now).await };
                core.survive(work);
            });
        }
        self.turn(at)
    }

    /// Old records go: by retention, or because somebody has them deleted.
    fn shorten(&mut self, at: usize) -> Verdict {
        let (image, by_hand, part) = (self.model.image(), self.random.one_in(2), self.random.below(4));
        let Some(process) = &self.machines[at].live else { return Ok(()) };
        let core = &process.core;
        if !by_hand {
            let (same, now) = (core.clone(), core.clock.get().wall);
            core.spawn(async move { same.survive(same.store.check_retention(now).await) });
            return self.turn(at);
        }
        let is_internal = |group: &GroupId| image.groups.get(group).is_some_and(|(topic, _)| &**topic == SHARE_TOPIC);
        let theirs = core.led().into_iter().filter(|group| core.serves(*group) && may_delete(&image, *group));
        for group in theirs.filter(|group| !is_internal(group)) {
            let (start, end) = (core.log_start(group), core.produced_until(group));
            let wanted = start.plus((end.0 - start.0) * i64::try_from(part).unwrap() / 4);
            core.store.persist_log_start(group, wanted).unwrap();
            core.touch(group);
        }
        self.turn(at)
    }

    fn transfer(&mut self, at: usize) -> Verdict {
        let to = 1 + self.random.below(HOSTS.len() as u64);
        let which = self.below(8);
        if let Some(process) = &self.machines[at].live {
            let mut raft = process.core.raft.borrow_mut();
            let group = raft.groups().nth(which);
            if let Some(group) = group {
                // Refused where it does not lead.
                let _ = raft.transfer_leader(group, to);
            }
        }
        self.turn(at)
    }

    pub(super) fn operate(&mut self) -> Verdict {
        let image = self.model.image();
        if let Some(leader) = self.cores().find(|core| core.serves(GROUP)) {
            restore_voters(leader);
        }
        let replicas_min = if self.loses_disks { 3 } else { 1 };
        let Some(command) = self.operator.next(&image, replicas_min, &mut self.random) else { return Ok(()) };
        self.seen.topics += usize::from(matches!(command, thalweg_model::metadata::Command::CreateTopic { .. }));
        self.seen.reassignments +=
            usize::from(matches!(command, thalweg_model::metadata::Command::ReassignPartition { .. }));
        let at = self.below(HOSTS.len());
        if let Some(process) = &self.machines[at].live {
            process.core.tell_controller(vec![command]);
        }
        self.turn(at)
    }

    /// A producer turns to whoever serves its partition, or to anybody.
    pub(super) fn client(&mut self) -> Verdict {
        let Some(client) = self.any_client() else { return Ok(()) };
        let group = self.clients[client].group;
        let live: Vec<usize> = (0..HOSTS.len()).filter(|at| self.machines[*at].live.is_some()).collect();
        let serves = |at: &usize| self.machines[*at].live.as_ref().is_some_and(|process| process.core.serves(group));
        let serving: Vec<usize> = live.iter().copied().filter(serves).collect();
        let of = if serving.is_empty() || self.random.one_in(10) { live } else { serving };
        if of.is_empty() {
            return Ok(());
        }
        let at = of[self.below(of.len())];
        let host = self.machines[at].live.as_ref().map(|process| &process.core);
        self.clients[client].step(host, &mut self.random, &mut self.model)?;
        if let Some(host) = host {
            host.touch(group);
        }
        self.turn(at)
    }

    /// Something that needs a coordinator turns to whoever has one.
    pub(super) fn application(&mut self) -> Verdict {
        let live = self.machines.iter().filter_map(|machine| machine.live.as_ref());
        let cores: Vec<SimCore> = live.map(|process| process.core.clone()).collect();
        let coordinator =
            |topic| cores.iter().find(|core| core.internal(topic).is_some_and(|group| core.serves(group)));
        match self.below(TRANSACTORS + 2) {
            TRANSACTORS => self.committer.step(coordinator(OFFSETS_TOPIC), &mut self.random)?,
            number if number > TRANSACTORS => self.sharer.step(coordinator(SHARE_TOPIC), &mut self.random)?,
            number => {
                let image = self.model.image();
                self.transactors[number].step(&cores, &image, &mut self.random, &mut self.model)?;
            }
        }
        (0..HOSTS.len()).try_for_each(|at| self.turn(at))
    }

    /// One whose partition is there. Where it went with its topic, another producer comes for another one.
    fn any_client(&mut self) -> Option<usize> {
        let image = self.model.image();
        let topics = image.topics.values().filter(|topic| !topic.internal);
        let groups: Vec<GroupId> = topics.flat_map(|topic| &topic.partitions).map(|it| it.group).collect();
        if groups.is_empty() {
            return None;
        }
        let at = self.below(CLIENTS);
        if self.clients.get(at).is_none_or(|client| !groups.contains(&client.group)) {
            let group = groups[self.below(groups.len())];
            let client = Client::new(group, self.next_producer, !may_delete(&image, group), self.fault);
            self.next_producer += 1;
            match self.clients.get_mut(at) {
                Some(gone) => self.seen.refusals += std::mem::replace(gone, client).refused,
                None => self.clients.push(client),
            }
        }
        Some(at.min(self.clients.len() - 1))
    }

    /// A core that leads the controller's group, once there is one.
    pub(super) fn await_controller(&mut self) -> SimCore {
        self.is_calm = true;
        loop {
            self.calm_round().unwrap();
            let mut cores =
                self.machines.iter().filter_map(|machine| machine.live.as_ref()).map(|process| &process.core);
            if let Some(core) = cores.find(|core| core.serves(GROUP)) {
                return core.clone();
            }
        }
    }

    /// The first host as it was just elected by the controller's group: nothing of its term is committed yet.
    pub(super) fn elect_first(&mut self) -> SimCore {
        self.is_calm = true;
        let core = self.machines[0].live.as_ref().unwrap().core.clone();
        core.raft.borrow_mut().campaign(GROUP).unwrap();
        while !core.partition(GROUP).unwrap().borrow().leads() {
            (0..FOUNDERS.len()).for_each(|at| self.write(at, None).unwrap());
            // One at a time: it must not get further than its election.
            if let Some(envelope) = self.network.take_first() {
                self.deliver(envelope).unwrap();
            }
        }
        core
    }

    pub(super) fn calm_rounds(&mut self, count: usize) -> Verdict {
        (0..count).try_for_each(|_| self.calm_round())
    }
}

fn may_delete(image: &ClusterImage, group: GroupId) -> bool {
    image.groups.get(&group).and_then(|(topic, _)| image.topic(topic)).is_some_and(|topic| deletes(topic))
}

/// One whole run, and what it saw.
pub(super) fn run(seed: u64, fault: Fault) -> Result<Seen, String> {
    let mut run = Run::new(seed, fault);
    for _ in 0..STEPS {
        run.step().inspect_err(|_| tracing::debug!("failed{}", run.standing()))?;
    }
    run.heal()?;
    let (acknowledged, transactions) = (run.model.acknowledged(), run.model.ended_wide());
    let (fetches, share_reads) = (run.committer.fetched, run.sharer.reads);
    run.seen.refusals += run.clients.iter().map(|client| client.refused).sum::<usize>();
    Ok(Seen { acknowledged, transactions, fetches, share_reads, ..run.seen })
}
