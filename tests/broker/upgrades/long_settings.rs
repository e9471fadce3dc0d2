//! The previous release accepted settings of any length, and then could not read or send its own metadata.

use std::time::Duration;

use bytes::BytesMut;
use thalweg_protocol::Encodable as _;
use thalweg_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use thalweg_protocol::messages::{ApiKey, IncrementalAlterConfigsRequest};
use thalweg_testkit::{Broker, Cluster, Options, Release, eventually};

use super::{previous_release, upgrade};
use crate::asker::string;
use crate::cluster::client::{create_topic, producer, read, send};
use crate::cluster::metadata::is_cut;
use crate::wire::{Client, PATIENCE, frame, header};

const VERSION: i16 = 1;
const TOPICS: [&str; 3] = ["orders", "first", "second"];

fn start(settings: &[&str]) -> Cluster {
    let options = Options { ready_within: Duration::from_secs(180), ..previous_release().options() };
    let cluster = Cluster::start::<1>(options.cores(1).settings(settings));
    TOPICS.iter().for_each(|topic| create_topic(&cluster.bootstrap(), topic, 1, 1));
    send(&producer(&cluster.bootstrap()), "orders", 0, "order");
    cluster
}

/// `None` deletes the setting.
fn set_racks(node: &Broker, topic: &str, racks: Option<&str>) {
    let config = AlterableConfig::default()
        .with_name(string("thalweg.leader.racks"))
        .with_config_operation(i8::from(racks.is_none()))
        .with_value(racks.map(string));
    let resource = AlterConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(string(topic))
        .with_configs(vec![config]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);

    // This checkout's client refuses to encode such a string.
    let mut bytes = BytesMut::from(&*header(ApiKey::IncrementalAlterConfigs, VERSION));
    request.encode(&mut bytes, VERSION).unwrap();
    let mut client = Client::connect(node.bootstrap());
    assert!(client.send(&frame(&bytes)));

    let altered = client.response::<IncrementalAlterConfigsRequest>(VERSION, PATIENCE).unwrap().responses.remove(0);
    assert_eq!(altered.error_code, 0, "{:?}", altered.error_message);
}

/// The stopped node starts with this checkout's program, and an empty one gets all of its metadata.
fn upgrade_and_join(cluster: &mut Cluster) {
    upgrade(cluster.node(1));
    let joining = cluster.prepare_another();
    joining.options_mut().program = None;
    joining.spawn();
    cluster.await_ready();

    assert_eq!(read(cluster.get(2).bootstrap(), "orders", 0), ["order"]);
    TOPICS.iter().for_each(|topic| set_racks(cluster.get(2), topic, None));
    let described = Release::current().ok(cluster.get(2), "thalweg topic describe first");
    assert!(!described.contains("thalweg.leader.racks"), "{described:.1000}");
}

#[test]
#[ignore = "long form: .ci/full upgrades"]
fn a_snapshot_that_the_previous_release_cannot_read_opens_whole() {
    let mut cluster = start(&["log.segment.delete.delay.ms=0"]);
    set_racks(cluster.get(1), "first", Some(&"r".repeat(65 << 20)));
    cluster.get(1).await_log("a snapshot of the cluster's metadata was taken");
    set_racks(cluster.get(1), "second", Some(&"r".repeat(21 << 20)));
    eventually(|| if is_cut(cluster.get(1)) { Ok(()) } else { Err(cluster.get(1).log_tail()) });

    cluster.node(1).stop();
    assert!(cluster.node(1).try_restart().is_err());
    assert!(cluster.node(1).log().contains("no snapshot reaches that offset"), "{}", cluster.node(1).log_tail());
    upgrade_and_join(&mut cluster);
}

#[test]
#[ignore = "long form: .ci/full upgrades"]
fn a_command_that_the_previous_release_cannot_send_reaches_an_empty_node() {
    let mut cluster = start(&["socket.request.max.bytes=1048576"]);
    // JSON needs two bytes for each of these.
    set_racks(cluster.get(1), "first", Some(&"\"".repeat(900_000)));

    cluster.node(1).stop();
    upgrade_and_join(&mut cluster);
}
