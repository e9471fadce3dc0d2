//! Transactions, with a producer that sends its own requests.

mod reused_sequences;

use thalweg_client::text;
use thalweg_protocol::messages::{
    EndTxnRequest, FindCoordinatorRequest, InitProducerIdRequest, ProduceRequest, TransactionalId,
};
use thalweg_protocol::records::BatchBuilder;
use thalweg_protocol::{ProducerEpoch, ProducerId, TimestampMs};
use thalweg_testkit::{Broker, Options, await_output, eventually, operate};

use crate::records;
use crate::wire::Client;

const KEY_TYPE_TRANSACTION: i8 = 1;

/// A producer of KIP-890 at a single node. Each of its transactions has one record, and an epoch of its own.
pub struct Transactor {
    client: Client,
    id: TransactionalId,
    producer_id: ProducerId,
    epoch: ProducerEpoch,
}

impl Transactor {
    /// Aborts the open transaction of an earlier producer with this id.
    pub fn init(broker: &Broker, id: &str) -> Self {
        let mut client = Client::connect(broker.bootstrap());
        let find = FindCoordinatorRequest::default().with_key_type(KEY_TYPE_TRANSACTION).with_key(text(id));
        eventually(|| outcome(client.ask(3, &find).error_code));

        let id = TransactionalId(text(id));
        let init = InitProducerIdRequest::default()
            .with_transactional_id(Some(id.clone()))
            .with_transaction_timeout_ms(600_000)
            .with_producer_id((-1).into())
            .with_producer_epoch(-1);
        let response = eventually(|| {
            let response = client.ask(5, &init);
            outcome(response.error_code).map(|()| response)
        });

        Self {
            client,
            id,
            producer_id: ProducerId(response.producer_id.0),
            epoch: ProducerEpoch(response.producer_epoch),
        }
    }

    /// Begins a transaction with a record in partition 0.
    pub fn write(&mut self, topic: &str, value: &str) {
        let request = self.first_batch(topic, value);
        eventually(|| outcome(self.client.ask(12, &request).responses[0].partition_responses[0].error_code));
    }

    /// A request with one record at sequence 0.
    fn first_batch(&self, topic: &str, value: &str) -> ProduceRequest {
        let now = TimestampMs(std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as i64);
        self.batch(topic, 0, now, value)
    }

    fn batch(&self, topic: &str, sequence: i32, timestamp: TimestampMs, value: &str) -> ProduceRequest {
        let mut batch = BatchBuilder::new().with_producer(self.producer_id, self.epoch, sequence).transactional();
        batch.push(timestamp, None, Some(value.as_bytes()), &[]).unwrap();

        records::produce(topic, batch.build().unwrap().to_vec()).with_transactional_id(Some(self.id.clone()))
    }

    pub fn commit(&mut self) {
        self.end(true);
    }

    pub fn abort(&mut self) {
        self.end(false);
    }

    fn end_request(&self, commits: bool) -> EndTxnRequest {
        EndTxnRequest::default()
            .with_transactional_id(self.id.clone())
            .with_producer_id(self.producer_id.0.into())
            .with_producer_epoch(self.epoch.0)
            .with_committed(commits)
    }

    fn end(&mut self, commits: bool) {
        let request = self.end_request(commits);
        self.epoch = eventually(|| {
            let response = self.client.ask(5, &request);
            outcome(response.error_code).map(|()| ProducerEpoch(response.producer_epoch))
        });
    }
}

fn outcome(code: i16) -> Result<(), String> {
    if code == 0 { Ok(()) } else { Err(format!("error code {code}")) }
}

#[test]
fn only_committed_records_are_read_after_kill_9() {
    let mut broker = Broker::start(Options::default().property("transaction.state.log.num.partitions", 1));
    operate(broker.bootstrap(), "topic create orders -p 1");

    let mut producer = Transactor::init(&broker, "shop");
    producer.write("orders", "first");
    producer.commit();
    producer.write("orders", "aborted");
    producer.abort();
    producer.write("orders", "open");

    broker.kill9();
    broker.restart();
    // It reads as far as it may, and waits until the successor has aborted the open transaction.
    let bootstrap = broker.bootstrap().to_owned();
    let copy = std::thread::spawn(move || operate(&bootstrap, "consume orders -e"));
    assert_eq!(operate(broker.bootstrap(), "consume orders --until 4"), "first\n");

    let mut successor = Transactor::init(&broker, "shop");
    assert_eq!(copy.join().unwrap(), "first\n");
    successor.write("orders", "last");
    successor.commit();
    assert_eq!(operate(broker.bootstrap(), "consume orders -e --uncommitted"), "first\naborted\nopen\nlast\n");
    await_output(broker.bootstrap(), "consume orders -e", "first\nlast\n");
}

#[test]
fn a_producer_without_kip_890_is_not_told_to_wait_for_its_previous_transaction() {
    let settings = [
        "transaction.state.log.num.partitions=1",
        "thalweg.wal.write.interval.us=20000",
        "add.partitions.to.txn.retry.backoff.max.ms=60000",
    ];
    let broker = Broker::start(Options::default().settings(&settings));
    operate(broker.bootstrap(), "topic create orders -p 1");
    let mut producer = Transactor::init(&broker, "shop");

    reused_sequences::begin(&mut producer);
    for commits in [true, false, true] {
        reused_sequences::end(&mut producer, commits);
        assert_eq!(reused_sequences::try_begin(&mut producer), Ok(()));
    }
}
