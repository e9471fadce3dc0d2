//! The thread that posts traces to the collector.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;
use std::{io, thread};

use thalweg_cluster::LocalNode;
use thalweg_model::counters::Counter;

use super::collector::{Collector, Refusal};
use super::{Exporter, Traced, otlp};
use crate::metrics::Metrics;

/// The size of the queue and of a batch. With [`PAUSE`], it limits a node to 2 048 traces a second.
const QUEUED_MAX: usize = 512;

/// The time for which a batch gathers.
const PAUSE: Duration = Duration::from_millis(250);

/// The number of times that a batch is posted to a collector that responds with `Retry-After`.
const ATTEMPTS_MAX: usize = 3;

/// Starts the thread if `thalweg.traces.endpoint` is set. It ends with the last [`Exporter`].
pub(crate) fn start_exporter(node: &Arc<LocalNode>, metrics: &Metrics) -> io::Result<Option<Exporter>> {
    let Some(url) = node.config.monitoring.traces_endpoint.clone() else { return Ok(None) };
    let (sender, queue) = sync_channel(QUEUED_MAX);

    let node = Arc::clone(node);
    let totals =
        Totals { exported: Arc::clone(&metrics.traces_exported), dropped: Arc::clone(&metrics.traces_dropped) };
    let export = move || run(&node, &Collector::new(url), &queue, &totals);
    thread::Builder::new().name("traces".to_owned()).spawn(export)?;

    Ok(Some(Exporter { queue: sender, dropped: Arc::clone(&metrics.traces_dropped) }))
}

struct Totals {
    exported: Arc<Counter>,
    dropped: Arc<Counter>,
}

fn run(node: &LocalNode, collector: &Collector, queue: &Receiver<Traced>, totals: &Totals) {
    let mut is_failing = false;
    while let Ok(first) = queue.recv() {
        thread::sleep(PAUSE);
        let batch: Vec<Traced> = std::iter::once(first).chain(queue.try_iter()).take(QUEUED_MAX).collect();
        let refusal = post(collector, &otlp::encode(node, &batch)).err();
        if let Some(Refusal { reason, .. }) = refusal.as_ref().filter(|_| !is_failing) {
            tracing::warn!(error = reason, "traces are dropped until thalweg.traces.endpoint accepts them");
        }
        is_failing = refusal.is_some();
        // A collector does not say which spans it rejected, so each counts as one trace.
        let traces = batch.len() as u64;
        let dropped = refusal.map_or(0, |refusal| refusal.rejected_spans.unwrap_or(traces).min(traces));
        totals.dropped.add(dropped);
        totals.exported.add(traces - dropped);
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
