//! The forks of a topic's partitions, for the commands that show them.

use thalweg_messages::admin::{AdminReply, AdminRequest, PartitionFork};
use thalweg_text::time::format_ms;

use crate::cluster::Cluster;
use crate::output::Table;

/// The forks of each topic, oldest first within each partition. A topic has none if the broker lacks the request, or
/// the user may not describe the cluster.
pub(crate) fn forks_of(cluster: &mut Cluster, topics: &[&str]) -> Vec<Vec<PartitionFork>> {
    let requests: Vec<_> = topics.iter().map(|topic| AdminRequest::Forks { topic: (*topic).to_owned() }).collect();
    let forks = cluster.admin_all(&requests).into_iter().map(|reply| match reply {
        Ok(AdminReply::Forks(forks)) => forks,
        _ => Vec::new(),
    });
    forks.collect()
}

/// Empty without forks.
pub(crate) fn text_of(forks: &[PartitionFork]) -> String {
    if forks.is_empty() {
        return String::new();
    }

    let mut table = Table::new(["partition", "fork offset", "first epoch", "cause", "date"]);
    for fork in forks {
        table.row([
            fork.partition.to_string(),
            fork.offset.to_string(),
            fork.epoch.to_string(),
            fork.cause.clone(),
            format_ms(fork.date_ms),
        ]);
    }
    format!(
        "\n{}A position that was stored outside the cluster before a fork must not exceed the fork's offset.\n",
        table.render()
    )
}
