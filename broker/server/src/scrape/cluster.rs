//! The metrics of peers and of the metadata.

use thalweg_cluster::ClusterFigures;

use crate::metrics::{Metric, Series};

pub(crate) fn report(series: &mut Series, figures: &ClusterFigures) {
    series.add(Metric::peer_refused_total, &[], figures.peer_refused.get());
    series.add(Metric::brokers, &[], figures.brokers.get());
    series.add(Metric::metadata_leaderless, &[], figures.metadata_leaderless.get());
    series.add(Metric::metadata_recoveries, &[], figures.metadata_recoveries.get());
    series.add(Metric::metadata_lost_votes, &[], figures.metadata_lost_votes.get());

    for (node, traffic) in figures.peers.all() {
        let node = &[node.0.into()];
        series.add(Metric::peer_sent_bytes_total, node, traffic.sent_bytes.get());
        series.add(Metric::peer_sent_frames_total, node, traffic.sent_frames.get());
        series.add(Metric::peer_received_bytes_total, node, traffic.received_bytes.get());
        series.add(Metric::peer_received_frames_total, node, traffic.received_frames.get());
        series.add(Metric::peer_connects_total, node, traffic.connects.get());
        series.add(Metric::peer_connect_failures_total, node, traffic.connect_failures.get());
        series.add(Metric::peer_dropped_messages_total, node, traffic.dropped_messages.get());
    }
}
