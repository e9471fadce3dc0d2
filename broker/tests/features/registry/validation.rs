//! Records that name their schemas, in topics that check them.

use thalweg_protocol::TimestampMs;
use thalweg_protocol::records::{BatchBuilder, Compression, batches};

use super::*;
use crate::records::{fetch, produce};
use crate::wire::Client;

pub(super) const INVALID_RECORD: i16 = 87;
const STRATEGY: &str = "io.confluent.kafka.serializers.subject";

pub(super) fn framed(id: i32, payload: &[u8]) -> Vec<u8> {
    [&[0], &id.to_be_bytes()[..], payload].concat()
}

pub(super) fn batch(values: &[&[u8]], headers: &[(&[u8], Option<&[u8]>)], codec: Compression) -> Vec<u8> {
    let mut batch = BatchBuilder::new().with_compression(codec);
    values.iter().for_each(|value| batch.push(TimestampMs(1), None, Some(value), headers).unwrap());
    batch.push(TimestampMs(1), None, None, &[]).unwrap();
    batch.build().unwrap().to_vec()
}

pub(super) struct Topic {
    client: Client,
    name: &'static str,
}

impl Topic {
    pub(super) fn create(broker: &Broker, name: &'static str, settings: &[&str]) -> Self {
        let settings: String = settings.iter().map(|setting| format!(" -c {setting}")).collect();
        operate(broker.bootstrap(), &format!("topic create {name} -p 1 -c retention.ms=-1{settings}"));
        Self { client: Client::connect(broker.bootstrap()), name }
    }

    /// The index and the reason of each refused record.
    #[track_caller]
    fn send(&mut self, batch: Vec<u8>) -> Vec<(i32, String)> {
        let response = soon(|| {
            let mut response = self.client.ask(9, &produce(self.name, batch.clone()));
            response.responses[0].partition_responses.pop().filter(|it| [0, INVALID_RECORD].contains(&it.error_code))
        });
        assert_eq!(response.error_code == 0, response.record_errors.is_empty(), "{response:?}");
        response
            .record_errors
            .iter()
            .map(|it| (it.batch_index, it.batch_index_error_message.as_deref().unwrap().into()))
            .collect()
    }

    #[track_caller]
    pub(super) fn takes(&mut self, value: &[u8]) -> bool {
        self.send(batch(&[value], &[], Compression::None)).is_empty()
    }
}

#[test]
fn refusals_name_their_records_in_every_codec_and_size() {
    let broker = Broker::start(options());
    let mut topic = Topic::create(&broker, "t", &["redpanda.value.schema.id.validation=true"]);
    let (own, other) = (register(&broker, "t-value", &record("R", "")), register(&broker, "u-value", &record("U", "")));
    let (good, large) = (framed(own, b"anything"), framed(own, &vec![0; 2 << 20]));
    for codec in [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd] {
        let last = if codec == Compression::None { &good } else { &large };
        assert_eq!(topic.send(batch(&[&good, last], &[], codec)), []);
        let refused = topic.send(batch(&[&good, &framed(other, b""), b"text", last, &framed(99, b"")], &[], codec));
        let expected = [
            (1, "the value: schema id 2 is not registered under subject t-value"),
            (2, "the value: it names no schema; write it with a serializer for the registry"),
            (4, "the value: the registry has no schema with id 99"),
        ];
        assert_eq!(refused, expected.map(|(index, why)| (index, why.to_owned())), "{codec:?}");
    }
    assert_eq!(broker.metric("thalweg_registry_refused_batches_total"), 5);

    let guid =
        |id| uuid::Uuid::parse_str(get(&broker, &format!("/schemas/ids/{id}"))["guid"].as_str().unwrap()).unwrap();
    let [own_guid, other_guid] = [own, other].map(|id| [&[1], &guid(id).as_bytes()[..]].concat());
    let mut with_headers = |values: [&[u8]; 2]| {
        topic
            .send(batch(&[b"bare"], &values.map(|value| (&b"__value_schema_id"[..], Some(value))), Compression::None))
            .len()
    };
    assert_eq!([with_headers([&other_guid, &own_guid]), with_headers([&own_guid, &other_guid])], [0, 1]);

    ask(&broker, "DELETE /subjects/t-value", &Value::Null);
    assert!(topic.takes(&good));
    ask(&broker, "DELETE /subjects/t-value?permanent=true", &Value::Null);
    soon(|| (!topic.takes(&good)).then_some(()));
    operate(broker.bootstrap(), "config set topic t redpanda.value.schema.id.validation=false");
    assert!(topic.takes(b"text"));
}

#[test]
fn a_protobuf_message_has_the_subject_of_its_own_name() {
    let broker = Broker::start(options());
    let strategy = format!("confluent.value.subject.name.strategy={STRATEGY}.TopicRecordNameStrategy");
    let mut topic = Topic::create(&broker, "t", &["confluent.value.schema.validation=true", &strategy]);
    let schema =
        json!({ "schemaType": "PROTOBUF", "schema": "syntax = \"proto3\"; package p; message A {} message B {}" });
    let id = register(&broker, "t-p.B", &schema);
    let (first, second) = (framed(id, &[0]), framed(id, &[2, 2]));
    let refusal = format!("the value: schema id {id} is not registered under the subject of its record name");
    assert_eq!(topic.send(batch(&[&second, &first, &second], &[], Compression::None)), [(1, refusal)]);
    assert!(topic.takes(&second) && !topic.takes(&framed(id, &[2, 8])) && !topic.takes(&framed(id, &[])));
}

#[test]
fn payloads_must_decode_and_keep_their_order() {
    let broker = Broker::start(options());
    let mut topic = Topic::create(&broker, "t", &["thalweg.value.payload.validation=true"]);
    ask(&broker, "PUT /config/t-value", &json!({ "compatibility": "NONE" }));
    let typed =
        |format: &str, schema: &str| register(&broker, "t-value", &json!({ "schemaType": format, "schema": schema }));
    let avro = typed("AVRO", r#"{"type":"record","name":"L","fields":[{"name":"next","type":["null","L"]}]}"#);
    let protobuf = typed("PROTOBUF", "syntax = \"proto3\"; message A { string text = 1; }");
    let json =
        typed("JSON", r##"{"anyOf":[{"type":"string","pattern":"^a+$"},{"type":"array","items":{"$ref":"#"}}]}"##);
    let text = |length: usize| framed(json, format!("\"{}\"", "a".repeat(length)).as_bytes());
    let values: Vec<_> = (1..=6).map(|at| text(if at % 2 == 0 { at } else { 40_000 / at })).collect();
    assert!(topic.takes(&values[0]));
    values[1..]
        .iter()
        .for_each(|it| assert!(topic.client.request(8, &produce("t", batch(&[it], &[], Compression::None)))));
    values[1..].iter().for_each(|_| drop(topic.client.reply(PATIENCE)));
    let stored = topic.client.ask(11, &fetch("t")).responses[0].partitions[0].records.clone().unwrap();
    let records = batches(&stored).flat_map(|batch| batch.unwrap().records(1 << 20).unwrap());
    assert!(records.filter_map(|record| record.unwrap().value).eq(values));

    let nested = |depth: usize| ["[".repeat(depth), "]".repeat(depth)].concat().into_bytes();
    let list = |depth: usize| [vec![2; depth], vec![0]].concat();
    // Twice, because only the second time is on the reactor.
    for _ in 0..2 {
        for (id, good, bad) in [
            (avro, list(90), list(10_000)),
            (avro, list(0), vec![0, 0]),
            (protobuf, b"\0\x0a\x01a".to_vec(), b"\0\x0a\x05a".to_vec()),
            (json, nested(40), nested(10_000)),
            (json, b"\"aa\"".to_vec(), b"\"ab\"".to_vec()),
        ] {
            assert_eq!([topic.takes(&framed(id, &good)), topic.takes(&framed(id, &bad))], [true, false], "schema {id}");
        }
    }
}

#[test]
fn a_schema_from_another_node_is_known_at_once() {
    let off = |node: usize| if node == 2 { vec!["thalweg.registry.listener=".to_owned()] } else { Vec::new() };
    let cluster = Cluster::start_with::<3>(options(), off);
    cluster.get(1).await_brokers(3);
    let plain = cluster.get(2);
    operate(plain.bootstrap(), "topic create t -p 1 -r 3 -c confluent.value.schema.validation=true");
    operate(plain.bootstrap(), "elect t --to 2");
    let mut topic = Topic { client: Client::connect(plain.bootstrap()), name: "t" };
    for round in 0..20 {
        assert!(topic.takes(&framed(register(cluster.get(3), "t-value", &record("R", &round.to_string())), b"")));
    }
}
