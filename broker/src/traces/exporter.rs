//! The thread that posts traces to the collector.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;
use std::{io, thread};

use super::{Exporter, Traced, otlp};
use crate::cores::Shared;
use crate::http_client;

/// The size of the queue and of a batch. With [`PAUSE`], it limits a node to 2 048 traces a second.
const QUEUED_MAX: usize = 512;

/// The time for which a batch gathers.
const PAUSE: Duration = Duration::from_millis(250);

/// Starts the thread if `thalweg.traces.endpoint` is set. It ends with the last [`Exporter`].
pub(crate) fn start_exporter(shared: &Arc<Shared>) -> io::Result<Option<Exporter>> {
    let Some(url) = shared.config.monitoring.traces_endpoint.clone() else { return Ok(None) };
    let (shared, (sender, queue)) = (Arc::clone(shared), sync_channel(QUEUED_MAX));
    thread::Builder::new().name("traces".to_owned()).spawn(move || run(&shared, &url, &queue))?;
    Ok(Some(Exporter(sender)))
}

fn run(shared: &Shared, url: &str, queue: &Receiver<Traced>) {
    let agent = http_client::agent(url);
    let mut is_failing = false;
    while let Ok(first) = queue.recv() {
        thread::sleep(PAUSE);
        let batch: Vec<Traced> = std::iter::once(first).chain(queue.try_iter()).take(QUEUED_MAX).collect();
        let response = agent.post(url).content_type("application/json").send(otlp::encode(shared, &batch));
        // The connection is reused only after the body was read.
        let failure = response.and_then(|mut response| response.body_mut().read_to_vec()).err();
        if let Some(error) = failure.as_ref().filter(|_| !is_failing) {
            tracing::warn!(%error, "traces are dropped until thalweg.traces.endpoint accepts them");
        }
        is_failing = failure.is_some();
        let metrics = &shared.metrics;
        if is_failing { &metrics.traces_dropped } else { &metrics.traces_exported }.add(batch.len() as u64);
    }
}
