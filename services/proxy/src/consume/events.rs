//! `GET /topics/TOPIC/events`: a topic as server-sent events. An event's id has all that is needed to resume.

use std::fmt::{self, Display};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use thalweg_client::fetch::Position;
use thalweg_client::metadata::known;
use thalweg_client::offsets::Moment;
use thalweg_model::metadata::Topic;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_service::tasks::{spawn_local, unless};
use tokio::time::timeout;

use super::instances::choose;
use super::reader::{Reader, Room};
use super::routing::{self, Start};
use super::{Place, Positions, render};
use crate::error::{Code, Error, Result, retrying};
use crate::formats::{Format, json, parse_time};
use crate::http::{Call, Outlet, Reply};
use crate::limits::{PAGE_BYTES_MAX, PAGE_RECORDS_MAX, RETRYING_TIME_MAX, STREAM_PARTITIONS_MAX};

/// It keeps load balancers from closing a quiet stream. The login is checked as often.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
const POSITION_TEXT_BYTES_MAX: usize = 31;

/// `TOPIC:OFFSET.EPOCH,…`: the start of the topic's id, and each partition's position. An unknown epoch is left out.
struct EventId {
    topic: u32,
    positions: Vec<Position>,
}

struct Stream {
    call: Rc<Call>,
    format: Format,
    reader: Reader,
    id: EventId,
}

impl EventId {
    fn parse(text: &str) -> Option<Self> {
        let (topic, positions) = text.split_once(':')?;
        let positions = positions.split(',').map(parse_position).collect::<Option<_>>()?;
        Some(Self { topic: u32::from_str_radix(topic, 16).ok()?, positions })
    }
}

fn parse_position(text: &str) -> Option<Position> {
    let (offset, epoch) = match text.split_once('.') {
        Some((offset, epoch)) => (offset, Some(known(epoch.parse::<i32>().ok()?)?)),
        None => (text, None),
    };
    Some(Position { offset: known(offset.parse::<i64>().ok()?)?, epoch })
}

impl Display for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.topic)?;
        for (index, Position { offset, epoch }) in self.positions.iter().enumerate() {
            write!(f, "{}{offset}", if index == 0 { ':' } else { ',' })?;
            epoch.map_or(Ok(()), |epoch| write!(f, ".{epoch}"))?;
        }
        Ok(())
    }
}

pub(crate) async fn get(call: &Rc<Call>) -> Result<Reply> {
    call.require(Operation::Read, ResourceType::Topic, call.named("topic"))?;
    let place = call.proxy.consumers.take(1)?;
    let mut stream = Stream::open(call).await?;
    let (reply, outlet) = Reply::in_parts(call.wire(), 1);
    spawn_local(async move {
        if let Some(Err(error)) = unless(outlet.closed(), stream.run(&outlet)).await {
            let mut event = b"event: error\ndata: ".to_vec();
            json::write(&mut event, &error);
            event.extend_from_slice(b"\n\n");
            outlet.end_with(event).await;
        }
        drop(place);
    });
    Ok(reply.media_type("text/event-stream"))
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
        let topic = short_id(&*topic_of(call)?);
        let isolation = call.query::<String>("isolation")?;
        let read_committed =
            choose("isolation", isolation.as_deref(), &[("read_committed", true), ("read_uncommitted", false)])?;
        let from = match call.query::<String>("from")?.as_deref() {
            None | Some("latest") => Moment::Latest { read_committed },
            Some("earliest") => Moment::Earliest,
            Some(time) => Moment::Time {
                unix_ms: parse_time(time).map_err(|error| error.within("from is earliest, latest or a time"))?,
                read_committed,
            },
        };
        let last = call
            .header("last-event-id")
            .map(str::to_owned)
            .or(call.query("last_event_id")?)
            .filter(|id| !id.is_empty());
        let last = last
            .map(|id| {
                EventId::parse(&id).ok_or_else(|| Code::BadRequest.because("Last-Event-ID is not an event's id."))
            })
            .transpose()?;

        let is_resumed = last.is_some();
        let mut stream = Self {
            call: Rc::clone(call),
            format: call.query("format")?.unwrap_or(Format::Json),
            reader: Reader::new(&call.proxy, &call.caller, Start::At(Moment::Earliest), read_committed),
            // All records of a topic that was created again are unread.
            id: last.filter(|last| last.topic == topic).unwrap_or(EventId { topic, positions: Vec::new() }),
        };
        stream.follow_topic()?;
        if !is_resumed {
            stream.begin_at(from).await?;
        }
        Ok(stream)
    }

    async fn begin_at(&mut self, moment: Moment) -> Result<()> {
        let places: Vec<_> = self.reader.places().cloned().collect();
        places.iter().for_each(|place| self.reader.seek(place, Start::At(moment)));
        let look_up = async || {
            self.reader.route().await?;
            let found = self.reader.positions();
            if found.len() == places.len() {
                return Ok(found);
            }
            let unknown = || Code::Unavailable.because("No leader has reported a partition's offset. Try again.");
            Err(self.reader.hindrance().unwrap_or_else(unknown))
        };
        let offsets = retrying(look_up).await?.into_values();
        self.id.positions = offsets.map(|offset| Position { offset, epoch: None }).collect();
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
        if self.reader.places().count() == topic.partitions.len() {
            return Ok(());
        }
        self.id.positions.resize(topic.partitions.len(), Position { offset: 0, epoch: None });
        let places: Vec<_> = (0..).take(topic.partitions.len()).map(|index| Place::new(&topic.name, index)).collect();
        self.reader.assign(places.clone(), &Positions::new())?;
        places.iter().zip(&self.id.positions).for_each(|(place, position)| self.reader.resume(place, *position));
        Ok(())
    }

    async fn run(&mut self, outlet: &Outlet) -> Result<()> {
        // Without data it is no event, but a client that loses the stream resumes there.
        outlet.send(format!("retry: 1000\nid: {}\n\n", self.id)).await?;
        let bell = self.reader.bell();
        let mut checked = Instant::now();
        loop {
            if checked.elapsed() > KEEPALIVE_INTERVAL {
                checked = Instant::now();
                self.call.check_login().await?;
                outlet.send(":\n\n").await?;
            }
            self.follow_topic()?;
            self.reader.route().await?;

            let rung = bell.notified();
            let events = self.next_events().await?;
            if events.is_empty() {
                let _ = timeout(routing::PAUSE, rung).await;
            } else {
                outlet.send(events).await?;
            }
        }
    }

    async fn next_events(&mut self) -> Result<Vec<u8>> {
        let records = PAGE_RECORDS_MAX.min(PAGE_BYTES_MAX / (POSITION_TEXT_BYTES_MAX * self.id.positions.len()));
        let page = self.reader.peek(Room { bytes: PAGE_BYTES_MAX / 4, records })?;
        let outage = self.reader.lasting_hindrance().or_else(|| self.reader.starvation(RETRYING_TIME_MAX));
        if let Some(error) = outage.filter(|_| page.is_empty()) {
            return Err(error);
        }

        let lines = render::lines(&self.call, self.format, &page).await?;
        self.call.proxy.figures.delivered_records.add(lines.len() as u64);
        let mut events = Vec::new();
        for (found, line) in page.iter().zip(lines) {
            self.reader.advance(&found.place, found.next);
            if let Some(position) = self.id.positions.get_mut(found.place.partition.unsigned_abs() as usize) {
                *position = found.next;
            }
            events.extend_from_slice(format!("id: {}\ndata: ", self.id).as_bytes());
            events.extend_from_slice(&line);
            events.extend_from_slice(b"\n\n");
        }
        Ok(events)
    }
}
