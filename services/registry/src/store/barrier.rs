//! Waits until this node has every record that was acknowledged before some moment, on any node.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures::future::join_all;
use thalweg_client::offsets::Moment;
use thalweg_client::{Brokers as _, To, metadata};
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use super::{Store, TOPIC};
use crate::error::{Code, Result};
use crate::limits::{CALL_TIMEOUT, RETRY_BACKOFF};

#[derive(Default)]
pub(super) struct Barrier {
    /// Held during a round, which serves all who came before it began.
    round: tokio::sync::Mutex<()>,
    findings: Mutex<Findings>,
}

#[derive(Default)]
struct Findings {
    /// The beginning of the last round that succeeded.
    current_at: Option<Instant>,
    obstacle: String,
}

impl Barrier {
    fn findings(&self) -> MutexGuard<'_, Findings> {
        self.findings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn covers(&self, moment: Instant) -> bool {
        self.findings().current_at.is_some_and(|current_at| current_at >= moment)
    }
}

impl Store {
    pub(crate) async fn catch_up(&self, moment: Instant, limit: Duration) -> Result<()> {
        if self.barrier.covers(moment) || timeout(limit, self.run_rounds(moment)).await.is_ok() {
            return Ok(());
        }
        let obstacle = &self.barrier.findings().obstacle;
        Err(Code::Store.because(format_args!(
            "This node cannot reach the end of {TOPIC}: {obstacle}. Try again, or another node."
        )))
    }

    async fn run_rounds(&self, moment: Instant) {
        let _round = self.barrier.round.lock().await;
        while !self.barrier.covers(moment) {
            let began = Instant::now();
            "its leader does not respond".clone_into(&mut self.barrier.findings().obstacle);
            match self.round().await {
                Ok(()) => self.barrier.findings().current_at = Some(began),
                Err(obstacle) => {
                    self.barrier.findings().obstacle = obstacle;
                    sleep(RETRY_BACKOFF).await;
                }
            }
        }
    }

    async fn round(&self) -> Result<(), String> {
        self.wake();
        if !self.broker.host().is_ready() {
            return Err("the node is starting or stopping".to_owned());
        }
        let (id, end) = match self.topic() {
            Some(topic) => (topic.id, self.end().await.map_err(|error| error.to_string())?),
            None if self.exists_elsewhere().await => return Err("this node's metadata lacks the topic".to_owned()),
            None => (Uuid::nil(), 0),
        };
        "the node is still reading it".clone_into(&mut self.barrier.findings().obstacle);
        let read = self.await_snapshot(|it| {
            it.is_loaded && (it.topic == id && it.end >= end || id.is_nil() && !it.topic.is_nil())
        });
        timeout(CALL_TIMEOUT, read).await.map(drop).map_err(|_| "the node is still reading it".to_owned())
    }

    /// The high watermark, from the leader.
    async fn end(&self) -> thalweg_client::Result<i64> {
        let mut client = self.client.clone();
        let topic = client.topic(TOPIC).await?;
        client.offsets(&topic, Moment::Latest { read_committed: false }).await?.get(0)
    }

    /// The node that has just created the topic knows of it before others do.
    async fn exists_elsewhere(&self) -> bool {
        let nodes = self.client.clone().running_nodes().await.unwrap_or_default();
        let knows = |node| async move {
            let response = self.client.clone().call(To::Node(node), &metadata::request(Some(&[TOPIC]))).await;
            response.is_ok_and(|response| metadata::Topic::from_response(TOPIC, &response).is_ok())
        };
        join_all(nodes.into_iter().filter(|node| *node != self.broker.node()).map(knows)).await.contains(&true)
    }
}
