//! What is in a group's dead-letter queue, held against what its members said of the records.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::message::Headers;
use rdkafka::{ClientConfig, Message, Offset, TopicPartitionList};
use thalweg_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use thalweg_protocol::messages::{CreateTopicsRequest, TopicName};
use thalweg_testkit::{Broker, Options};

use crate::share::checker::{Answer, Delivery, History, Kind, Name, Record, Verdict};
use crate::share::readers::{LOCK_MS, SURE_LOCK};
use crate::share_member::{Ack, Member, create_group, create_topic, produce, set_group, string};
use crate::wire::{Client, PATIENCE};

const QUEUE: &str = "dlq.readers";

/// Gives the group a dead-letter queue.
pub(crate) fn begin(bootstrap: &str, group: &str) {
    let allowed = string("errors.deadletterqueue.group.enable");
    let config = CreatableTopicConfig::default().with_name(allowed).with_value(Some(string("true")));
    let topic = CreatableTopic::default().with_name(TopicName(string(QUEUE))).with_num_partitions(1);
    let topic = topic.with_replication_factor(1).with_configs(vec![config]);
    let mut client = Client::connect(bootstrap);
    let answer = client.ask(7, &CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000));
    assert_eq!(answer.topics[0].error_code, 0, "{answer:?}");
    set_group(&mut client, group, &[("errors.deadletterqueue.topic.name", QUEUE)]);
}

/// Waits until the queue has all that it should; what is wrong with it.
pub(crate) fn violations(bootstrap: &str, history: &History, delivery_count_max: i16) -> Vec<String> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let letters = read(bootstrap);
        let wrong = history.records.iter().filter_map(|(name, record)| {
            let found = letters.contains(name);
            let is_due = is_given_up(record, delivery_count_max)?;
            (is_due != found).then(|| format!("{name:?} is in the queue: {found}; {record:?}"))
        });
        let wrong: Vec<String> = wrong.collect();
        if wrong.is_empty() || Instant::now() > deadline {
            println!("{} records are in the dead-letter queue", letters.len());
            return wrong;
        }
        std::thread::sleep(Duration::from_millis(200));
    }
}

/// As in Kafka, an acknowledgement of a record before the group's start offset succeeds, and changes nothing.
pub(crate) fn outlast_a_late_acceptance() {
    let options = Options::default()
        .property("group.share.min.record.lock.duration.ms", LOCK_MS)
        .property("group.share.record.lock.duration.ms", LOCK_MS)
        .property("group.share.delivery.count.limit", 2);
    let mut broker = Broker::start(options);
    let bootstrap = broker.bootstrap().to_owned();
    let topic = create_topic(&bootstrap, "late", 1);
    create_group(&bootstrap, "late", "late");
    begin(&bootstrap, "late");
    assert_eq!(produce(&mut Client::connect(&bootstrap), "late", 0, 1), Some(0));

    let deadline = Instant::now() + PATIENCE;
    let take = |id| {
        let mut member = Member::connect(&bootstrap, "late", id, (topic, 1)).unwrap();
        while member.fetch(1, 1_000, &[]).unwrap().delivered.is_empty() {
            assert!(Instant::now() < deadline, "no record came");
        }
        member
    };
    let say = |member: &mut Member, kind| {
        member.acknowledge(&[Ack { partition: 0, first: 0, last: 0, types: vec![kind] }]).unwrap()[&0]
    };
    let mut late = take(2);
    let mut last = take(3);
    say(&mut last, Ack::RELEASE);

    // The start offset moves when the letter is written.
    while say(&mut late, Ack::ACCEPT) != 0 {
        assert!(Instant::now() < deadline, "the acceptance is still refused");
        std::thread::sleep(Duration::from_millis(50));
    }
    assert_eq!(read(&bootstrap), BTreeSet::from([(0, 0)]));
    broker.stop();
}

/// Whether the group gave a record up that it is done with; `None` where the answers do not say.
fn is_given_up(record: &Record, delivery_count_max: i16) -> Option<bool> {
    let mut decided = record.verdicts.iter().filter(|it| it.kind != Kind::Release && it.answer != Answer::Refused);
    let Some(first) = decided.next() else { return Some(true) };
    let Answer::Done(answered) = first.answer else { return None };
    if decided.next().is_some() {
        return None;
    }
    if first.kind == Kind::Reject {
        return Some(true);
    }

    // See `outlast_a_late_acceptance`.
    let may_be_late = record.deliveries.iter().any(|it| it.count == first.count && it.sent + SURE_LOCK < answered);
    let has_reached_limit = record.deliveries.iter().any(|it| it.count >= delivery_count_max);
    if may_be_late && has_reached_limit { None } else { Some(false) }
}

#[test]
fn only_a_late_acceptance_at_the_limit_allows_a_letter() {
    let accepted = |count, answered| {
        let deliveries = vec![Delivery { member: 1, sent: 0, received: 1, count, held_until: 2 }];
        let verdicts = vec![Verdict { kind: Kind::Accept, count, answer: Answer::Done(answered) }];
        is_given_up(&Record { deliveries, verdicts }, 4)
    };
    assert_eq!(accepted(4, SURE_LOCK), Some(false));
    assert_eq!(accepted(3, SURE_LOCK + 1), Some(false));
    assert_eq!(accepted(4, SURE_LOCK + 1), None);
}

/// The records that the queue tells of. A broker that fell may have written of one twice.
fn read(bootstrap: &str) -> BTreeSet<Name> {
    let consumer: BaseConsumer =
        ClientConfig::new().set("bootstrap.servers", bootstrap).set("group.id", "letters").create().unwrap();
    let (_, end) = consumer.fetch_watermarks(QUEUE, 0, PATIENCE).unwrap();
    let mut places = TopicPartitionList::new();
    places.add_partition_offset(QUEUE, 0, Offset::Beginning).unwrap();
    consumer.assign(&places).unwrap();
    let (mut letters, mut next, deadline) = (BTreeSet::new(), 0, Instant::now() + PATIENCE);
    while next < end {
        assert!(Instant::now() < deadline, "{next} of {end} letters were read");
        let Some(Ok(letter)) = consumer.poll(Duration::from_millis(200)) else { continue };
        next = letter.offset() + 1;
        let headers = letter.headers().unwrap();
        let text = |name: &str| {
            let header = headers.iter().find(|header| header.key == name).unwrap();
            std::str::from_utf8(header.value.unwrap()).unwrap().to_owned()
        };
        let name = (text("__dlq.errors.partition").parse().unwrap(), text("__dlq.errors.offset").parse().unwrap());
        letters.insert(name);
    }
    letters
}
