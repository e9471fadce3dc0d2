//! The end of a run. Without further faults, every partition must become healthy and writable, all replicas must serve
//! the committed records, and all groups must quiesce.

use std::collections::BTreeSet;

use thalweg_model::metadata::PartitionInfo;
use thalweg_protocol::KafkaOffset;
use thalweg_raft_types::{Limit, RaftIndex};

use super::client::Client;
use super::links::Services;
use super::machine::FreeSpace;
use super::model::{History, Verdict, View};
use super::process::{SimCore, Tear};
use super::run::{CLIENTS, HOSTS, Run, TRANSACTORS, current_history, unlinked_groups};
use super::seen::Count;

/// The rounds in which the clients keep working.
const WORK_ROUNDS: usize = 120;
/// The limit for each later phase. It exceeds the longest pause of repairs and segment transfers.
const ROUNDS_MAX: usize = 2000;
/// The rounds after which an operator looks at a cluster that has not healed.
const OPERATOR_ROUNDS: usize = 100;

/// With a lowered window, a rebuilt host takes a round trip for each piece or two, and can need thousands of pieces.
fn rounds_max() -> usize {
    let has_narrow_window = Limit::Pieces.of(usize::MAX) < usize::MAX;
    if has_narrow_window { 3 * ROUNDS_MAX } else { ROUNDS_MAX }
}

impl Run {
    pub(super) fn heal(&mut self) -> Verdict {
        self.end_faults();
        for round in 0..ROUNDS_MAX {
            let is_cramped = self.machines.iter().any(|machine| machine.room == FreeSpace::None);
            if round >= WORK_ROUNDS && !is_cramped {
                break;
            }
            self.calm_round()?;
            self.relieve(round)?;
            if unlinked_groups(&self.model.image()).is_empty() {
                self.operate()?;
            }
            self.disturb_gently()?;
            (0..CLIENTS).try_for_each(|_| self.client())?;
            (0..TRANSACTORS * 2).try_for_each(|_| self.application())?;
        }
        // The scrub comes later, because a reassignment must find and survive corruption by itself.
        self.until("a reassignment does not finish", |run| {
            let image = run.model.image();
            Ok(!image.topics.values().flat_map(|topic| &topic.partitions).any(PartitionInfo::is_reassigning))
        })?;
        (0..HOSTS.len()).try_for_each(|at| self.scrub(at))?;
        self.until_healthy("the cluster does not become healthy")?;
        self.try_slow_drives()?;
        self.write_and_check_logs()?;
        // Each cut for a backup is a command of the controller.
        self.services.iter().for_each(Services::stop_cuts);
        self.until("idle groups do not quiesce", |run| {
            Ok(run.cores().all(|core| core.replicas.raft.borrow().ticking_count() == 0))
        })
    }

    pub(super) fn end_faults(&mut self) {
        self.network.heal();
        self.release_drives();
        self.is_calm = true;
        for machine in &mut self.machines {
            machine.slow_down(0);
            machine.down_until = 0;
            machine.clock.set_ahead(0);
            machine.disk.change_faults(|faults| faults.syncs_until_loss = None);
            if machine.room == FreeSpace::Nearly {
                machine.leave_room(FreeSpace::Plenty, &mut self.random);
            }
            match machine.live.as_ref().map(|process| &process.first().tear) {
                Some(tear) if tear.get() == Tear::Planned => tear.set(Tear::None),
                Some(_) => {}
                None => machine.start(),
            }
        }
    }

    /// Runs calm rounds until `is_done`.
    pub(super) fn until(
        &mut self,
        failure: &str,
        mut is_done: impl FnMut(&mut Self) -> Result<bool, String>,
    ) -> Verdict {
        for round in 1..=rounds_max() {
            self.calm_round()?;
            if is_done(self)? {
                return Ok(());
            }
            if round.is_multiple_of(OPERATOR_ROUNDS) {
                self.recover_after_lost_metadata();
                self.download();
                tracing::debug!(round, "healing{}", self.standing());
            }
        }
        Err(format!("{failure}: {}", self.standing()))
    }

    /// A broker downloads restored tables all the time, and a peer's repair may wait for that.
    fn download(&mut self) {
        for at in 0..HOSTS.len() {
            self.on_cores(at, async |core| _ = core.survive(core.store.download_all().await));
        }
    }

    pub(super) fn until_healthy(&mut self, failure: &str) -> Verdict {
        self.until(failure, |run| Ok(run.is_healthy()))
    }

    /// Every partition must take a write, and all replicas must then serve the same records.
    pub(super) fn write_and_check_logs(&mut self) -> Verdict {
        self.until("a transaction from before a fork stays open", |run| Ok(!run.has_inherited_transaction()))?;
        self.write_everywhere()?;
        self.until_healthy("the replicas do not converge")?;
        self.check_logs()
    }

    fn has_inherited_transaction(&self) -> bool {
        let image = self.model.image();
        let written_here = image.topics.values().filter(|topic| topic.active_mirror().is_none());
        written_here.flat_map(|topic| &topic.partitions).any(|info| {
            let log = self.leader(info.group).and_then(|leader| leader.store.log(info.group));
            let open = log.map(|log| log.borrow().open_transactions()).unwrap_or_default();
            info.forks.last().is_some_and(|fork| open.iter().any(|(_, first)| *first < fork.kept_end))
        })
    }

    fn write_everywhere(&mut self) -> Verdict {
        let image = self.model.image();
        let histories = unlinked_groups(&image).into_iter().filter_map(|group| current_history(&image, group));
        let mut clients: Vec<Client> = histories.map(|history| self.new_client(history)).collect();
        self.until("a partition takes no writes", |run| {
            clients.iter_mut().try_for_each(|client| run.produce(client))?;
            clients.retain(|client| !client.has_written());
            Ok(clients.is_empty())
        })
    }

    pub(super) fn calm_round(&mut self) -> Verdict {
        for at in 0..HOSTS.len() {
            self.tick(at)?;
            self.work(at)?;
            self.write(at, None)?;
        }
        if let Some(services) = self.services.clone() {
            services.connect(self);
        }
        for _ in 0..self.network.len() {
            if let Some(envelope) = self.network.take_first() {
                self.deliver(envelope)?;
            }
        }
        Ok(())
    }

    /// The state of every replica, for the message of a failed run.
    pub(super) fn standing(&self) -> String {
        let mut text = format!("\n {:?}", self.hazards);
        for core in self.cores() {
            let raft = core.replicas.raft.borrow();
            let versions = (core.image.borrow().version, core.settled.borrow().version);
            text += &format!("\n host {}, core {}, images {versions:?}", core.birth.node, core.id);
            for log in core.store.logs() {
                let (log, damage) = (log.borrow(), core.store.damaged());
                let (group, descriptor) = (log.group(), log.descriptor());
                let (status, members, matched) = (raft.status(group), raft.membership(group), raft.matched(group));
                let damage = damage.iter().find(|(damaged, _)| *damaged == group).map(|(_, damage)| damage);
                text +=
                    &format!("\n  {group}: {:?}, {status:?}, {members:?}, matched {matched:?}", descriptor.incarnation);
                text += &format!(", votes from {}, damage {damage:?}", descriptor.votes_from);
                let refusal = core.replicas.with(group, |partition| (partition.in_sync(), partition.refusal(core)));
                text += &format!(", in sync and refusal {refusal:?}");
                let offsets = [log.log_start_offset(), log.local_start_offset(), log.next_offset()];
                text += &format!(", start, local start and end {offsets:?}");
            }
        }
        self.model
            .image()
            .topics
            .values()
            .flat_map(|topic| &topic.partitions)
            .for_each(|info| text += &format!("\n {info:?}"));
        text
    }

    pub(super) fn is_healthy(&self) -> bool {
        let image = self.model.image();
        let is_settled = |core: &SimCore| {
            let is_marking = core.shards.transactions.all().iter().any(|hosted| hosted.shard.borrow().is_marking());
            core.settled.borrow().version == image.version && !is_marking && core.store.damaged().is_empty()
        };
        self.machines.iter().all(|machine| machine.live.is_some())
            && self.cores().all(is_settled)
            && image.topics.values().flat_map(|topic| &topic.partitions).all(|info| self.is_partition_healthy(info))
    }

    /// All assigned replicas and no others exist, are in sync, and have committed the same log.
    fn is_partition_healthy(&self, info: &PartitionInfo) -> bool {
        let (group, assigned) = (info.group, info.replicas.iter().copied().collect::<BTreeSet<i32>>());
        let Some(leader) = self.leader(group) else { return false };
        let is_writable = leader.replicas.with(group, |partition| {
            partition.refusal(&leader).is_none() && assigned == partition.in_sync().into_iter().collect()
        });
        let logs: Vec<_> = self.cores().filter_map(|core| Some((core.birth.node.0, core.store.log(group)?))).collect();
        let indexes = logs.iter().flat_map(|(_, log)| [log.borrow().commit_index(), log.borrow().last_index()]);
        is_writable == Some(true)
            && !info.is_reassigning()
            && info.kept_of.is_empty()
            && assigned == logs.iter().map(|(node, _)| *node).collect()
            && logs.iter().all(|(_, log)| log.borrow().descriptor().incarnation == info.recovery.incarnation)
            && indexes.collect::<BTreeSet<_>>().len() == 1
    }

    /// Reads every replica from its log start to its end.
    pub(super) fn check_logs(&mut self) -> Verdict {
        let image = self.model.image();
        for info in image.topics.values().flat_map(|topic| &topic.partitions) {
            let (group, mut first) = (info.group, None);
            for process in self.machines.iter_mut().filter_map(|machine| machine.live.as_mut()) {
                let core = process.owner(group).clone();
                let (node, Some(log)) = (core.birth.node, core.store.log(group)) else { continue };
                let view = View::of(&log.borrow());
                if !first.get_or_insert_with(|| view.clone()).equals(&view) {
                    return Err(format!("host {node} ends with {view:?} of {group}, another with {first:?}"));
                }
                self.model.seen.add(Count::Snapshots, log.borrow().descriptor().start.index > RaftIndex::ZERO);
                let (mut next, end) = (log.borrow().log_start_offset(), log.borrow().high_watermark());
                while next < end {
                    next = match process.finish(core.read(&log, next, 1 << 20)) {
                        Ok(Some(after)) => after,
                        // Retention is still running.
                        Ok(None) if next < log.borrow().log_start_offset() => log.borrow().log_start_offset(),
                        failed => return Err(format!("host {node} cannot read {group} at {next}: {failed:?}")),
                    };
                }
                process.report(&mut self.model)?;
            }
            let history = current_history(&image, group).unwrap();
            self.model.concludes(history)?;
            self.check_truncations(history)?;
        }
        Ok(())
    }

    /// A consumer that has read another history, or a lost cached batch, learns of the truncation from its epoch (KIP-320).
    fn check_truncations(&mut self, history: History) -> Verdict {
        let Some(partition) = self.leader(history.group).and_then(|core| core.partition(history.group)) else {
            return Ok(());
        };
        let log_start = partition.borrow().log_start_offset();
        let readers = self.model.guides_readers(history, log_start, |reader| {
            let diverging = partition.borrow().divergence(reader.epoch, reader.position);
            diverging.map_or(reader.position, |(_, end)| end.min(reader.position))
        })?;
        self.model.seen.add(Count::OutsideReaders, readers > 0);

        for (epoch, end) in self.model.lost(history) {
            self.model.seen.note(Count::LostCached);
            let partition = partition.borrow();
            // An offset before the log start is out of range.
            if end > partition.log_start_offset().0 && partition.divergence(epoch, KafkaOffset(end)).is_none() {
                let records = self.model.records(history.group).next_back().unwrap();
                let place = if records.has_filler_at(end - 1) { ", under a filler" } else { "" };
                return Err(format!("{history:?} hides the loss of the batch before {end} of epoch {epoch}{place}"));
            }
        }
        Ok(())
    }
}
