//! Metrics, the slow-request log and traces.

use crate::config::schema::Check::{Any, AtLeast, Between, Fraction, OneOf};
use crate::config::schema::DefaultValue::{Is, Unset};
use crate::config::schema::Use::Used;
use crate::config::schema::{ConfigKey, keys};

pub(super) const KEYS: &[ConfigKey] = keys! {
    "thalweg.metrics.detail": String = Is("topic"), OneOf(&["node", "topic", "partition"]), Medium, ClusterWide, Used;
        "Finest labels in `/metrics`. `topic` adds series for each topic and group, and `partition` for each \
         partition."
    "thalweg.metrics.series.max": Int = Is("20000"), AtLeast(1), Low, ClusterWide, Used;
        "Limit on the series of each metric that names topics, groups or client software. Further series are \
         omitted and counted."
    "thalweg.metrics.clients.max": Int = Is("500"), Between(0, 10_000), Low, ClusterWide, Used;
        "The number of clients, the busiest first, that get their own series. A client is a user, a client id and an \
         address. Further clients share their user's series `(other)`."
    "thalweg.metrics.lag.interval.ms": Long = Is("10000"), Between(0, 3_600_000), Low, ClusterWide, Used;
        "Minimum interval between measurements of group lag. Only a scrape starts a measurement."
    "thalweg.slow.request.ms": Long = Is("250"), AtLeast(0), Medium, ClusterWide, Used;
        "Requests that take longer are logged with their stages. Long polling does not count. 0 logs all requests."
    "thalweg.traces.endpoint": String = Unset, Any, Low, ReadOnly, Used;
        "OTLP/HTTP URL of an OpenTelemetry collector, such as `http://localhost:4318/v1/traces`. If unset, no \
         request is traced."
    "thalweg.traces.sample.ratio": Double = Is("0.001"), Fraction(0.0, 1.0), Low, ClusterWide, Used;
        "Share of all requests that is traced."
    "thalweg.traces.headers.enable": Boolean = Is("true"), Any, Low, ClusterWide, Used;
        "Whether a record with a sampled `traceparent` header makes its Produce request part of that trace. The \
         search decompresses batches a second time."
};
