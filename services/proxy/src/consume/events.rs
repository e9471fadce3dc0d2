//! `GET /topics/TOPIC/events`: a topic as server-sent events. An event's id has all that is needed to resume.

use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hyper::header::ACCEPT;
use hyper::http::request::Parts;
use serde_json::json;
use thalweg_client::consumer::Start;
use thalweg_client::fetch::Position;
use thalweg_model::metadata::{ClusterLevel, Topic};
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_service::http::media_types;
use thalweg_service::tasks::{spawn_local, unless};
use tokio::time::timeout;

use super::event_id::{EventId, Form};
use super::event_writer::EventWriter;
use super::instances::choose;
use super::reader::{Gap, Reader};
use super::unpack::PageLimits;
use super::{ConsumedPartition, Positions, render, routing};
use crate::error::{Code, Error, Result, retrying};
use crate::formats::{Format, json, parse_time};
use crate::http::{Call, Outlet, Reply, Reservation};
use crate::limits::{
    PAGE_BYTES_MAX, PAGE_RECORDS_MAX, RETRY_PAUSE, RETRYING_TIME_MAX, STREAM_PARTITIONS_MAX, UNKNOWN_TOPIC_PATIENCE,
};
use crate::routes::{self, Kind};

const MEDIA_TYPE: &str = "text/event-stream";
const LAST_ID_HEADER: &str = "last-event-id";
/// It keeps load balancers from closing a quiet stream. The login is checked as often, and before each page.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
const POSITION_TEXT_BYTES_MAX: usize = 31;
/// Up to this many partitions, an id is short in the form that a person can read.
const PLAIN_PARTITIONS_MAX: usize = 4;
/// With fewer partitions, gzip would save little.
const GZIP_PARTITIONS_MIN: usize = 32;

/// A client that reconnects by itself, but gives up for good at any status other than 200 (HTML standard, 9.2).
pub(crate) struct EventSource {
    /// Empty at its first attempt.
    last_id: String,
}

struct Stream {
    call: Rc<Call>,
    format: Format,
    reader: Reader,
    id: EventId,
}

/// The way of a stream's events to their client.
struct Sender {
    outlet: Outlet,
    /// It has written exactly the parts that were sent.
    writer: EventWriter,
}

impl EventSource {
    pub(crate) fn of(head: &Parts) -> Option<Self> {
        let last_id = head.headers.get(LAST_ID_HEADER);
        let wants_events = media_types(&head.headers, ACCEPT).any(|name| name.eq_ignore_ascii_case(MEDIA_TYPE));
        if !wants_events && last_id.is_none() {
            return None;
        }
        let (route, _) = routes::find(head.method.as_str(), head.uri.path()).ok()?;
        let last_id = last_id.and_then(|id| id.to_str().ok()).unwrap_or_default();
        (route.kind == Kind::Events).then(|| Self { last_id: last_id.to_owned() })
    }

    /// A stream that ends with a failure that can pass. `None` for a final one.
    pub(crate) fn deferral(self, error: &Error) -> Option<Reply> {
        if !matches!(error.code.status(), 429 | 500..) {
            return None;
        }
        let mut writer = EventWriter::new(self.last_id, false);
        writer.opening();
        Some(Reply::bytes(writer.fail(&json::bytes(error))).media_type(MEDIA_TYPE))
    }
}

pub(crate) async fn get(call: &Rc<Call>) -> Result<Reply> {
    call.require(Operation::Read, ResourceType::Topic, call.named("topic"))?;
    let topic_partition = call.proxy.consumers.take(1)?;
    let mut stream = Stream::open(call).await?;

    let uses_gzip = stream.id.positions.len() >= GZIP_PARTITIONS_MIN && accepts_gzip(call);
    let (reply, outlet) = Reply::in_parts(call.wire(), 1);
    let mut sender = Sender { outlet, writer: EventWriter::new(stream.id.text(stream.id_form()), uses_gzip) };
    let reply = Reply { is_gzipped: uses_gzip, ..reply.media_type(MEDIA_TYPE) };
    spawn_local(async move {
        let outlet = sender.outlet.clone();
        if let Some(Err(error)) = unless(outlet.closed(), stream.run(&mut sender)).await {
            outlet.end_with(sender.writer.fail(&json::bytes(&error))).await;
        }
        drop(topic_partition);
    });
    Ok(reply)
}

/// A weight could be 0, so gzip counts only without one.
fn accepts_gzip(call: &Call) -> bool {
    let mut encodings = call.header("accept-encoding").unwrap_or_default().split(',');
    encodings.any(|encoding| encoding.trim().eq_ignore_ascii_case("gzip"))
}

impl Sender {
    async fn send(&mut self, write: impl FnOnce(&mut EventWriter)) -> Result<()> {
        self.send_paid(None, write).await
    }

    async fn send_paid(&mut self, room: Option<Reservation>, write: impl FnOnce(&mut EventWriter)) -> Result<()> {
        let mut writer = self.writer.clone();
        write(&mut writer);
        let part = writer.take();
        if part.len() > PAGE_BYTES_MAX {
            // It may hold the whole budget. The next part would then be refused, or evict its own connection.
            self.outlet.send_and_wait(part, room).await?;
        } else {
            self.outlet.send(part, room).await?;
        }
        self.writer = writer;
        Ok(())
    }
}

/// A client may come from the node that has just created the topic.
async fn await_topic(call: &Call) -> Result<Arc<Topic>> {
    let began = Instant::now();
    while topic_of(call).is_err() && began.elapsed() < UNKNOWN_TOPIC_PATIENCE {
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    topic_of(call)
}

fn topic_of(call: &Call) -> Result<Arc<Topic>> {
    let name = call.named("topic");
    call.proxy.broker.host().image().topic(name).cloned().ok_or_else(|| Error::no_topic(name))
}

const fn short_id(topic: &Topic) -> u32 {
    let [a, b, c, d, ..] = *topic.id.as_bytes();
    u32::from_be_bytes([a, b, c, d])
}

impl Stream {
    /// The start is fixed before the response, so a record that is written after it is delivered.
    async fn open(call: &Rc<Call>) -> Result<Self> {
        let topic = short_id(&*await_topic(call).await?);
        let isolation = call.query::<String>("isolation")?;
        let read_committed =
            choose("isolation", isolation.as_deref(), &[("read_committed", true), ("read_uncommitted", false)])?;
        let from = match call.query::<String>("from")?.as_deref() {
            None | Some("latest") => Start::End,
            Some("earliest") => Start::Beginning,
            Some(time) => {
                Start::Time(parse_time(time).map_err(|error| error.within("from is earliest, latest or a time"))?)
            }
        };
        let last =
            call.header(LAST_ID_HEADER).map(str::to_owned).or(call.query("last_event_id")?).filter(|id| !id.is_empty());
        let last = last
            .map(|id| {
                EventId::parse(&id).ok_or_else(|| Code::BadRequest.because("Last-Event-ID is not an event's id."))
            })
            .transpose()?;

        let is_resumed = last.is_some();
        let mut stream = Self {
            call: Rc::clone(call),
            format: call.query("format")?.unwrap_or(Format::Json),
            reader: Reader::new(&call.proxy, &call.caller, Some(Start::Beginning), read_committed),
            // All records of a topic that was created again are unread.
            id: last.filter(|last| last.topic == topic).unwrap_or(EventId { topic, positions: Vec::new() }),
        };
        stream.follow_topic()?;
        if !is_resumed {
            stream.begin_at(from).await?;
        }
        Ok(stream)
    }

    async fn begin_at(&mut self, start: Start) -> Result<()> {
        let topic_partitions: Vec<_> = self.reader.topic_partitions().cloned().collect();
        topic_partitions.iter().for_each(|topic_partition| self.reader.seek(topic_partition, start));
        let look_up = async || {
            self.reader.route().await?;
            let found = self.reader.positions();
            if found.len() == topic_partitions.len() {
                return Ok(found);
            }
            let unknown = || Code::Unavailable.because("No leader has reported a partition's offset. Try again.");
            Err(self.reader.hindrance().unwrap_or_else(unknown))
        };
        self.id.positions = retrying(look_up).await?.into_values().collect();
        Ok(())
    }

    /// Further partitions are read from their start.
    fn follow_topic(&mut self) -> Result<()> {
        let topic = topic_of(&self.call)?;
        if short_id(&topic) != self.id.topic {
            return Err(Code::NoTopicOrInstance.because("The topic was deleted, and created again."));
        }
        if topic.partitions.len() > STREAM_PARTITIONS_MAX {
            return Err(Code::Unprocessable.because(format_args!(
                "A topic with more than {STREAM_PARTITIONS_MAX} partitions needs consumer instances."
            )));
        }
        if self.reader.topic_partitions().count() == topic.partitions.len() {
            return Ok(());
        }
        // The id may come from a node that knows more partitions already.
        let count = self.id.positions.len().max(topic.partitions.len());
        self.id.positions.resize(count, Position { offset: 0, epoch: None });
        let topic_partitions: Vec<_> =
            (0..).take(topic.partitions.len()).map(|index| ConsumedPartition::new(&topic.name, index)).collect();
        self.reader.assign(topic_partitions.clone(), &Positions::new())?;
        self.reader.adopt(&topic);
        topic_partitions
            .iter()
            .zip(&self.id.positions)
            .for_each(|(topic_partition, position)| self.reader.resume(topic_partition, *position));
        Ok(())
    }

    /// Below the level, a client could bring its id to a node that knows only the plain form.
    fn id_form(&self) -> Form {
        let is_known_everywhere = self.call.proxy.broker.host().image().level >= ClusterLevel::SAFEGUARDS;
        if self.id.positions.len() > PLAIN_PARTITIONS_MAX && is_known_everywhere { Form::Packed } else { Form::Plain }
    }

    async fn run(&mut self, sender: &mut Sender) -> Result<()> {
        sender.send(EventWriter::opening).await?;
        let bell = self.reader.bell();
        let mut checked = Instant::now();
        loop {
            if checked.elapsed() > KEEPALIVE_INTERVAL {
                checked = Instant::now();
                self.call.check_login().await?;
                sender.send(EventWriter::keepalive).await?;
            }
            self.follow_topic()?;
            self.reader.route().await?;
            for gap in self.reader.take_gaps() {
                self.send_gap(sender, gap).await?;
            }

            let rung = bell.notified();
            if self.send_records(sender).await? == 0 {
                let _ = timeout(routing::PAUSE, rung).await;
            }
        }
    }

    async fn send_gap(&mut self, sender: &mut Sender, Gap { topic_partition, offsets }: Gap) -> Result<()> {
        let data = json::bytes(&json!({
            "topic": &*topic_partition.topic,
            "partition": topic_partition.partition,
            "first_offset": offsets.start,
            "last_offset": offsets.end - 1,
        }));
        self.move_id(&topic_partition, Position { offset: offsets.end, epoch: None });
        let id = self.id.text(self.id_form());
        sender.send(|writer| writer.event(Some("gap"), id, &data)).await
    }

    /// Returns their number.
    async fn send_records(&mut self, sender: &mut Sender) -> Result<usize> {
        let records = PAGE_RECORDS_MAX.min(PAGE_BYTES_MAX / (POSITION_TEXT_BYTES_MAX * self.id.positions.len()));
        let page = self.reader.peek(PageLimits { bytes: PAGE_BYTES_MAX / 4, records }).await?;
        if page.is_empty() {
            let outage = self.reader.lasting_hindrance().or_else(|| self.reader.starvation(RETRYING_TIME_MAX));
            return outage.map_or(Ok(0), Err);
        }

        let room = render::reserve(&self.call, &page).await?;
        let lines = render::lines(&self.call, self.format, &page).await?;
        self.call.check_login().await?;

        let count = lines.len();
        let form = self.id_form();
        let write = |writer: &mut EventWriter| {
            for (found, line) in page.into_iter().zip(lines) {
                self.reader.advance(&found.topic_partition, found.next);
                self.move_id(&found.topic_partition, found.next);
                writer.event(None, self.id.text(form), &line);
            }
        };
        sender.send_paid(Some(room), write).await?;
        self.call.proxy.figures.delivered_records.add(count as u64);
        Ok(count)
    }

    fn move_id(&mut self, topic_partition: &ConsumedPartition, next: Position) {
        if let Some(position) = self.id.positions.get_mut(topic_partition.partition.unsigned_abs() as usize) {
            *position = next;
        }
    }
}
