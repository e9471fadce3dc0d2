//! `thalweg produce` beside librdkafka.

use std::time::Duration;

use rdkafka::config::ClientConfig;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};

use crate::support::{broker, thalweg, thalweg_with_input, unique};

#[test]
fn keys_go_to_the_same_partitions_as_with_librdkafka() {
    let broker = broker();
    let topic = unique("keys");
    thalweg(broker.bootstrap(), &["topic", "create", &topic, "-p", "7"]).ok();
    let keys: Vec<String> = (0..20).map(|length| "é".repeat(length / 2) + &"k".repeat(length % 2)).collect();
    for (name, flags) in [
        ("murmur2_random", &[][..]),
        ("consistent", &["-X", "partitioner=consistent"]),
        ("fnv1a", &["-X", "partitioner=fnv1a"]),
    ] {
        let theirs: BaseProducer =
            ClientConfig::new().set("bootstrap.servers", broker.bootstrap()).set("partitioner", name).create().unwrap();
        keys.iter().for_each(|key| theirs.send(BaseRecord::to(&topic).key(key).payload(name)).unwrap());
        theirs.flush(Duration::from_secs(30)).unwrap();
        let lines: String = keys.iter().map(|key| format!("{key}:{name}\n")).collect();
        thalweg_with_input(broker.bootstrap(), &[&["produce", &topic, "-K", ":"], flags].concat(), lines.as_bytes())
            .ok();
    }
    let read = thalweg(broker.bootstrap(), &["consume", &topic, "-e", "-f", "%s %k %p\\n"]).ok();
    let distinct: std::collections::BTreeSet<&str> = read.lines().collect();
    assert_eq!((read.lines().count(), distinct.len()), (120, 60), "{distinct:?}");
}
