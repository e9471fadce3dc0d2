//! The cluster and its brokers.

use serde_json::json;
use thalweg_client::Brokers as _;
use thalweg_client::metadata::known;

use super::listing::{Address, Listing};
use crate::error::Result;
use crate::http::{Call, Reply};

pub(crate) async fn clusters(call: &Call) -> Result<Reply> {
    let controller = known(call.client().metadata(Some(&[])).await?.controller_id.0);
    let cluster = Address::of_cluster(call);
    let fields = json!({
        "controller": controller.map(|node| cluster.child("broker", node).link()),
        "acls": cluster.part("acls").link(),
        "brokers": cluster.part("brokers").link(),
        "broker_configs": cluster.part("broker-configs").link(),
        "consumer_groups": cluster.part("consumer-groups").link(),
        "topics": cluster.part("topics").link(),
        "partition_reassignments": cluster.part("topics/-/partitions/-/reassignment").link(),
    });
    let mut listing = Listing::new(call, "KafkaCluster", "cluster");
    listing.push(&cluster, fields)?;
    listing.finish()
}

/// The addresses are those of the listener whose users the proxy shares.
pub(crate) async fn get(call: &Call) -> Result<Reply> {
    let running = call.client().running_nodes().await?;
    let config = call.proxy.broker.host().config();
    let listener = config.listeners.get(config.http.proxy.security_listener).map(|listener| &listener.name);
    let image = call.proxy.broker.host().image();

    let mut listing = Listing::new(call, "KafkaBroker", "broker");
    for broker in running.iter().filter(|node| call.selects("broker", node)).filter_map(|node| image.brokers.get(node))
    {
        let endpoint = broker.endpoints.iter().find(|endpoint| Some(&endpoint.name) == listener);
        let address = Address::of_cluster(call).child("broker", broker.node_id);
        let fields = json!({
            "broker_id": broker.node_id,
            "host": endpoint.map(|endpoint| &endpoint.host),
            "port": endpoint.map(|endpoint| endpoint.port),
            "rack": broker.rack,
            "configs": address.part("configs").link(),
            "partition_replicas": address.part("partition-replicas").link(),
        });
        listing.push(&address, fields)?;
    }
    listing.finish()
}
