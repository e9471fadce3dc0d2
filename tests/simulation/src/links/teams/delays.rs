//! A share-partition's own code works off an outage. Its state is in the share coordinator, and its leaders change.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_coordinator::MonotonicMs;
use thalweg_coordinator::share::partition::{
    Acknowledgement, Backoff, KeptState, Read, ShareLimits, SharePartition, StateChange, Wanted,
};
use thalweg_coordinator::share::{Ask, Response, STATE_TOPIC};
use thalweg_protocol::StrBytes;

use super::STORM_STEPS_MAX;
use crate::links::site::leader_of;
use crate::links::sites::Sites;
use crate::links::{EAST, READ_TOPIC_ID, TOPICS, shares};
use crate::model::Verdict;
use crate::process::SimCore;
use crate::sharer;

const RECORDS: i64 = 28;
/// It never succeeds, and lies further from the end than the limit of records in flight.
const POISON: i64 = 3;
const IN_FLIGHT_MAX: i64 = 12;
/// Every fifth record fails until then.
const OUTAGE_END: MonotonicMs = MonotonicMs(3_000);
const BACKOFF: Backoff = Backoff { first_ms: 400, factor: 2.0, max_ms: 2_000, jitter: 0.25 };
const ROUNDS_MAX: usize = 200;
const MEMBER: &str = "member";
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;

struct Leader {
    epoch: i32,
    state_epoch: i32,
    partition: SharePartition,
}

/// What the member was told.
#[derive(Default)]
struct Promises {
    accepted: BTreeSet<i64>,
    not_before: BTreeMap<i64, MonotonicMs>,
}

/// Returns the offset of the record that still waits.
pub(super) fn outlast_an_outage(sites: &mut Sites) -> Result<i64, String> {
    ask(sites, Ask::Initialize { state_epoch: None, start_offset: 0, leader_epoch: 0 })?;
    let mut now = MonotonicMs(0);
    let mut leader = elect(sites, 1, now)?;
    let mut promises = Promises::default();

    for _ in 0..ROUNDS_MAX {
        if promises.accepted.len() as i64 == RECORDS - 1 {
            return Ok(POISON);
        }
        now = now.plus(sites.runs[EAST].below(300) as i64);
        assert_eq!(leader.partition.expire(now), None, "the member answers within its lock");
        let Some((offset, deliveries)) = leader.deliver(now) else { continue };
        promises.check_delivery(offset, now)?;

        let fails = offset == POISON || offset % 5 == 0 && now < OUTAGE_END;
        let change = leader.acknowledge(offset, if fails { RELEASE } else { ACCEPT }, now);
        let write = Ask::Write { state_epoch: leader.state_epoch, leader_epoch: leader.epoch, change };
        let fate = sites.runs[EAST].below(16);
        if fate == 0 {
            // The leader is lost with its write in flight, so the member gets no answer.
            drop(sites.wire.call(
                (EAST, EAST),
                |run| leader_of(run, STATE_TOPIC),
                move |core, _| async move { Ok(send(core, write).await) },
            ));
        } else {
            ask(sites, write)?;
            promises.note(offset, fails.then_some(deliveries), now);
        }
        if fate <= 1 {
            sites.storm(STORM_STEPS_MAX)?;
            leader = elect(sites, leader.epoch + 1, now)?;
            promises.accepted.extend(accepted_in(&ask_state(sites, leader.epoch)?));
        }
    }
    Err(format!("a delayed record holds up others: only {:?} are accepted", promises.accepted))
}

/// A delayed record is not done, so the group must begin at it after a switch.
pub(super) fn check_position(sites: &mut Sites, site: usize, waiting: i64) -> Verdict {
    sites.until("a delayed record is skipped after a failover", |sites| {
        let offsets = leader_of(&sites.runs[site], STATE_TOPIC)
            .and_then(|core| shares::offsets_on(&core, &sharer::group_of(EAST)));
        offsets.is_some_and(|offsets| offsets.get(TOPICS[0]).is_some_and(|starts| starts[&0].offset == waiting))
    })
}

fn elect(sites: &mut Sites, epoch: i32, now: MonotonicMs) -> Result<Leader, String> {
    let kept = ask_state(sites, epoch)?;
    let limits = ShareLimits {
        delivery_count_max: 100,
        records_in_flight_max: IN_FLIGHT_MAX,
        backoff: Some(BACKOFF),
        ..ShareLimits::default()
    };
    Ok(Leader { epoch, state_epoch: kept.state_epoch, partition: SharePartition::new(&kept, limits, now) })
}

impl Leader {
    /// One record, with its number of deliveries.
    fn deliver(&mut self, now: MonotonicMs) -> Option<(i64, i16)> {
        let from = self.partition.next_offset().filter(|offset| *offset < RECORDS)?;
        let read = Read { from, until: from + 1, batches: &[(from, from)] };
        let wanted = Wanted { records_max: 1, exactly: true, batch_size: 1 };
        let acquired = self.partition.acquire(&StrBytes::from_static_str(MEMBER), &read, wanted, now).pop()?;
        Some((acquired.first, acquired.delivery_count))
    }

    fn acknowledge(&mut self, offset: i64, kind: i8, now: MonotonicMs) -> StateChange {
        let acknowledgement = Acknowledgement { first: offset, last: offset, types: vec![kind] };
        self.partition.acknowledge(MEMBER, &[acknowledgement], false, now).unwrap().unwrap()
    }
}

/// The records that are stored as accepted. The member may not have heard of the last one.
fn accepted_in(kept: &KeptState) -> impl Iterator<Item = i64> {
    let batches = kept.batches.iter().filter(|batch| batch.state == 2);
    (0..kept.start_offset).chain(batches.flat_map(|batch| batch.first..=batch.last))
}

impl Promises {
    fn check_delivery(&self, offset: i64, now: MonotonicMs) -> Verdict {
        if self.accepted.contains(&offset) {
            return Err(format!("the accepted offset {offset} is delivered again"));
        }
        match self.not_before.get(&offset) {
            Some(due) if now < *due => Err(format!("offset {offset} is delivered {} ms early", due.0 - now.0)),
            _ => Ok(()),
        }
    }

    /// `failed_deliveries` is present for a release.
    fn note(&mut self, offset: i64, failed_deliveries: Option<i16>, now: MonotonicMs) {
        let Some(deliveries) = failed_deliveries else {
            self.accepted.insert(offset);
            return;
        };
        let delay_ms = (i64::from(BACKOFF.first_ms) << (deliveries - 1).min(10)).min(BACKOFF.max_ms.into());
        self.not_before.insert(offset, now.plus(delay_ms));
    }
}

fn ask_state(sites: &mut Sites, leader_epoch: i32) -> Result<KeptState, String> {
    ask(sites, Ask::Read { leader_epoch })?.ok_or_else(|| "the share group has lost its state".to_owned())
}

fn ask(sites: &mut Sites, ask: Ask) -> Result<Option<KeptState>, String> {
    sites.on_leader(EAST, STATE_TOPIC, move |core| send(core, ask.clone()))
}

async fn send(core: SimCore, ask: Ask) -> Result<Option<KeptState>, String> {
    let group = core.internal(STATE_TOPIC).ok_or("no topic")?;
    let key = sharer::key(EAST, READ_TOPIC_ID);
    let asked = core.ask(&core.shards.shares, group, move |shard, token, now| shard.handle(&key, &ask, token, now));
    match asked.ok_or("no coordinator")?.await {
        Ok(Response::Written(Ok(()))) => Ok(None),
        Ok(Response::Read(Ok(state))) => Ok(state.map(|state| state.kept)),
        other => Err(format!("{other:?}")),
    }
}
