//! `GET …/records` of an instance.

use std::pin::pin;
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use hyper::header::ACCEPT;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_service::http::media_types;
use tokio::time::timeout;

use super::instance::{Instance, Standing, State};
use super::membership::Wanted;
use super::reader::Found;
use super::unpack::PageLimits;
use super::{instances, render, routing};
use crate::error::{Code, Error, Result};
use crate::formats::Format;
use crate::http::{Call, Reply};
use crate::limits::{PAGE_BYTES_MAX, PAGE_RECORDS_MAX, POLL_TIME_MAX};

/// A poll outlasts its timeout by up to this for the first join, and for records that are stored already.
const OVERTIME_MAX: Duration = Duration::from_secs(15);

pub(crate) async fn get(call: &Call) -> Result<Reply> {
    let instance = instances::of(call)?;
    let format = instance.settings.format;
    require_acceptable(call, format)?;
    // Confluent's clients send -1 for the default.
    let natural = |name| call.query::<i64>(name).map(|number| usize::try_from(number?).ok());
    let time = natural("timeout")?
        .map_or(instance.settings.poll_time, |ms| Duration::from_millis(ms as u64))
        .min(POLL_TIME_MAX);
    let bytes = natural("max_bytes")?.filter(|bytes| *bytes > 0).unwrap_or(usize::MAX).min(PAGE_BYTES_MAX);

    let began = Instant::now();
    let mut state = instance.lock().await?;
    state.begin_poll(call.query("after")?)?;
    // Another poll may take a page meanwhile. An empty response must not name that one.
    let received = state.pages.received();
    let number = instance.polls.get() + 1;
    instance.polls.set(number);
    if let Err(error) = instance.commit_before_poll(&mut state).await {
        require_passing(&error, &state)?;
    }

    let mut delay = None;
    while instance.polls.get() == number {
        instance.used.set(Instant::now());
        let mut page = look(&mut state, PageLimits { bytes, records: PAGE_RECORDS_MAX }).await?;
        let has_records = !page.is_empty();
        delay = {
            let mut settling = pin!(unsettled_start(&instance, &mut state, has_records));
            if let Some(settled) = settling.as_mut().now_or_never() {
                settled?
            } else {
                // The page is not paid for yet, so it waits for no commit.
                page.clear();
                settling.await?
            }
        };
        if delay.is_none() && has_records {
            if page.is_empty() {
                continue;
            }
            return deliver(call, &mut state, format, page).await;
        }
        drop(page);

        let is_due = matches!(state.standing, Standing::Joining) || state.reader.is_catching_up() || delay.is_some();
        let Some(rest) = if is_due { time.max(OVERTIME_MAX) } else { time }.checked_sub(began.elapsed()) else { break };
        let rung = instance.bell.notified();
        drop(state);
        let _ = timeout(rest.min(routing::PAUSE), rung).await;
        state = instance.lock().await?;
    }

    // An empty page would look like the end of the topic.
    require_subscribed_topics(call, &state)?;
    let reader = &state.reader;
    let backlog = || reader.shortage().or_else(|| reader.starvation(Duration::ZERO));
    match delay.or_else(|| reader.lasting_hindrance()).or_else(backlog) {
        Some(error) => Err(error),
        None => Ok(Reply { page: Some(received), ..Reply::bytes("[]").media_type(format.media_type()) }),
    }
}

/// A member gets no partition of a topic that its user may no longer see.
fn require_subscribed_topics(call: &Call, state: &State) -> Result<()> {
    let Some(membership) = &state.membership else { return Ok(()) };
    match &membership.subscription.borrow().wanted {
        Wanted::Topics(names) => names.iter().try_for_each(|name| {
            call.require(Operation::Read, ResourceType::Topic, name)?;
            call.require(Operation::Describe, ResourceType::Topic, name)
        }),
        Wanted::Pattern(_) => Ok(()),
    }
}

/// The reason why the poll may not succeed yet: a start at a partition's end is not committed, or not known.
async fn unsettled_start(instance: &Instance, state: &mut State, has_records: bool) -> Result<Option<Error>> {
    if let Err(error) = instance.commit_starts(state).await {
        require_passing(&error, state)?;
        return Ok(Some(Code::Unavailable.because(format_args!("The automatic commit has failed: {}", error.message))));
    }

    if matches!(state.standing, Standing::Joining) && state.reader.resets_to_end() {
        return Ok(Some(Code::Unavailable.because("The instance has not joined its group yet. Try again.")));
    }

    // A partition that stays offline must not hold up the others for ever.
    if state.reader.lasting_hindrance().is_some() {
        return Ok(None);
    }
    // A partition without a leader holds up no records, since it will start where its outage began.
    Ok(state.reader.require_known_ends(|_, cursor| !has_records || cursor.awaits_end()).err())
}

/// Fails if an automatic commit is refused for good.
fn require_passing(error: &Error, state: &State) -> Result<()> {
    // A member's commit fails only until it has joined again.
    if error.is_passing() || state.membership.is_some() {
        return Ok(());
    }
    let advice = "The automatic commit is refused, as in a group with members. Set auto.commit.enable to false";
    Err(error.clone().within(advice))
}

fn require_acceptable(call: &Call, format: Format) -> Result<()> {
    let named: Vec<_> = media_types(&call.head.headers, ACCEPT).filter_map(Format::of_media_type).collect();
    if !named.is_empty() && !named.contains(&format) {
        return Err(Code::WrongFormat.because(format_args!("This instance delivers {}.", format.media_type())));
    }
    Ok(())
}

async fn look(state: &mut State, limits: PageLimits) -> Result<Vec<Found>> {
    if matches!(state.standing, Standing::Joining | Standing::Rebalancing) {
        return Ok(Vec::new());
    }
    state.participant()?;
    if state.membership.is_none() && state.reader.topic_partitions().next().is_none() {
        return Err(Code::WrongState.because("The instance has no subscription and no assignments."));
    }
    state.route().await?;
    state.reader.peek(limits).await
}

/// The whole body is paid for before a position moves, so a refusal loses no record.
async fn deliver(call: &Call, state: &mut State, format: Format, mut page: Vec<Found>) -> Result<Reply> {
    let mut room = render::reserve(call, &page).await?;
    let lines = render::lines(call, format, &page).await?;
    page.truncate(lines.len());
    let body = array_of(lines);
    room.grow_to(body.len()).await?;

    // A relayed poll has no credentials. The relaying node checks them.
    if call.wire.is_some() {
        call.check_login().await?;
    }

    call.proxy.figures.delivered_records.add(page.len() as u64);
    let body = state.page_body(body);
    let offered = state.offer(page);
    let mut reply = Reply { page: Some(offered.id.0), ..Reply::bytes(body).media_type(format.media_type()) };
    match call.wire {
        Some(_) => assert!(state.accept(offered.id), "nothing has come between"),
        // The relaying node accepts it, unless it has no room, or it or its client has gone.
        None => reply.offer = Some(offered),
    }
    Ok(reply.paid_from(room))
}

fn array_of(lines: Vec<Vec<u8>>) -> Vec<u8> {
    let text_bytes: usize = lines.iter().map(Vec::len).sum();
    let mut array = Vec::with_capacity(text_bytes + lines.len() + "[]".len());
    array.push(b'[');
    for (index, line) in lines.into_iter().enumerate() {
        if index > 0 {
            array.push(b',');
        }
        array.extend_from_slice(&line);
    }
    array.push(b']');
    array
}
