//! A cluster, as its operator and its clients use it.

use bytes::Bytes;
use futures::executor::block_on;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::producer::{FutureProducer, FutureRecord, Producer as _};
use rdkafka::{ClientConfig, Message as _, Offset, TopicPartitionList};
use thalweg_messages::link::LinkStatus;
use thalweg_protocol::records::batches;
use thalweg_testkit::try_operate;

use super::{PATIENCE, eventually};
use crate::{records, wire};

pub struct Site {
    pub bootstrap: String,
}

impl Site {
    pub fn at(bootstrap: &str) -> Self {
        Self { bootstrap: bootstrap.to_owned() }
    }

    pub fn try_run(&self, line: &str) -> Result<String, String> {
        try_operate(&self.bootstrap, line)
    }

    /// Runs `thalweg`.
    #[track_caller]
    pub fn run(&self, line: &str) -> String {
        self.try_run(line).unwrap()
    }

    #[track_caller]
    pub fn refuses(&self, line: &str, reason: &str) {
        let error = self.try_run(line).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }

    /// Waits until a command prints this text.
    #[track_caller]
    pub fn says(&self, line: &str, text: &str) -> String {
        eventually(|| self.try_run(line).and_then(|said| if said.contains(text) { Ok(said) } else { Err(said) }))
    }

    /// Creates the link `east` for all topics.
    #[track_caller]
    pub fn mirror(&self, source: &Self) -> String {
        self.run(&format!("link create east --from {} --topics .*", source.bootstrap))
    }

    #[track_caller]
    pub fn status(&self) -> LinkStatus {
        serde_json::from_str::<Vec<_>>(&eventually(|| self.try_run("link status east --json"))).unwrap().remove(0)
    }

    /// Waits for a cut that was taken after this call.
    #[track_caller]
    pub fn await_cut(&self) {
        let began = std::time::Instant::now();
        eventually(|| {
            let (waited, status) = (began.elapsed(), self.status());
            let is_later = status.cut_age_ms.is_some_and(|age| u128::from(age) < waited.as_millis());
            is_later.then_some(()).ok_or(format!("{status:?}"))
        });
    }

    pub fn leaders(&self, topic: &str) -> Option<Vec<i64>> {
        let said = self.try_run(&format!("topic describe {topic} --json")).ok()?;
        let topics: serde_json::Value = serde_json::from_str(&said).ok()?;
        topics["topics"][0]["partitions"].as_array()?.iter().map(|it| it["leader"].as_i64()).collect()
    }

    pub fn config(&self, settings: &[(&str, &str)]) -> ClientConfig {
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", &self.bootstrap).set("reconnect.backoff.max.ms", "500");
        settings.iter().for_each(|(key, value)| _ = config.set(*key, *value));
        config
    }

    pub fn producer(&self, settings: &[(&str, &str)]) -> FutureProducer {
        self.config(settings).set("enable.idempotence", "true").set("linger.ms", "0").create().unwrap()
    }

    pub fn transactional(&self, id: &str) -> FutureProducer {
        let producer = self.producer(&[("transactional.id", id)]);
        producer.init_transactions(PATIENCE).unwrap();
        producer
    }

    /// Writes to partition 0, a batch for each value.
    #[track_caller]
    pub fn write(&self, topic: &str, values: &[String]) {
        let producer = self.producer(&[("compression.type", "zstd")]);
        values.iter().for_each(|value| _ = send(&producer, topic, 0, value).unwrap());
    }

    fn consumer(&self, group: &str) -> BaseConsumer {
        let settings = [("group.id", group), ("enable.auto.commit", "false"), ("enable.partition.eof", "true")];
        self.config(&settings).set("fetch.wait.max.ms", "10").create().unwrap()
    }

    /// The values that a `read_committed` consumer gets.
    pub fn read(&self, topic: &str, partition: i32) -> Vec<String> {
        let (consumer, mut values) = (self.consumer("unused"), Vec::new());
        consumer.assign(&list(topic, partition, Offset::Beginning)).unwrap();
        loop {
            match consumer.poll(PATIENCE).expect("a record or the end") {
                Ok(record) => values.push(String::from_utf8_lossy(record.payload().unwrap_or_default()).into_owned()),
                Err(KafkaError::PartitionEOF(_)) => return values,
                Err(_) => {}
            }
        }
    }

    pub fn bounds(&self, topic: &str, partition: i32) -> Option<(i64, i64)> {
        let consumer: BaseConsumer = self.config(&[("isolation.level", "read_uncommitted")]).create().unwrap();
        consumer.fetch_watermarks(topic, partition, PATIENCE / 20).ok()
    }

    pub fn commit(&self, group: &str, topic: &str, offset: i64) {
        let (offsets, mode) = (list(topic, 0, Offset::Offset(offset)), rdkafka::consumer::CommitMode::Sync);
        eventually(|| self.consumer(group).commit(&offsets, mode).map_err(|error| error.to_string()));
    }

    /// Of partition 0.
    pub fn committed(&self, group: &str, topic: &str) -> Option<i64> {
        let found = self.consumer(group).committed_offsets(list(topic, 0, Offset::Invalid), PATIENCE).ok()?;
        found.elements().first()?.offset().to_raw().filter(|offset| *offset >= 0)
    }

    /// Adds an offset of partition 0 to the producer's transaction.
    pub fn commit_in(&self, producer: &FutureProducer, group: &str, topic: &str, offset: i64) -> KafkaResult<()> {
        let member = self.consumer(group).group_metadata().unwrap();
        producer.send_offsets_to_transaction(&list(topic, 0, Offset::Offset(offset)), &member, PATIENCE)
    }

    /// The bytes of each batch, from the partition's leader.
    pub fn batches(&self, topic: &str, partition: i32) -> Result<Vec<Bytes>, String> {
        let (start, end) = self.bounds(topic, partition).ok_or(format!("{topic}-{partition} has no leader"))?;
        let (mut request, mut found) = (records::fetch(topic), Vec::new());
        request.topics[0].partitions[0].partition = partition;
        request.topics[0].partitions[0].fetch_offset = start;
        for mut client in self.bootstrap.split(',').filter_map(|address| wire::Client::try_connect(address).ok()) {
            while request.topics[0].partitions[0].fetch_offset < end {
                let Ok(mut response) = client.try_ask(12, &request) else { break };
                let bytes = response.responses[0].partitions[0].records.take().unwrap_or_default();
                let whole: Vec<_> = batches(&bytes).map_while(Result::ok).collect();
                let Some(last) = whole.last() else { break };
                request.topics[0].partitions[0].fetch_offset = last.header.next_offset().0;
                found.extend(whole.iter().map(|batch| Bytes::copy_from_slice(batch.bytes)));
            }
        }
        let reached = request.topics[0].partitions[0].fetch_offset;
        if reached >= end { Ok(found) } else { Err(format!("{topic}-{partition} gives {reached} of {end}")) }
    }

    /// Waits until this partition has the same bounds and the same bytes as the source's.
    #[track_caller]
    pub fn await_equal(&self, source: &Self, topic: &str, partition: i32) {
        eventually(|| {
            let (ours, theirs) = (self.bounds(topic, partition), source.bounds(topic, partition));
            if ours == theirs && self.batches(topic, partition)? == source.batches(topic, partition)? {
                return Ok(());
            }
            Err(format!("{topic}-{partition} differs: {ours:?}, {theirs:?}; {:?}", self.try_run("link status")))
        });
    }
}

fn list(topic: &str, partition: i32, offset: Offset) -> TopicPartitionList {
    let mut list = TopicPartitionList::new();
    list.add_partition_offset(topic, partition, offset).unwrap();
    list
}

/// Returns the offset. The value is also the key.
pub fn send(producer: &FutureProducer, topic: &str, partition: i32, value: &str) -> KafkaResult<i64> {
    let record = FutureRecord::to(topic).partition(partition).key(value).payload(value);
    block_on(producer.send(record, PATIENCE)).map(|delivery| delivery.offset).map_err(|(error, _)| error)
}

/// A transaction with one value in each of these topics, which stays open without `commits`.
pub fn transact(producer: &FutureProducer, topics: &[&str], value: &str, commits: Option<bool>) -> KafkaResult<()> {
    producer.begin_transaction()?;
    topics.iter().try_for_each(|topic| send(producer, topic, 0, value).map(drop))?;
    match commits {
        Some(true) => producer.commit_transaction(PATIENCE),
        Some(false) => producer.abort_transaction(PATIENCE),
        None => Ok(()),
    }
}
