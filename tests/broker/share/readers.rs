//! Members that do anything a member may do, and note what they were told; who kills their broker meanwhile.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use rdkafka::ClientConfig;
use rdkafka::producer::{BaseRecord, DefaultProducerContext, ThreadedProducer};
use thalweg_testkit::{Broker, Random};
use uuid::Uuid;

use crate::share::checker::{Answer, Delivery, History, Kind, Name, Time, Verdict};
use crate::share_member::{Ack, Delivered, Fetched, Member, produce};
use crate::wire::{Client, PATIENCE};

pub(crate) const TOPIC: &str = "shared";
pub(crate) const NOISE: &str = "noise";
pub(crate) const GROUP: &str = "readers";
pub(crate) const PARTITIONS: i32 = 3;
pub(crate) const LOCK_MS: u64 = 1_000;
/// The broker looks at its clock now and then; so much earlier may a lock run out than it seems here.
const LOCK_EARLY_MS: u64 = 200;
/// A lock lasts at least so long after its request was sent.
pub(crate) const SURE_LOCK: Time = (LOCK_MS - LOCK_EARLY_MS) * 1_000;

const NONE: i16 = 0;
const INVALID_RECORD_STATE: i16 = 121;

/// What readers, and whoever kills their broker, have in common.
pub(crate) struct Shared {
    pub(crate) stop: AtomicBool,
    began: Instant,
    history: Mutex<History>,
    /// Somebody was just told that what he said of records is kept.
    told: Condvar,
}

impl Shared {
    pub(crate) fn new() -> Self {
        let history = Mutex::new(History::default());
        Self { stop: AtomicBool::new(false), began: Instant::now(), history, told: Condvar::new() }
    }

    pub(crate) fn now(&self) -> Time {
        u64::try_from(self.began.elapsed().as_micros()).unwrap()
    }

    pub(crate) fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap()
    }

    /// How many acknowledgements of a kind were answered.
    pub(crate) fn count(&self, kind: Kind) -> usize {
        let history = self.history();
        let all = history.records.values().flat_map(|record| &record.verdicts);
        all.filter(|verdict| verdict.kind == kind && matches!(verdict.answer, Answer::Done(_))).count()
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    /// Kills the broker at any moment, or right behind an answer: what is only about to be durable then is lost.
    pub(crate) fn kill(&self, broker: &mut Broker, random: &mut Random) {
        std::thread::sleep(Duration::from_millis(100 + random.below(900)));
        if random.below(3) > 0 {
            drop(self.told.wait_timeout(self.history(), Duration::from_secs(1)).unwrap());
        }
        let now = self.now();
        self.history().kills.push(now);
        broker.kill9();
        broker.restart();
    }
}

/// What a member has and has not said anything of, and as which of the record's deliveries.
type OpenDeliveries = BTreeMap<Name, usize>;

pub(crate) struct Reader<'a> {
    shared: &'a Shared,
    bootstrap: String,
    id: u64,
    topic: Uuid,
    member: Option<Member>,
    held: OpenDeliveries,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(shared: &'a Shared, bootstrap: &str, id: u64, topic: Uuid) -> Self {
        Self { shared, bootstrap: bootstrap.to_owned(), id, topic, member: None, held: OpenDeliveries::new() }
    }

    /// Does one thing or another until told to stop.
    pub(crate) fn run(mut self) {
        let mut random = Random(self.id ^ 0x5eed);
        while !self.shared.is_stopping() {
            match random.below(40) {
                0 => self.go(false),
                1 => self.go(true),
                // Long enough for locks to run out.
                2 => std::thread::sleep(Duration::from_millis(LOCK_MS + 300)),
                3..12 => {
                    let said = self.choose(&mut random, None);
                    self.acknowledge(said);
                }
                _ => {
                    let said = if random.below(2) == 0 { self.choose(&mut random, None) } else { Vec::new() };
                    self.fetch(1 + random.below(20) as i32, said);
                }
            }
        }
        self.go(true);
    }

    /// Takes some, and says nothing of them.
    pub(crate) fn take(&mut self) {
        let deadline = Instant::now() + PATIENCE;
        while self.held.is_empty() {
            assert!(Instant::now() < deadline, "there are records, and none come");
            self.fetch(10, Vec::new());
        }
    }

    /// Accepts whatever comes, until nothing has come for `quiet` and `is_enough`.
    pub(crate) fn drain(mut self, quiet: Duration, is_enough: impl Fn() -> bool) {
        let mut random = Random(7);
        let mut latest = Instant::now();
        while latest.elapsed() < quiet || (!is_enough() && latest.elapsed() < PATIENCE) {
            self.fetch(500, Vec::new());
            if !self.held.is_empty() {
                latest = Instant::now();
                let all = self.choose(&mut random, Some(Kind::Accept));
                self.acknowledge(all);
            }
        }
        self.go(true);
    }

    /// Ends the session: with a word, or with its connection.
    fn go(&mut self, with_a_word: bool) {
        self.let_go();
        if let Some(member) = self.member.take()
            && with_a_word
        {
            let _ = member.close();
        }
    }

    /// From now on others may have what this member had.
    fn let_go(&mut self) {
        let now = self.shared.now();
        let mut history = self.shared.history();
        for (name, delivery) in std::mem::take(&mut self.held) {
            let delivery = &mut history.records.get_mut(&name).unwrap().deliveries[delivery];
            delivery.held_until = delivery.held_until.min(now);
        }
    }

    /// What to say of some of what is held, or of all: this.
    fn choose(&mut self, random: &mut Random, all: Option<Kind>) -> Vec<(Name, Kind)> {
        let chosen = self.held.keys().filter_map(|name| match all.map_or_else(|| random.below(20), |_| 0) {
            _ if all.is_some() => Some((*name, all?)),
            0..11 => Some((*name, Kind::Accept)),
            11..16 => Some((*name, Kind::Release)),
            16 => Some((*name, Kind::Reject)),
            _ => None,
        });
        chosen.collect()
    }

    /// The member, with a session that may be new.
    fn member(&mut self) -> Option<&mut Member> {
        if self.member.is_none() {
            let of = (self.topic, PARTITIONS);
            self.member = Member::connect(&self.bootstrap, GROUP, u128::from(self.id), of).ok();
        }
        if self.member.is_none() {
            std::thread::sleep(Duration::from_millis(20));
        }
        self.member.as_mut()
    }

    fn fetch(&mut self, records_max: i32, mut said: Vec<(Name, Kind)>) {
        if self.member.is_none() {
            // A session does not begin with acknowledgements.
            said.clear();
        }
        if self.member().is_none() {
            return;
        }
        let (acks, noted) = self.say(&said);
        let sent = self.shared.now();
        let answer = self.member.as_mut().unwrap().fetch(records_max, 200, &acks);
        match answer {
            Ok(Fetched { delivered, acknowledged }) => {
                self.answered(&noted, &acknowledged);
                self.receive(sent, &delivered);
            }
            Err(_) => self.go(false),
        }
    }

    fn acknowledge(&mut self, said: Vec<(Name, Kind)>) {
        if said.is_empty() || self.member.is_none() {
            return;
        }
        let (acks, noted) = self.say(&said);
        match self.member.as_mut().unwrap().acknowledge(&acks) {
            Ok(acknowledged) => self.answered(&noted, &acknowledged),
            Err(_) => self.go(false),
        }
    }

    /// Notes what is about to be said; the records are not held from now on. Where each verdict is noted.
    fn say(&mut self, said: &[(Name, Kind)]) -> (Vec<Ack>, Vec<(Name, usize)>) {
        let now = self.shared.now();
        let mut history = self.shared.history();
        let (mut acks, mut noted): (Vec<Ack>, Vec<_>) = (Vec::new(), Vec::new());
        for (name, kind) in said {
            let record = history.records.get_mut(name).unwrap();
            let delivery = &mut record.deliveries[self.held.remove(name).unwrap()];
            delivery.held_until = delivery.held_until.min(now);
            noted.push((*name, record.verdicts.len()));
            record.verdicts.push(Verdict { kind: *kind, count: delivery.count, answer: Answer::None });
            let number = match kind {
                Kind::Accept => Ack::ACCEPT,
                Kind::Release => Ack::RELEASE,
                Kind::Reject => Ack::REJECT,
            };
            match acks.last_mut().filter(|ack| ack.partition == name.0 && ack.last + 1 == name.1) {
                Some(ack) => {
                    ack.last = name.1;
                    ack.types.push(number);
                }
                None => acks.push(Ack { partition: name.0, first: name.1, last: name.1, types: vec![number] }),
            }
        }
        (acks, noted)
    }

    fn answered(&self, noted: &[(Name, usize)], codes: &BTreeMap<i32, i16>) {
        let now = self.shared.now();
        let mut history = self.shared.history();
        let mut done = false;
        for (name, verdict) in noted {
            let answer = match codes.get(&name.0) {
                Some(&NONE) => Answer::Done(now),
                Some(&INVALID_RECORD_STATE) => Answer::Refused,
                _ => Answer::None,
            };
            done |= matches!(answer, Answer::Done(_));
            history.records.get_mut(name).unwrap().verdicts[*verdict].answer = answer;
        }
        if done {
            self.shared.told.notify_all();
        }
    }

    fn receive(&mut self, sent: Time, delivered: &[Delivered]) {
        let received = self.shared.now();
        let held_until = sent + SURE_LOCK;
        let mut history = self.shared.history();
        for Delivered { partition, offset, count } in delivered {
            let record = history.records.entry((*partition, *offset)).or_default();
            self.held.insert((*partition, *offset), record.deliveries.len());
            record.deliveries.push(Delivery { member: self.id, sent, received, count: *count, held_until });
        }
    }
}

/// Writes records for the group to read.
pub(crate) fn write_records(bootstrap: &str, shared: &Shared) {
    let mut random = Random(0x0077);
    let mut client = None;
    while !shared.is_stopping() {
        if client.is_none() {
            client = Client::try_connect(bootstrap).ok();
        }
        let count = 1 + random.below(12) as usize;
        let partition = random.below(PARTITIONS as u64) as i32;
        let written = client.as_mut().and_then(|client| produce(client, TOPIC, partition, count));
        if written.is_none() {
            client = None;
        }
        std::thread::sleep(Duration::from_millis(20 + random.below(40)));
    }
}

/// Plain records, as many as the disk takes: what is to be durable waits behind others.
pub(crate) fn make_noise(bootstrap: &str, shared: &Shared) {
    let producer: ThreadedProducer<DefaultProducerContext> = ClientConfig::new()
        .set("bootstrap.servers", bootstrap)
        .set("acks", "1")
        .set("linger.ms", "0")
        .set("queue.buffering.max.messages", "64")
        .set("batch.num.messages", "1")
        .set("reconnect.backoff.ms", "10")
        .set("reconnect.backoff.max.ms", "100")
        .create()
        .unwrap();
    let value = "n".repeat(16_384);
    for number in 0.. {
        if shared.is_stopping() {
            break;
        }
        let record = BaseRecord::<[u8], [u8]>::to(NOISE).partition(number % PARTITIONS).payload(value.as_bytes());
        // The queue is full as long as the broker has not taken what is in it.
        if producer.send(record).is_err() {
            std::thread::sleep(Duration::from_millis(1));
        }
    }
}
