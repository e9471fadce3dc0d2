//! Real clients that write for as long as they are told to, whatever happens.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use futures::executor::block_on;
use rdkafka::ClientConfig;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::producer::{FutureProducer, FutureRecord};

pub(crate) const TOPIC: &str = "kept";
pub(crate) const PARTITIONS: i32 = 4;
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

fn config(bootstrap: &str) -> ClientConfig {
    let mut config = ClientConfig::new();
    config
        .set("bootstrap.servers", bootstrap)
        .set("reconnect.backoff.ms", "10")
        .set("reconnect.backoff.max.ms", "100")
        // A host that nothing comes from is given up soon.
        .set("socket.timeout.ms", "3000")
        .set("topic.metadata.refresh.fast.interval.ms", "20");
    config
}

pub(crate) fn create_topic(bootstrap: &str, replicas: i32) {
    create_topic_of(bootstrap, PARTITIONS, replicas);
}

pub(crate) fn create_topic_of(bootstrap: &str, partitions: i32, replicas: i32) {
    let admin: AdminClient<DefaultClientContext> = config(bootstrap).create().unwrap();
    let topic = NewTopic::new(TOPIC, partitions, TopicReplication::Fixed(replicas)).set("min.insync.replicas", "2");
    let made = block_on(admin.create_topics([&topic], &AdminOptions::new().request_timeout(Some(PATIENCE)))).unwrap();
    assert!(made.iter().all(Result::is_ok), "{made:?}");
}

/// The leader of a partition as one node says it, once it is not `other_than`.
pub(crate) fn leader(bootstrap: &str, partition: i32, other_than: Option<usize>) -> usize {
    let consumer: BaseConsumer = config(bootstrap).create().unwrap();
    let until = Instant::now() + PATIENCE;
    loop {
        if let Ok(metadata) = consumer.fetch_metadata(Some(TOPIC), Duration::from_secs(2)) {
            let partitions = metadata.topics().first().map(|topic| topic.partitions()).unwrap_or_default();
            let leader = partitions.iter().find(|info| info.id() == partition).map(|info| info.leader());
            let leader = leader.and_then(|leader| usize::try_from(leader).ok());
            if let Some(leader) = leader.filter(|leader| Some(*leader) != other_than) {
                return leader;
            }
        }
        assert!(Instant::now() < until, "partition {partition} has no leader other than {other_than:?}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Waits until every replica of every topic is in sync.
pub(crate) fn await_in_sync(bootstrap: &str) {
    let consumer: BaseConsumer = config(bootstrap).create().unwrap();
    let until = Instant::now() + PATIENCE;
    loop {
        let metadata = consumer.fetch_metadata(None, Duration::from_secs(2));
        let partitions = metadata.iter().flat_map(|metadata| metadata.topics()).flat_map(|topic| topic.partitions());
        let behind: Vec<_> = partitions.filter(|info| info.isr().len() < info.replicas().len()).collect();
        if metadata.is_ok() && behind.is_empty() {
            return;
        }
        assert!(Instant::now() < until, "{} partitions are not in sync", behind.len());
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Until somebody has written to the topic.
pub(crate) fn await_records(bootstrap: &str) {
    let consumer: BaseConsumer = config(bootstrap).create().unwrap();
    let until = Instant::now() + PATIENCE;
    let is_written =
        |partition| consumer.fetch_watermarks(TOPIC, partition, Duration::from_secs(2)).is_ok_and(|(_, end)| end > 0);
    while !(0..PARTITIONS).any(is_written) {
        assert!(Instant::now() < until, "nothing is written");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// What was acknowledged: partition, offset, value.
pub(crate) type Kept = Vec<(i32, i64, String)>;

/// Writers, as those who watch them see them.
pub(crate) struct Writers<'a> {
    running: &'a AtomicBool,
    count: &'a AtomicUsize,
}

impl Writers<'_> {
    pub(crate) fn acknowledged(&self) -> usize {
        self.count.load(Ordering::Relaxed)
    }

    /// Waits until so many more records are acknowledged, of several partitions.
    pub(crate) fn go_on(&self, why: &str) {
        let (from, until) = (self.acknowledged(), Instant::now() + PATIENCE);
        while self.acknowledged() < from + 40 {
            assert!(Instant::now() < until, "writes do not go on: {why}");
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}

/// Writes to all partitions, one writer for each, while `act` runs.
pub(crate) fn while_writing(bootstrap: &str, act: impl FnOnce(&Writers<'_>)) -> Kept {
    let (running, count, kept) = (AtomicBool::new(true), AtomicUsize::new(0), Mutex::new(Kept::new()));
    /// Writers end however `act` does: a scope waits for them.
    struct Stop<'a>(&'a AtomicBool);
    impl Drop for Stop<'_> {
        fn drop(&mut self) {
            self.0.store(false, Ordering::Relaxed);
        }
    }
    std::thread::scope(|scope| {
        for partition in 0..PARTITIONS {
            let (running, count, kept) = (&running, &count, &kept);
            scope.spawn(move || write(bootstrap, partition, running, count, kept));
        }
        let writers = Writers { running: &running, count: &count };
        let _stop = Stop(writers.running);
        writers.go_on("nothing happened yet");
        act(&writers);
        writers.go_on("it is over");
    });
    kept.into_inner().unwrap()
}

fn write(bootstrap: &str, partition: i32, running: &AtomicBool, count: &AtomicUsize, kept: &Mutex<Kept>) {
    let producer: FutureProducer = config(bootstrap)
        .set("acks", "all")
        .set("enable.idempotence", "true")
        .set("request.timeout.ms", "3000")
        .set("message.timeout.ms", "120000")
        .set("retry.backoff.ms", "20")
        .set("linger.ms", "2")
        .create()
        .unwrap();
    for round in 0.. {
        if !running.load(Ordering::Relaxed) {
            return;
        }
        let sent: Vec<_> = (0..5)
            .map(|n| {
                let value = format!("{partition}-{round}-{n}");
                let record = FutureRecord::<(), _>::to(TOPIC).partition(partition).payload(&value);
                let delivery = producer.send_result(record).unwrap_or_else(|(error, _)| panic!("{value}: {error}"));
                (value, delivery)
            })
            .collect();
        for (value, delivery) in sent {
            let delivered = block_on(delivery).unwrap();
            let delivered = delivered.unwrap_or_else(|(error, _)| panic!("{value}: {error}"));
            kept.lock().unwrap().push((partition, delivered.offset, value));
            count.fetch_add(1, Ordering::Relaxed);
        }
    }
}
