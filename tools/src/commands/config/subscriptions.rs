//! `thalweg config subscriptions`

use std::collections::BTreeMap;

use serde::Serialize;
use thalweg_protocol::messages::ListConfigResourcesRequest;

use super::{Documentation, Resource, describe_each};
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::output::{Table, or_dash};

#[derive(Serialize)]
struct List {
    subscriptions: Vec<Subscription>,
}

#[derive(Serialize)]
struct Subscription {
    name: String,
    config: BTreeMap<String, Option<String>>,
}

pub(super) fn run(global: &Global) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    // Version 0 lists nothing but subscriptions.
    let response = cluster.any()?.call_within(&ListConfigResourcesRequest::default(), 0..=0)?;
    Failure::check("cannot list the subscriptions", response.error_code, None)?;
    let names: Vec<_> = response.config_resources.iter().map(|resource| resource.resource_name.to_string()).collect();
    let resources: Vec<_> = names.iter().cloned().map(Resource::ClientMetrics).collect();

    let mut subscriptions = Vec::new();
    for (name, entries) in names.into_iter().zip(describe_each(&mut cluster, &resources, &[], Documentation::Omitted)) {
        subscriptions.push(Subscription { name, config: entries?.into_iter().map(|it| (it.key, it.value)).collect() });
    }
    subscriptions.sort_by(|a, b| a.name.cmp(&b.name));
    global.output().emit(&List { subscriptions }, |list| {
        let mut table = Table::new(["name", "metrics", "interval ms", "match"]);
        for Subscription { name, config } in &list.subscriptions {
            let value = |key| or_dash(config.get(key).cloned().flatten().filter(|value| !value.is_empty()));
            table.row([name.clone(), value("metrics"), value("interval.ms"), value("match")]);
        }
        table.render()
    })
}
