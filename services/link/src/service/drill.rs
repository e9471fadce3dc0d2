//! A drill: a failover of a topic that exists only for it, over a link like the real one. The result also has the
//! real link's state.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use thalweg_client::{Brokers as _, check_with_message, topic_name};
use thalweg_messages::link::{
    Drill, Follows, LinkReply, LinkRequest, LinkSpec, LinkState, LinkStatus, MirrorCut, Stage, Switch, SwitchKind,
};
use thalweg_messages::loss::{Consent, LossKind, Losses};
use thalweg_model::metadata::{Command, Link};
use thalweg_protocol::TimestampMs;
use thalweg_protocol::messages::create_topics_request::CreatableTopic;
use thalweg_protocol::messages::{CreateTopicsRequest, DeleteTopicsRequest};
use thalweg_protocol::records::BatchBuilder;
use thalweg_service::cluster::Cluster as _;
use thalweg_service::tasks::unless;

use super::kafka::Kafka;
use super::local::Local;
use crate::status::View;
use crate::{Error, Result, Site as _, operate};

const WRITE_INTERVAL: Duration = Duration::from_millis(10);
/// The records flow for this long before the failover.
const WRITE_TIME: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const TIME_MAX: Duration = Duration::from_secs(40);
const CLEAN_UP_TIME_MAX: Duration = Duration::from_secs(10);
/// The last version that names topics in a plain list.
const DELETE_VERSIONS: std::ops::RangeInclusive<i16> = 1..=5;

pub(super) async fn run(site: &Local, link: &str) -> Result<Drill> {
    site.submit(vec![Command::nothing()]).await?;
    let real = operate::find(&site.image(), link)?;
    let drill = rehearse(site, &real).await?;

    let View { image, status, .. } = View::observe(site, &real).await;
    let link_behind_ms = behind_ms(&status)?;
    if let Some((topic, _)) = image.mirrors(link).find(|(topic, _)| topic.is_in_rehearsal()) {
        let why = format!("`{}` is in a rehearsal, which `thalweg link follow` ends", topic.name);
        return Err(Error::Unavailable(format!("the recovery point of link `{link}` is unknown: {why}")));
    }
    let recovery_point_ms = drill.recovery_point_ms.max(link_behind_ms);

    let preview = Switch { is_dry: true, ..failover_of(link) };
    let LinkReply::Switch(plan) = operate::answer(site, LinkRequest::Switch(preview)).await? else {
        return Err(Error::unexpected_reply());
    };
    Ok(Drill { recovery_point_ms, link_behind_ms, losses: plan.losses, problems: status.all_problems(), ..drill })
}

fn failover_of(link: &str) -> Switch {
    Switch {
        name: link.to_owned(),
        kind: SwitchKind::Failover { max_age_ms: None, is_rehearsal: true },
        topics: None,
        is_forced: false,
        accept: Consent::default(),
        is_dry: false,
    }
}

/// The time of records that a failover of the real link would lose now. Fails if that is unknown.
fn behind_ms(status: &LinkStatus) -> Result<u64> {
    let unknown = |why: String| {
        Err(Error::Unavailable(format!("the recovery point of link `{}` is unknown: {why}", status.spec.name)))
    };
    if !status.mirrors.is_empty() && status.mirrors.iter().all(|mirror| mirror.stage == Stage::Promoted) {
        return unknown("all its topics are promoted or failed over, so it copies nothing".to_owned());
    }

    let mut behind_ms = 0;
    for mirror in status.mirrors.iter().filter(|mirror| mirror.stage != Stage::Promoted) {
        let name = &mirror.name;
        if mirror.cut.as_ref().is_some_and(MirrorCut::is_final) {
            continue;
        }
        if let Some(partition) =
            mirror.partitions.iter().find(|partition| partition.stop.is_some() || partition.end.is_none())
        {
            return unknown(format!("{name}-{} is stopped or has no leader", partition.partition));
        }

        let cut_age_ms = mirror.cut.as_ref().and_then(|cut| cut.age_ms);
        if status.has_cuts && cut_age_ms.is_none() {
            return unknown(format!("`{name}` has no cut"));
        }
        behind_ms =
            mirror.partitions.iter().map(|partition| partition.lag_ms).chain(cut_age_ms).fold(behind_ms, u64::max);
    }
    Ok(behind_ms)
}

async fn rehearse(site: &Local, real: &Link) -> Result<Drill> {
    let name = format!("__drill-{:08x}", site.unique_id().as_u64_pair().1 as u32);
    let follows = Follows { offsets: false, ..Follows::default() };
    let spec =
        LinkSpec { name: name.clone(), topics: name.clone(), prefix: String::new(), follows, ..real.spec.clone() };
    let link = Arc::new(Link { id: site.unique_id(), spec, state: LinkState::Active, ..real.clone() });
    operate::check_free(&site.image(), &name)?;
    let source = site.source(&link);
    create_topic(&source, &name).await?;
    let late = || Err(Error::Unavailable(format!("the drill did not finish in {} s", TIME_MAX.as_secs())));
    let drill = unless(site.sleep(TIME_MAX), measure(site, &source, &link)).await.unwrap_or_else(late);
    let (ours, theirs) = (clean_up(site, &name).await, delete_topic(&source, &name).await);
    let left = |error| Error::Unavailable(format!("the drill's link or topic `{name}` was not deleted: {error}"));
    drill.and_then(|drill| ours.and(theirs).map(|()| drill).map_err(left))
}

fn record(date: TimestampMs) -> Result<Bytes> {
    let mut builder = BatchBuilder::new();
    let built = builder.push(date, None, Some(b"drill"), &[]).and_then(|()| builder.build());
    built.map(Bytes::from).map_err(|error| Error::Unavailable(error.to_string()))
}

async fn measure(site: &Local, source: &Kafka, link: &Arc<Link>) -> Result<Drill> {
    let name = link.spec.name.as_str();
    while site.image().topic(name).is_none() {
        operate::put(site, source, link, false).await?;
        site.sleep(POLL_INTERVAL).await;
    }
    // The offset and the time of each acknowledgement.
    let written = RefCell::new(Vec::new());
    let write = async {
        loop {
            if let Ok(batch) = record(TimestampMs(site.date_ms()))
                && let Ok(offset) = source.append(name, 0, batch).await
            {
                written.borrow_mut().push((offset, Instant::now()));
            }
            site.sleep(WRITE_INTERVAL).await;
        }
    };
    let arrived = async || {
        let status = View::observe(site, link).await.status;
        let end = status.partitions().next().and_then(|(_, partition)| partition.end).map_or(0, |end| end.offset);
        if link.has_cuts && status.cut_age_ms.is_none() { 0 } else { end }
    };
    let flow = async {
        while arrived().await == 0 {
            site.sleep(POLL_INTERVAL).await;
        }
        site.sleep(WRITE_TIME).await;
    };
    unless(write, flow).await;
    // The source counts as lost from here on.
    let (lost_at, end) = (Instant::now(), arrived().await);
    operate::answer(site, LinkRequest::Switch(failover_of(name))).await?;
    while site.append(name, record(TimestampMs(site.date_ms()))?).await.is_err() {
        site.sleep(POLL_INTERVAL).await;
    }
    let written = written.take();
    let lost: Vec<_> = written.iter().filter(|(offset, _)| *offset >= end).collect();
    Ok(Drill {
        recovery_time_ms: lost_at.elapsed().as_millis() as u64,
        recovery_point_ms: lost.first().map_or(0, |(_, at)| lost_at.duration_since(*at).as_millis() as u64),
        written: written.len() as u64,
        lost: lost.len() as u64,
        link_behind_ms: 0,
        losses: Losses::default(),
        problems: Vec::new(),
    })
}

async fn clean_up(site: &Local, name: &str) -> Result<()> {
    let deadline = Instant::now() + CLEAN_UP_TIME_MAX;
    while site.image().links.contains_key(name) {
        let accept = Consent::default().with(LossKind::MissingOffsets);
        match operate::answer(site, LinkRequest::Delete { name: name.to_owned(), with_mirrors: true, accept }).await {
            Err(error) if Instant::now() > deadline => return Err(error),
            _ => site.sleep(POLL_INTERVAL).await,
        }
    }
    match site.image().topic(name) {
        Some(topic) => site.submit(vec![Command::DeleteTopic { id: topic.id }]).await,
        None => Ok(()),
    }
}

async fn create_topic(source: &Kafka, name: &str) -> Result<()> {
    let topic =
        CreatableTopic::default().with_name(topic_name(name)).with_num_partitions(1).with_replication_factor(-1);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(5000);
    let response = source.checked_client().await?.call_controller(&request).await?;
    let context = format!("cannot create the topic `{name}` at the source");
    Ok(response
        .topics
        .iter()
        .try_for_each(|it| check_with_message(&context, it.error_code, it.error_message.as_deref()))?)
}

async fn delete_topic(source: &Kafka, name: &str) -> Result<()> {
    let mut client = source.checked_client().await?;
    let controller = thalweg_client::To::Node(client.metadata(Some(&[])).await?.controller_id.0);
    let request = DeleteTopicsRequest::default().with_topic_names(vec![topic_name(name)]).with_timeout_ms(5000);
    let response = client.call_within(controller, &request, DELETE_VERSIONS).await?;
    Ok(response.responses.iter().try_for_each(|it| check_with_message("the source", it.error_code, None))?)
}
