//! The work that a test can order from an async client. The tests also run it over sockets.

use std::ops::ControlFlow;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use thalweg_admin::groups::lag;
use thalweg_admin::groups::reset::{self, Target, Targets};
use thalweg_admin::health::Health;
use thalweg_admin::lists::only;
use thalweg_admin::{Result, groups, reassign, scope};
use thalweg_client::Brokers as _;
use thalweg_client::consumer::{self, Selection, Start, Until};
use thalweg_client::driver::{Client, Consumer, Producer};
use thalweg_client::producer::{self, NewRecord};

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Command {
    /// Writes records to each topic in turn. Each value is a number, with spaces up to `size`.
    Produce {
        topics: Vec<String>,
        numbers: (u32, u32),
        size: usize,
    },
    /// Reads the topics from their beginning to their end.
    Consume {
        topics: Vec<String>,
    },
    Health,
    Lag,
    ResetToEarliest {
        group: String,
        topic: String,
    },
    PlanReplicationFactor(u16),
}

impl Command {
    /// Records are reported as topic, partition, offset and value.
    pub(crate) async fn run(self, client: &mut Client) -> Result<Value> {
        match self {
            Self::Produce { topics, numbers, size } => produce(client, &topics, numbers, size).await,
            Self::Consume { topics } => consume(client, &topics).await,
            Self::Health => Ok(json!(Health::gather(client).await?)),
            Self::Lag => {
                let all = groups::all(client).await?;
                let all: Vec<_> = all.iter().collect();
                let lags = lag::of_listed(client, &all, &[]).await.into_iter().collect::<Result<Vec<_>>>()?;
                Ok(json!({ "groups": lags }))
            }
            Self::ResetToEarliest { group, topic } => {
                let goal = reset::Goal {
                    creates_share_group: false,
                    members: reset::Members::Refuse,
                    group,
                    scopes: scope::parse(&topic).into_iter().collect(),
                    targets: Targets::Same(Target::Earliest),
                };
                let all = groups::all(client).await?;
                let plan = only(reset::plan(client, &all, &[goal]).await)?;
                only(reset::commit(client, std::slice::from_ref(&plan)).await)?;
                Ok(json!(plan.changes))
            }
            Self::PlanReplicationFactor(factor) => {
                let goal = reassign::Goal { replication_factor: Some(factor), ..reassign::Goal::default() };
                Ok(json!(goal.plan(client).await?))
            }
        }
    }
}

async fn produce(client: &Client, topics: &[String], (from, to): (u32, u32), size: usize) -> Result<Value> {
    // A small buffer and small batches make records wait, and take many requests.
    let config =
        producer::Config { batch_size_bytes: 16 << 10, buffer_size_bytes: 256 << 10, ..producer::Config::default() };
    let (producer, mut deliveries) = (Producer::start(client, config), Vec::new());
    for number in from..to {
        let (key, value) = (number.to_string(), format!("{number}{}", " ".repeat(size)));
        let record = NewRecord { key: Some(key.as_bytes()), value: Some(value.as_bytes()), ..NewRecord::default() };
        for topic in topics {
            deliveries.push((topic, key.clone(), producer.send(topic, &record).await?));
        }
    }
    let mut records = Vec::new();
    for (topic, value, delivery) in deliveries {
        let delivered = delivery.await?;
        records.push(json!([topic, delivered.partition, delivered.offset, value]));
    }
    Ok(records.into())
}

async fn consume(client: &mut Client, topics: &[String]) -> Result<Value> {
    let mut selection = Selection::default();
    for name in topics {
        selection.topics.push(client.topic(name).await?);
    }
    let config = consumer::Config { until: Until { end: true, ..Until::default() }, ..consumer::Config::default() };
    let (mut consumer, mut records) = (Consumer::assign(client, selection, config, Start::Beginning), Vec::new());
    while !consumer.is_finished() {
        let polled = consumer.poll(Duration::from_millis(100), |origin, record| {
            let value = String::from_utf8_lossy(record.value.as_deref().unwrap_or_default());
            records.push(json!([origin.topic, origin.partition, record.offset.0, value.trim_end()]));
            // Breaks in the middle of responses must lose nothing.
            if records.len() % 500 == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        polled.await?;
    }
    Ok(records.into())
}
