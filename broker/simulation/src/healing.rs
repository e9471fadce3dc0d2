//! The end of a run: everything works again, so all hosts must come to agree, to have all that was acknowledged, and to rest.

use std::collections::BTreeSet;

use super::content::content;
use super::machine::Room;
use super::model::Verdict;
use super::process::SimCore;
use super::run::{CLIENTS, HOSTS, Run, TRANSACTORS};

/// Rounds after healing within which all hosts agree, and then those within which they rest.
const ROUNDS_MAX: usize = 600;
/// Between two lists of all replicas in a trace.
const TRACE_ROUNDS: usize = 20;

impl Run {
    /// Everything works again: clients are answered, all hosts have all, and then there is nothing left to say.
    pub(super) fn heal(&mut self) -> Verdict {
        self.network.heal();
        self.is_calm = true;
        for at in 0..HOSTS.len() {
            self.machines[at].slow_down(0);
            self.machines[at].disk.change_faults(|faults| faults.syncs_until_loss = None);
            if self.machines[at].room == Room::Nearly {
                self.machines[at].leave_room(Room::Plenty, &mut self.random);
            }
            if self.machines[at].live.is_none() {
                self.machines[at].start();
            }
        }
        let before = self.model.acknowledged();
        for round in 0..ROUNDS_MAX {
            self.calm_round()?;
            if round.is_multiple_of(TRACE_ROUNDS) {
                tracing::debug!(round, "healing{}", self.standing());
            }
            self.relieve(round)?;
            if self.model.image().topics.values().all(|topic| topic.internal) {
                self.operate()?;
            }
            if round < ROUNDS_MAX / 3 {
                (0..CLIENTS).try_for_each(|_| self.client())?;
                (0..TRANSACTORS * 2).try_for_each(|_| self.application())?;
            } else if self.agree() {
                self.check_logs()?;
                return match self.model.acknowledged() > before {
                    true => self.come_to_rest(),
                    false => Err(format!("nothing is acknowledged after healing: {}", self.standing())),
                };
            }
        }
        Err(format!("hosts do not come to agree: {}", self.standing()))
    }

    pub(super) fn calm_round(&mut self) -> Verdict {
        for at in 0..HOSTS.len() {
            self.tick(at)?;
            self.work(at)?;
            self.write(at, None)?;
        }
        for _ in 0..self.network.len() {
            if let Some(envelope) = self.network.take_first() {
                self.deliver(envelope)?;
            }
        }
        Ok(())
    }

    fn come_to_rest(&mut self) -> Verdict {
        for _ in 0..ROUNDS_MAX {
            self.calm_round()?;
            if self.cores().all(|core| core.raft.borrow().awake() == 0) {
                return Ok(());
            }
        }
        Err(format!("groups with nothing to do do not rest: {}", self.standing()))
    }

    /// Where every replica is, for messages of failed runs.
    pub(super) fn standing(&self) -> String {
        let mut text = String::new();
        for core in self.cores() {
            let raft = core.raft.borrow();
            text += &format!("\n host {}, image {}", core.birth.node, core.image.borrow().version);
            for group in raft.groups() {
                let (status, members, matched) = (raft.status(group), raft.membership(group), raft.matched(group));
                text += &format!("\n  {group}: {status:?}, {members:?}, known to match {matched:?}");
                if let Some(log) = core.store.log(group) {
                    let (log, damage) = (log.borrow(), core.store.damaged());
                    let damage = damage.iter().find(|(damaged, _)| *damaged == group).map(|(_, damage)| damage);
                    let (from, remembers) = (log.descriptor().votes_from, log.descriptor().remembers);
                    text += &format!(", votes from {from} and remembers term {remembers}, damage {damage:?}");
                }
            }
        }
        let image = self.model.image();
        text + &format!(
            "\n wanted: {:?}",
            image.topics.values().flat_map(|topic| &topic.partitions).collect::<Vec<_>>()
        )
    }

    fn agree(&self) -> bool {
        let image = self.model.image();
        let partitions: Vec<_> = image.topics.values().flat_map(|topic| &topic.partitions).collect();
        let all = self.cores().count() == HOSTS.len()
            && self.cores().all(|core| core.image.borrow().version == image.version);
        let has_decided =
            |core: &SimCore| !core.shards.transactions.all().iter().any(|hosted| hosted.shard.borrow().is_marking());
        let is_whole = |core: &SimCore| core.store.damaged().is_empty();
        all && self.cores().all(has_decided)
            && self.cores().all(is_whole)
            && partitions.iter().all(|info| {
                let replicas = self.cores().filter(|core| info.replicas.contains(&core.birth.node.0));
                let ends: Option<BTreeSet<_>> = replicas
                    .map(|core| {
                        let log = core.store.log(info.group)?;
                        let log = log.borrow();
                        Some((log.commit_index(), log.last_index()))
                    })
                    .collect();
                let same = ends.is_some_and(|ends| ends.len() == 1 && ends.iter().all(|(commit, last)| commit == last));
                same && !info.is_reassigning()
            })
    }

    fn check_logs(&mut self) -> Verdict {
        let image = self.model.image();
        for machine in &mut self.machines {
            let Some(process) = &mut machine.live else { continue };
            // Retention may be under way.
            process.go_on(None);
            let mine = image.topics.values().filter(|topic| !topic.internal).flat_map(|topic| &topic.partitions);
            for info in mine.filter(|info| info.replicas.contains(&machine.node.0)) {
                self.model.shows(machine.node, &process.core.store.log(info.group).unwrap().borrow())?;
                let found = content(process, info.group);
                self.seen.snapshots += usize::from(found.began_late);
                self.model.holds(machine.node, info.group, &found.batches)?;
                self.model.decided(machine.node, info.group, &found.markers)?;
            }
        }
        Ok(())
    }
}
