//! One run: random steps of work and faults, and then the checks of `healing`.

use std::time::Instant;

use thalweg_cluster::controller::GROUP;
use thalweg_cluster::controller::recovery::Lineage;
use thalweg_coordinator::group::OFFSETS_TOPIC;
use thalweg_coordinator::share::STATE_TOPIC as SHARE_TOPIC;
use thalweg_model::metadata::{ClusterImage, Command};
use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;
use thalweg_replica::replication::ReplicaHost as _;
use thalweg_storage::io::sim::SimRandom;

use super::client::Client;
use super::committer::Committer;
use super::disturbances::slow_drives::SlowDrives;
use super::disturbances::{Corruption, EndRead, Hazards, SnapshotFaults, WrongClocks};
use super::draw::{Draw, Feature};
use super::faults::Fault;
use super::joining::{Asked, restore_voters, take_in};
use super::links::{Services, is_unlinked};
use super::machine::Machine;
use super::model::{History, Model, Origin, Verdict};
use super::network::{Envelope, Network, Payload, SimRequest};
use super::operator::{Cleanup, Operator};
use super::process::{Process, SimCore};
use super::reader::offset_at;
use super::resumer::Resumer;
use super::seen::{Count, Seen};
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
    /// Each host's pending admission to the controller's group.
    asked: [Option<Asked>; HOSTS.len()],
    clients: Vec<Client>,
    pub(super) next_producer: i64,
    committer: Committer,
    pub(super) resumer: Resumer,
    transactors: Vec<Transactor>,
    pub(super) sharer: Sharer,
    /// The reads that wait for a proof of leadership.
    pub(super) end_reads: Vec<EndRead>,
    pub(super) operator: Operator,
    /// Set while one of two sites runs on its own.
    pub(super) services: Option<Services>,
    pub(super) slow_drives: SlowDrives,
    pub(super) network: Network,
    pub(super) model: Model,
    pub(super) random: SimRandom,
    fault: Fault,
    pub(super) hazards: Hazards,
    pub(super) corruption: Corruption,
    pub(super) snapshots: SnapshotFaults,
    pub(super) steps: usize,
    /// No turn is postponed.
    pub(super) is_calm: bool,
    /// Only the broker itself starts checkpoints, so a restart has much to replay.
    pub(super) spares_checkpoints: bool,
}

impl Run {
    pub(super) fn new(seed: u64, fault: Fault) -> Self {
        thalweg_replica::errors::panic_on_fatal();
        let (mut random, began) = (SimRandom::new(seed), Instant::now());
        let mut machines: Vec<Machine> =
            HOSTS.iter().map(|node| Machine::new(*node, seed, fault, began, &mut random)).collect();
        for machine in machines.iter_mut().filter(|machine| FOUNDERS.contains(&machine.node)) {
            machine.lineage = Some(Lineage::default());
            machine.start();
        }
        Self {
            machines,
            asked: Default::default(),
            clients: Vec::new(),
            next_producer: 1,
            committer: Committer::default(),
            resumer: Resumer::default(),
            transactors: (0..TRANSACTORS).map(|it| Transactor::new(format!("transactor-{it}"), &[])).collect(),
            sharer: Sharer::default(),
            end_reads: Vec::new(),
            operator: Operator::default(),
            services: None,
            network: Network::default(),
            slow_drives: SlowDrives::new(seed, fault),
            model: Model::default(),
            hazards: Hazards::choose(&mut random),
            corruption: Corruption::default(),
            snapshots: SnapshotFaults::new(seed),
            steps: 0,
            is_calm: false,
            spares_checkpoints: false,
            random,
            fault,
        }
    }

    pub(super) fn below(&mut self, end: usize) -> usize {
        usize::try_from(self.random.below(end as u64)).unwrap()
    }

    /// One of these, if there is any.
    pub(super) fn any<T: Clone>(&mut self, choices: &[T]) -> Option<T> {
        (!choices.is_empty()).then(|| choices[self.below(choices.len())].clone())
    }

    pub(super) fn step(&mut self) -> Verdict {
        self.steps += 1;
        self.vary_drive_speeds();
        let at = self.below(HOSTS.len());
        self.start_copy(at)?;
        self.crash_while_cached(at)?;
        self.disturb_snapshots(at)?;
        // Disturbances are rare enough to leave time for an election between two.
        match self.random.below(1000) {
            0..340 if self.random.below(5) < self.machines[at].clock.speed => self.tick(at),
            0..340 => Ok(()),
            340..580 => (0..12).try_for_each(|_| self.deliver_with_faults()),
            580..730 => {
                let polls = self.random.below(60);
                self.write(at, Some(polls))
            }
            730..860 => self.client(),
            860..940 => self.application(),
            940..952 => self.fetch(at),
            952..957 => self.operate(),
            957..962 => self.work(at),
            962..966 => self.clean_up(at),
            966..969 => self.delete_records(),
            969..972 => self.migrate(at),
            972..979 if self.hazards.loses_controller => self.lose_majority(at),
            972..977 => self.corrupt(at),
            977..979 => self.scrub(at),
            979..982 => self.lose_majority(at),
            982 => self.lose_drive(at),
            983 => self.fail_sync(at),
            984..986 => self.fill(at),
            986 => self.transfer(at),
            987..990 if self.is_controller_lost() => Ok(()),
            987..990 => {
                self.network.heal();
                Ok(())
            }
            990 => {
                self.network.cut(&HOSTS, &mut self.random);
                Ok(())
            }
            991..993 => self.crash(at),
            993 => self.wipe(at),
            994 => self.corrupt_node(at),
            995..998 => self.create_topic_on_wiped_host(),
            998 => {
                let polls = [0, 6, 60][self.below(3)];
                self.machines[at].slow_down(polls);
                self.machines[at].clock.jump(&mut self.random);
                Ok(())
            }
            _ => self.lose_power(),
        }
    }

    /// The steps that need healthy partitions. They seldom find any among the other faults.
    pub(super) fn disturb_gently(&mut self) -> Verdict {
        let at = self.below(HOSTS.len());
        match self.random.below(20) {
            0..4 => self.migrate(at),
            4..10 => self.corrupt(at),
            10..16 => self.fetch(at),
            16 => self.clean_up(at),
            17 => self.delete_records(),
            18 => self.operate(),
            _ => Ok(()),
        }
    }

    /// Takes a host's turn, or sometimes postpones it so that its work forms larger batches.
    pub(super) fn turn(&mut self, at: usize) -> Verdict {
        self.end_failed(at)?;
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
        } else if self.steps < self.machines[at].down_until {
            return Ok(());
        } else if self.machines[at].lineage.is_none() {
            self.join(at);
        } else if self.random.one_in(8) {
            self.machines[at].start();
        }
        self.turn(at)
    }

    /// A host that belongs to no cluster asks to be taken in.
    fn join(&mut self, at: usize) {
        let node = self.machines[at].node;
        let joined = self.leader(GROUP).map(|core| {
            let mut asked = self.asked[at];
            let joined = take_in(&core, node, &mut asked);
            (asked, joined)
        });
        if let Some((asked, joined)) = joined {
            self.asked[at] = asked.filter(|_| joined.is_none());
            if joined.is_some() {
                self.machines[at].lineage = joined;
                self.machines[at].start();
            }
        }
    }

    pub(super) fn cores(&self) -> impl Iterator<Item = &SimCore> {
        self.machines.iter().filter_map(|machine| machine.live.as_ref()).flat_map(|process| &process.cores)
    }

    /// A core that serves the group, with the highest epoch if there are several.
    pub(super) fn leader(&self, group: GroupId) -> Option<SimCore> {
        let generation = |core: &SimCore| (group == GROUP).then(|| core.generations.own());
        let epoch =
            |core: &&SimCore| (generation(core), core.replicas.with(group, |partition| partition.leader_epoch()));
        self.cores().filter(|core| core.serves(group)).max_by_key(epoch).cloned()
    }

    /// One of a host's replicas, other than the controller's.
    pub(super) fn any_replica(&mut self, at: usize) -> Option<(SimCore, GroupId)> {
        let of = |core: &SimCore| {
            let groups = core.replicas.groups_where(|partition| partition.group != GROUP);
            groups.into_iter().map(|group| (core.clone(), group)).collect::<Vec<_>>()
        };
        let replicas: Vec<_> = self.machines[at].live.as_ref()?.cores.iter().flat_map(of).collect();
        self.any(&replicas)
    }

    /// Starts a task on each core of a host.
    pub(super) fn on_cores<F: Future<Output = ()> + 'static>(&self, at: usize, task: impl Fn(SimCore) -> F) {
        self.machines[at]
            .live
            .iter()
            .flat_map(|process| &process.cores)
            .for_each(|core| core.spawn(task(core.clone())));
    }

    fn deliver_with_faults(&mut self) -> Verdict {
        match self.network.take(&mut self.random) {
            Some(envelope) => self.deliver(envelope),
            None => Ok(()),
        }
    }

    pub(super) fn deliver(&mut self, envelope: Envelope) -> Verdict {
        let Envelope { from, generation, to, payload } = envelope;
        let place = |node| HOSTS.iter().position(|host| *host == node);
        let (Some(sender), Some(at)) = (place(from), place(to)) else { return Ok(()) };
        self.end_failed(at)?;
        // Pulses and registrations stand for a connection, which ends with its process.
        let is_stale = match &payload {
            Payload::Pulse(life) => life.incarnation != self.machines[sender].starts,
            Payload::Request(_, SimRequest::Runs { start, .. }) => *start != self.machines[sender].starts,
            Payload::Request(_, SimRequest::Commands(commands)) => {
                let directory = self.machines[sender].directory;
                matches!(commands[..], [Command::RegisterBroker { directory_id, .. }] if directory_id != directory)
            }
            _ => false,
        };
        match &mut self.machines[at].live {
            Some(process) if !is_stale => process.receive(from, generation, payload)?,
            _ => return Ok(()),
        }
        self.turn(at)
    }

    pub(super) fn write(&mut self, at: usize, polls_max: Option<u64>) -> Verdict {
        if let Some(process) = &mut self.machines[at].live {
            process.write(polls_max);
        }
        self.end_failed(at)?;
        match &mut self.machines[at].live {
            // At once: Raft may have added an entry by itself.
            Some(process) => process.turn(&mut self.network, &mut self.model),
            None => Ok(()),
        }
    }

    /// Starts storage's periodic work or a checkpoint. Later polls complete it.
    pub(super) fn work(&mut self, at: usize) -> Verdict {
        let checkpoint = self.random.one_in(2) && !self.spares_checkpoints;
        self.on_cores(at, |core| async move {
            let work = if checkpoint { core.store.checkpoint().await } else { core.store.tick(core.timestamp()).await };
            core.survive(work);
        });
        self.turn(at)
    }

    /// Starts retention and compaction.
    pub(super) fn clean_up(&mut self, at: usize) -> Verdict {
        self.on_cores(at, async |core| {
            core.survive(core.store.tick(core.timestamp()).await);
            core.survive(core.store.check_retention(core.timestamp()).await);
            core.survive(core.store.download_all().await);
            let compacted = core.store.compact(core.timestamp()).await;
            core.survive(compacted.or_else(|error| if error.is_disk_full() { Ok(()) } else { Err(error) }));
        });
        self.turn(at)
    }

    pub(super) fn delete_records(&mut self) -> Verdict {
        let mut groups = unlinked_groups(&self.model.image());
        groups.retain(|group| matches!(self.model.cleanup(*group), Cleanup::OnRequest | Cleanup::Retention));
        let percent = self.random.below(101).cast_signed();
        if let Some(group) = self.any(&groups)
            && let Some(core) = self.leader(group)
        {
            core.delete_records(group, offset_at(&core.store.log(group).unwrap(), percent));
        }
        Ok(())
    }

    fn fetch(&mut self, at: usize) -> Verdict {
        if let Some((core, group)) = self.any_replica(at) {
            core.fetch(group, self.random.below(100).cast_signed(), 1 << self.below(16));
            self.read_ends(group)?;
        }
        Ok(())
    }

    pub(super) fn migrate(&mut self, at: usize) -> Verdict {
        let groups = self.machines[at].live.as_ref().map(Process::migratable).unwrap_or_default();
        if let Some((group, process)) = self.any(&groups).zip(self.machines[at].live.as_ref()) {
            process.migrate(group);
            self.fill_during_migration(at);
        }
        Ok(())
    }

    fn transfer(&mut self, at: usize) -> Verdict {
        let to = 1 + self.random.below(HOSTS.len() as u64);
        let controller = self.machines[at].live.as_ref().map(|process| (process.first().clone(), GROUP));
        if let Some((core, group)) = if self.random.one_in(6) { controller } else { self.any_replica(at) } {
            let _not_leading = core.replicas.raft.borrow_mut().transfer_leader(group, to);
        }
        self.turn(at)
    }

    pub(super) fn operate(&mut self) -> Verdict {
        let image = self.model.image();
        self.leader(GROUP).iter().for_each(restore_voters);
        let Some(command) = self.operator.next(&image, self.hazards, &mut self.random) else { return Ok(()) };
        self.model.seen.add(Count::Topics, matches!(command, Command::CreateTopic { .. }));
        self.model.seen.add(Count::Reassignments, matches!(command, Command::ReassignPartition { .. }));
        let at = self.below(HOSTS.len());
        self.machines[at].live.iter().for_each(|process| process.first().tell_controller(vec![command.clone()]));
        self.turn(at)
    }

    pub(super) fn client(&mut self) -> Verdict {
        let Some(number) = self.any_client() else { return Ok(()) };
        let mut client = self.clients.remove(number);
        let verdict = self.produce(&mut client);
        self.clients.insert(number, client);
        verdict
    }

    /// A producer turns to a host that serves its partition, or sometimes to any.
    pub(super) fn produce(&mut self, client: &mut Client) -> Verdict {
        if self.model.may_lose(client.history, client.id) {
            // A real producer starts over with another epoch.
            *client = self.new_client(client.history);
        }
        let group = client.history.group;
        let core = |at: usize| Some((at, self.machines[at].live.as_ref()?.owner(group).clone()));
        let live: Vec<_> = (0..HOSTS.len()).filter_map(core).collect();
        let serving: Vec<_> = live.iter().filter(|(_, core)| core.serves(group)).cloned().collect();
        let of = if serving.is_empty() || self.random.one_in(10) { live } else { serving };
        let Some((at, host)) = self.any(&of) else { return Ok(()) };
        client.step(Some(&host), &mut self.random, &mut self.model)?;
        host.touch(group);
        self.turn(at)
    }

    /// One step of a client of the coordinators.
    pub(super) fn application(&mut self) -> Verdict {
        self.step_resumer()?;
        let cores: Vec<SimCore> = self.cores().cloned().collect();
        let coordinator =
            |topic| cores.iter().find(|core| core.internal(topic).is_some_and(|group| core.serves(group)));
        match self.below(TRANSACTORS + 2) {
            TRANSACTORS => self.committer.step(coordinator(OFFSETS_TOPIC), &mut self.random, &mut self.model)?,
            number if number < TRANSACTORS && !self.has(Feature::Transactions) => {}
            number if number > TRANSACTORS && !self.has(Feature::ShareGroups) => {}
            number if number > TRANSACTORS => self.sharer.step(coordinator(SHARE_TOPIC), &mut self.random)?,
            number => {
                let image = self.model.image();
                self.transactors[number].step(&cores, &image, &mut self.random, &mut self.model)?;
            }
        }
        (0..HOSTS.len()).try_for_each(|at| self.turn(at))
    }

    /// A producer whose partition was deleted or recovered is replaced. So are some others: the state of an idle producer
    /// must outlive its records.
    fn any_client(&mut self) -> Option<usize> {
        let (image, at) = (self.model.image(), self.below(CLIENTS));
        let retires = self.random.one_in(60);
        let is_gone = |client: &Client| current_history(&image, client.history.group) != Some(client.history);
        if self.clients.get(at).is_none_or(|client| is_gone(client) || retires && client.may_retire()) {
            let group = self.any(&unlinked_groups(&image))?;
            let client = self.new_client(current_history(&image, group)?);
            match self.clients.get_mut(at) {
                Some(gone) => *gone = client,
                None => self.clients.push(client),
            }
        }
        Some(at.min(self.clients.len() - 1))
    }

    /// Gives the next client an odd id. Such clients write no transactions.
    pub(super) fn skip_transactional_producer(&mut self) {
        self.next_producer += self.next_producer % 2;
    }

    pub(super) fn new_client(&mut self, history: History) -> Client {
        if !self.has(Feature::Transactions) {
            self.skip_transactional_producer();
        }
        self.next_producer += 1;
        Client::new(history, self.next_producer, self.fault)
    }

    /// A core that leads the controller's group, once there is one.
    pub(super) fn await_controller(&mut self) -> SimCore {
        self.is_calm = true;
        loop {
            self.calm_round().unwrap();
            if let Some(core) = self.leader(GROUP) {
                return core;
            }
        }
    }

    /// The first host, right after the controller's group has elected it. No entry of its term is committed yet.
    pub(super) fn elect_first(&mut self) -> SimCore {
        self.is_calm = true;
        let core = self.machines[0].live.as_ref().unwrap().first().clone();
        core.replicas.raft.borrow_mut().campaign(GROUP).unwrap();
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

/// The partitions of all topics that are not internal.
pub(super) fn user_groups(image: &ClusterImage) -> Vec<GroupId> {
    image
        .topics
        .values()
        .filter(|topic| !topic.internal)
        .flat_map(|topic| &topic.partitions)
        .map(|info| info.group)
        .collect()
}

/// Those of them that the usual workloads use.
pub(super) fn unlinked_groups(image: &ClusterImage) -> Vec<GroupId> {
    let topics = image.topics.values().filter(|topic| is_unlinked(topic));
    topics.flat_map(|topic| &topic.partitions).map(|info| info.group).collect()
}

pub(super) fn current_history(image: &ClusterImage, group: GroupId) -> Option<History> {
    let (name, index) = image.groups.get(&group)?;
    let topic = image.topic(name)?;
    let info = topic.partition(*index)?;

    let founders: Vec<u64> = info.founders.iter().map(|node| thalweg_raft::raft_id(NodeId(*node))).collect();
    let origin = Origin::of(topic.id.as_bytes(), *index, &founders);
    Some(History { group, origin, incarnation: info.recovery.incarnation })
}

/// Runs one cluster, and returns its counts.
pub(super) fn run(draw: &Draw) -> Result<Seen, String> {
    let Draw { seed, fault, .. } = *draw;
    let mut run = draw.cluster(seed);
    let needs = fault.needs();
    needs.force_hazards(&mut run);
    run.split_metadata(seed, fault)?;
    let mut clocks = WrongClocks::draw(seed, fault, run.hazards);
    for _ in 0..STEPS {
        clocks.iter_mut().for_each(|clocks| clocks.disturb(&mut run));
        needs.provoke(&mut run)?;
        run.step().inspect_err(|_| tracing::debug!("failed{}", run.standing()))?;
    }
    run.heal()?;
    run.outlast_forgetting(seed, fault)?;
    run.outlast_crowd()?;
    clocks.iter_mut().try_for_each(|clocks| clocks.conclude(&mut run))?;
    if run.random.one_in(2) {
        run.read_from_deposed_coordinator()?;
    }
    run.model.seen.add(Count::ShareReads, run.sharer.reads);
    Ok(run.model.seen)
}
