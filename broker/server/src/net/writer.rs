//! Sends a connection's responses in the order of its requests.

use std::cell::Cell;
use std::collections::VecDeque;
use std::io;
use std::pin::pin;
use std::rc::Rc;
use std::time::Instant;

use futures::future::{self, Either, LocalBoxFuture};
use futures::{Stream, StreamExt as _, stream};
use thalweg_protocol::Few;
use thalweg_reactor::{spawn, yield_now};
use thalweg_transport::Transport;

use super::pipeline::WriterEnd;
use super::response::Response;
use super::slow_reader::{SlowReader, Unsent};
use crate::clients::Client;
use crate::cores::Core;
use crate::request::{Answer, RequestMemory, ResponseMemory};
use crate::timeline::{Finished, Timeline, slow_log};

/// A request in flight: its future response, and the memory it holds until the response is ready.
pub(super) struct InFlight {
    pub(super) answer: Awaited,
    pub(super) timeline: Rc<Timeline>,
}

pub(super) struct Awaited {
    /// `None` once it has ended.
    answer: Option<LocalBoxFuture<'static, Answer>>,
    memory: Rc<RequestMemory>,
    /// A Produce request's batches stay with their owners after a reset, so it must go on paying for them.
    outlasts_connection: bool,
}

impl Awaited {
    pub(super) const fn new(
        answer: LocalBoxFuture<'static, Answer>,
        memory: Rc<RequestMemory>,
        outlasts_connection: bool,
    ) -> Self {
        Self { answer: Some(answer), memory, outlasts_connection }
    }

    async fn answer(mut self) -> (Answer, ResponseMemory) {
        let answer = self.answer.as_mut().expect("only this function and the drop take it").await;
        self.answer = None;
        (answer, self.memory.release())
    }
}

impl Drop for Awaited {
    fn drop(&mut self) {
        let Some(answer) = self.answer.take().filter(|_| self.outlasts_connection) else { return };
        self.memory.pay_without_connection();
        spawn(async move {
            yield_now().await;
            answer.await;
        })
        .detach();
    }
}

/// A request that only awaits the sending of its response.
struct Answered {
    response: Response,
    sequel: Sequel,
    timeline: Rc<Timeline>,
}

/// The fate of the connection after a response.
enum Sequel {
    Continue,
    Close(String),
    CloseSilently,
}

impl InFlight {
    async fn complete(self) -> Answered {
        let Self { answer, timeline } = self;
        let (answer, memory) = answer.answer().await;
        let (pieces, sequel) = match answer {
            Answer::Send(pieces) => (pieces, Sequel::Continue),
            Answer::Nothing => (Few::new(), Sequel::Continue),
            Answer::Last(pieces, why) => (pieces, Sequel::Close(why)),
            Answer::Close(why) => (Few::new(), Sequel::Close(why)),
            Answer::NotYet => (Few::new(), Sequel::CloseSilently),
        };
        timeline.set_ready(Instant::now);
        Answered { response: Response::new(pieces, memory), sequel, timeline }
    }
}

pub(super) async fn write_answers(
    core: Core,
    client: Rc<Client>,
    transport: Transport,
    queued: WriterEnd<InFlight>,
) -> io::Result<()> {
    let mut answers = pin!(stream::unfold((), |()| async { Some((queued.next().await?.complete().await, ())) }).fuse());
    let mut ready = VecDeque::new();
    loop {
        let next = if ready.is_empty() { answers.next().await } else { ready.pop_front() };
        let Some(Answered { mut response, sequel, timeline }) = next else { return Ok(()) };
        if matches!(sequel, Sequel::CloseSilently) {
            client.abort.abort();
            return Ok(());
        }

        if response.has_reservation() {
            client.response_limit.grow();
        }
        if !transport.offer(&mut response.outgoing).await? || response.has_later_parts() {
            // Boxed, so that only slow connections have memory for this future.
            match Box::pin(send_rest(&core, &client, &transport, &mut response, &mut answers, &mut ready)).await {
                Ok(()) => {}
                Err(Unsent::Io(error)) => return Err(error),
                Err(why) => {
                    core.shared.metrics.slow_connections_closed.add(1);
                    close(&client, &why.to_string());
                    return Ok(());
                }
            }
        }

        if let Some(request) = timeline.finish(&client, response.size_bytes, client.touch()) {
            report(&core, &request);
        }
        if let Sequel::Close(why) = sequel {
            close(&client, &why);
            return Ok(());
        }
        client.requests_in_flight.set(client.requests_in_flight.get() - 1);
        queued.note_answered();
    }
}

/// Meanwhile completes the later requests into `ready`, so that they release their memory.
async fn send_rest(
    core: &Core,
    client: &Client,
    transport: &Transport,
    response: &mut Response,
    answers: &mut (impl Stream<Item = Answered> + Unpin),
    ready: &mut VecDeque<Answered>,
) -> Result<(), Unsent> {
    let queued_bytes = Cell::new(ready.iter().map(|answered| answered.response.kept_bytes).sum());
    let mut sending = pin!(SlowReader::new(core, client, response, &queued_bytes).serve(transport));
    loop {
        match future::select(sending.as_mut(), answers.next()).await {
            Either::Left((sent, _)) => return sent,
            Either::Right((None, sending)) => return sending.await,
            Either::Right((Some(mut answered), _)) => {
                answered.response.give_back();
                answered.response.large = None;
                queued_bytes.set(queued_bytes.get() + answered.response.kept_bytes);
                ready.push_back(answered);
            }
        }
    }
}

fn close(client: &Client, why: &str) {
    tracing::warn!(client = %client.address, "closing the connection: {why}");
    client.abort.abort();
}

/// Passes a finished request to the metrics, the slow-request log and traces.
fn report(core: &Core, request: &Finished<'_>) {
    let Finished { head, stages, request_bytes, response_bytes, .. } = request;
    let config = core.view.config.borrow();
    let is_slow = stages.duration >= config.monitoring.slow_request;

    core.recorder.requests.borrow_mut().of(head.api).record(stages, *request_bytes, *response_bytes, is_slow);
    if is_slow {
        slow_log::write(&core.image(), request);
    }
    if let Some(tracer) = &core.tracer {
        tracer.offer(&core.view.image(), request, config.monitoring.traces_sample_ratio);
    }
}
