//! The thread that posts traces to the collector.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;
use std::{io, thread};

use super::collector::{Collector, Refusal};
use super::{Exporter, Traced, otlp};
use crate::cores::Shared;

/// The size of the queue and of a batch. With [`PAUSE`], it limits a node to 2 048 traces a second.
const QUEUED_MAX: usize = 512;

/// The time for which a batch gathers.
const PAUSE: Duration = Duration::from_millis(250);

/// The number of times that a batch is posted to a collector that responds with `Retry-After`.
const ATTEMPTS_MAX: usize = 3;

/// Starts the thread if `thalweg.traces.endpoint` is set. It ends with the last [`Exporter`].
pub(crate) fn start_exporter(shared: &Arc<Shared>) -> io::Result<Option<Exporter>> {
    let Some(url) = shared.config.monitoring.traces_endpoint.clone() else { return Ok(None) };
    let (shared, (sender, queue)) = (Arc::clone(shared), sync_channel(QUEUED_MAX));
    thread::Builder::new().name("traces".to_owned()).spawn(move || run(&shared, &Collector::new(url), &queue))?;
    Ok(Some(Exporter(sender)))
}

fn run(shared: &Shared, collector: &Collector, queue: &Receiver<Traced>) {
    let mut is_failing = false;
    while let Ok(first) = queue.recv() {
        thread::sleep(PAUSE);
        let batch: Vec<Traced> = std::iter::once(first).chain(queue.try_iter()).take(QUEUED_MAX).collect();
        let refusal = post(collector, &otlp::encode(shared, &batch)).err();
        if let Some(Refusal { reason, .. }) = refusal.as_ref().filter(|_| !is_failing) {
            tracing::warn!(error = reason, "traces are dropped until thalweg.traces.endpoint accepts them");
        }
        is_failing = refusal.is_some();
        // A collector does not say which spans it rejected, so each counts as one trace.
        let traces = batch.len() as u64;
        let dropped = refusal.map_or(0, |refusal| refusal.rejected_spans.unwrap_or(traces).min(traces));
        shared.metrics.traces_dropped.add(dropped);
        shared.metrics.traces_exported.add(traces - dropped);
    }
}

/// Returns only after the pause that the collector asked for. The queue overflows meanwhile, and counts its losses.
fn post(collector: &Collector, spans: &str) -> Result<(), Refusal> {
    let mut result = Ok(());
    for _ in 0..ATTEMPTS_MAX {
        result = collector.post(spans);
        let Err(Refusal { retry_after: Some(pause), .. }) = &result else { break };
        thread::sleep(PAUSE.max(*pause));
    }
    result
}
