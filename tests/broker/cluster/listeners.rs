//! Nodes whose listeners stand in another order, or are fewer: clients are told of those with the name of the one that they use.

use std::collections::BTreeMap;

use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::{BrokerId, FindCoordinatorRequest, MetadataResponse};
use thalweg_testkit::{Broker, Cluster, Options, free_ports};

use crate::cluster::client::create_topic;
use crate::cluster::fenced::{await_metadata, partitions};
use crate::wire::Client;

const TOPIC: &str = "everywhere";
const LISTENER_NOT_FOUND: i16 = 72;

/// Whether a leader is told for each partition but those of node 3, which are `refused`.
fn is_settled(answer: &MetadataResponse, refused: i16) -> bool {
    let led = partitions(answer).iter().filter(|one| one.error_code == 0 && one.leader_id != BrokerId(-1)).count();
    let unreachable =
        partitions(answer).iter().filter(|one| one.error_code == refused && one.leader_id == BrokerId(-1));
    if refused == 0 { led == 3 } else { led == 2 && unreachable.count() == 1 }
}

#[test]
fn listeners_are_known_by_their_names() {
    let options =
        Options::default().cores(1).property("listener.security.protocol.map", "INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT");
    let mut cluster = Cluster::prepare::<3>(options);
    let ports: [u16; 5] = free_ports();
    let [internal_1, external_1, internal_2, external_2, external_3] = ports.map(|port| format!("127.0.0.1:{port}"));
    let listeners = [
        format!("INTERNAL://{internal_1},EXTERNAL://{external_1}"),
        format!("EXTERNAL://{external_2},INTERNAL://{internal_2}"),
        format!("EXTERNAL://{external_3}"),
    ];
    for (node, listeners) in cluster.nodes.iter_mut().zip(listeners) {
        node.options_mut().properties.push(("listeners".to_owned(), listeners));
    }
    cluster.nodes.iter_mut().for_each(Broker::spawn);
    cluster.await_ready();
    create_topic(&external_1, TOPIC, 3, 1);
    let told = |listener: &str, refused: i16| -> BTreeMap<i32, String> {
        let answer = await_metadata(listener, TOPIC, |answer| is_settled(answer, refused));
        answer.brokers.iter().map(|broker| (broker.node_id.0, format!("{}:{}", &*broker.host, broker.port))).collect()
    };
    let internal = BTreeMap::from([(1, internal_1.clone()), (2, internal_2.clone())]);
    let external = BTreeMap::from([(1, external_1.clone()), (2, external_2.clone()), (3, external_3.clone())]);
    for listener in [&internal_1, &internal_2] {
        assert_eq!(told(listener, LISTENER_NOT_FOUND), internal);
    }
    for listener in [&external_1, &external_2, &external_3] {
        assert_eq!(told(listener, 0), external);
    }
    let keys = (0..20).map(|group| StrBytes::from_string(format!("group-{group}"))).collect();
    let found = Client::connect(&internal_2).ask(4, &FindCoordinatorRequest::default().with_coordinator_keys(keys));
    for coordinator in found.coordinators.iter().filter(|coordinator| coordinator.error_code == 0) {
        let address = format!("{}:{}", &*coordinator.host, coordinator.port);
        assert_eq!(internal.get(&coordinator.node_id.0), Some(&address));
    }
}
