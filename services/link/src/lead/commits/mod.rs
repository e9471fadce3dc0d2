//! Carries each transactional producer's last commit, so that it can repeat it in this cluster (ADR 0083).
//!
//! | module | job |
//! |---|---|
//! | `waiting` | decides when a commit's records are here for good. Sans-IO. |
//! | `source_log` | reads the commits of a source whose offers have none |
//!
//! **Invariant:** the commits of an offer are stored before its cut, so a failover finds them without the source.

mod source_log;
mod waiting;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use thalweg_client::metadata::Topic;
use thalweg_messages::link::{CommitCursor, CommitQuery, CommitReport, Offer, OfferRequest, Problem, Since, Stage};
use thalweg_model::metadata::{ClusterLevel, LinkChange, is_mirrorable};
use thalweg_model::selection::Selection;
use thalweg_service::cut::{Covers, store_commits, withdraw_commits};
use thalweg_service::tasks::unless;
use tokio::sync::Mutex;

use self::source_log::SourceLog;
pub(crate) use self::waiting::Waiting;
use self::waiting::{SourceTopics, TopicEnds};
use super::{Lead, cuts};
use crate::limits::{OFFSETS_INTERVAL, SWITCH_PATIENCE};
use crate::status::View;
use crate::{Error, Record, Result, Site, SourceCluster, remote};

/// The source may be switched off after a promotion, so the link does not ask it for ever.
const LAST_LOOK_TIME_MAX: Duration = Duration::from_secs(900);
const HIDDEN_LOG: &str = "the link's user may not read the source's topic `__transaction_state`, \
                          so Flink's exactly-once jobs cannot start here from their savepoints";

pub(super) struct Commits<C: SourceCluster> {
    /// `None` until it is loaded. The source is never asked while it is locked.
    waiting: Mutex<Option<Waiting>>,
    /// Locked while commits go to the coordinators, so that they arrive in order. Cuts do not wait for that.
    storing: Mutex<()>,
    source_log: Mutex<SourceLog<C>>,
    /// Whether the source's offers have commits. Unknown before the first one.
    are_offered: Cell<Option<bool>>,
    /// A rewind has withdrawn commits that `source_log` has given. Only a reading that begins later clears it.
    is_rewound: Cell<bool>,
    /// The last reading of `source_log` has not stored all its commits.
    must_repeat: Cell<bool>,
    /// A promotion may have gone ahead without its last commits. The rounds look for them until then.
    last_look_until: Cell<Option<Instant>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ScanKind {
    Routine,
    /// For the sealed mirrors of a promotion.
    Last,
}

impl<C: SourceCluster> Commits<C> {
    pub(super) fn new(has_cuts: bool) -> Self {
        Self {
            waiting: Mutex::default(),
            storing: Mutex::default(),
            source_log: Mutex::new(SourceLog::new()),
            are_offered: Cell::new(if has_cuts { None } else { Some(false) }),
            is_rewound: Cell::default(),
            must_repeat: Cell::default(),
            last_look_until: Cell::default(),
        }
    }
}

pub(super) async fn run<S: Site>(lead: &Lead<S>) {
    loop {
        let began = lead.site.now();
        if is_supported(lead) {
            let outcome = round(lead).await;
            lead.note(Problem::Commits, outcome);
        }
        lead.rest(began, OFFSETS_INTERVAL).await;
    }
}

fn is_supported<S: Site>(lead: &Lead<S>) -> bool {
    lead.site.image().level >= ClusterLevel::SAFEGUARDS
}

async fn round<S: Site>(lead: &Lead<S>) -> Result<()> {
    let mut read = Ok(());
    if lead.commits.last_look_until.get().is_some_and(|until| lead.site.now() < until) {
        read = read_last(lead).await;
        if read.is_ok() {
            lead.commits.last_look_until.set(None);
        }
    } else if lead.commits.are_offered.get() == Some(false) && lead.has_mirror(Stage::is_copying) {
        read = read_source_log(lead, ScanKind::Routine).await;
    }
    store_arrived(lead).await.and(read)
}

/// For the next offer.
pub(super) async fn query<S: Site>(lead: &Lead<S>) -> Result<Option<CommitQuery>> {
    if !is_supported(lead) {
        return Ok(None);
    }
    let after = loaded(lead, &mut *lead.commits.waiting.lock().await).await?.cursors.clone();
    Ok(Some(CommitQuery { after: after.into_iter().collect() }))
}

/// Takes the commits out of the offer that has answered `query`, and stores them.
pub(super) async fn note_offer<S: Site>(
    lead: &Lead<S>,
    offer: &mut Offer,
    query: Option<CommitQuery>,
    asked_ms: i64,
) -> Result<()> {
    let after = query.unwrap_or_default().after;
    add_offer(lead, offer, &after, asked_ms, &ended_topics(lead, ScanKind::Routine)).await
}

async fn add_offer<S: Site>(
    lead: &Lead<S>,
    offer: &mut Offer,
    after: &[(u64, CommitCursor)],
    asked_ms: i64,
    ended: &BTreeSet<String>,
) -> Result<()> {
    if !is_supported(lead) {
        return Ok(());
    }
    lead.commits.are_offered.set(Some(offer.commits.is_some()));
    let Some(mut report) = offer.commits.take() else { return Ok(()) };

    let ends = offer.topics.iter().map(|(name, offered)| {
        let ends = TopicEnds {
            id: offered.id,
            offsets: offered.partitions.iter().map(|bounds| bounds.end.offset).collect(),
            epochs: offered.epochs.clone(),
            as_of_ms: asked_ms.saturating_sub_unsigned(offered.age_ms.unwrap_or(0)),
        };
        (name.clone(), offered.trouble.is_none().then_some(ends))
    });
    // The source offers a commit with unknown topics only beside all its topics.
    let topics = SourceTopics { ends: ends.collect(), are_all: true };
    change(lead, |waiting| {
        waiting.drop_outdated_cursors(&mut report, after);
        waiting.add(report, &topics, ended);
    })
    .await
}

async fn read_source_log<S: Site>(lead: &Lead<S>, scan: ScanKind) -> Result<()> {
    let ended = ended_topics(lead, scan);
    let log = &mut *lead.commits.source_log.lock().await;
    let read = match log.read(&lead.control).await {
        Err(error) if remote::is_forbidden(&error) => {
            lead.tell(Problem::HiddenCommits, Some(HIDDEN_LOG.to_owned()));
            return Ok(());
        }
        Ok(()) => {
            lead.tell(Problem::HiddenCommits, None);
            log.check_current()
        }
        failure => failure,
    };

    let is_rewound = lead.commits.is_rewound.take();
    // It stays set if this round fails, or gives way to a failover.
    if lead.commits.must_repeat.replace(true) || is_rewound || scan == ScanKind::Last {
        log.repeat_news();
    }
    let report = log.take_news();
    let topics = source_topics(lead, &report).await?;
    change(lead, |waiting| waiting.add(report, &topics, &ended)).await?;
    let lacks_ends = topics.ends.values().any(Option::is_none);
    lead.commits.must_repeat.set(lacks_ends);

    if scan == ScanKind::Last && lacks_ends {
        return Err(Error::Unavailable("a partition of the source's last commits has no leader".to_owned()));
    }
    if scan == ScanKind::Last && log.is_committing(&ended) {
        return Err(Error::Unavailable("the source is completing a commit".to_owned()));
    }
    read
}

/// The present ends of those mirrored topics in which the report's commits may have records.
async fn source_topics<S: Site>(lead: &Lead<S>, report: &CommitReport) -> Result<SourceTopics> {
    let mut found = SourceTopics { ends: BTreeMap::new(), are_all: false };
    if report.commits.is_empty() {
        return Ok(found);
    }

    let named: BTreeSet<&str> =
        report.commits.iter().flat_map(|commit| commit.topics.iter().flatten()).map(String::as_str).collect();
    let names: Vec<&str> = named.into_iter().collect();
    let needs_all = report.commits.iter().any(|commit| commit.topics.is_none());
    let as_of_ms = lead.site.date_ms();
    let mut topics = lead.control.topics((!needs_all).then_some(&names[..])).await?;
    topics.retain(|topic| !topic.internal && is_mirrorable(&topic.name));

    let selection = Selection::parse(&cuts::offered_topics(lead)?)?;
    found.are_all = needs_all && topics.iter().all(|topic| selection.has(&topic.name));
    topics.retain(|topic| selection.has(&topic.name));

    let ends = lead.control.bounds(&topics, remote::LATEST).await?;
    for (topic, ends) in topics.iter().zip(ends) {
        found.ends.insert(topic.name.clone(), topic_ends(topic, ends, as_of_ms));
    }
    Ok(found)
}

fn topic_ends(topic: &Topic, ends: Vec<Option<i64>>, as_of_ms: i64) -> Option<TopicEnds> {
    let offsets = ends.into_iter().collect::<Option<_>>()?;
    let epochs = topic.partitions.iter().map_while(|partition| partition.leader_epoch).collect();
    Some(TopicEnds { id: topic.id, offsets, epochs, as_of_ms })
}

/// For the sealed mirrors of a promotion. Returns what a repetition may still copy.
pub(super) async fn carry_last<S: Site>(lead: &Lead<S>) -> Option<String> {
    if !is_supported(lead) {
        return None;
    }
    // Producers wait for the promotion.
    let read = unless(lead.site.sleep(SWITCH_PATIENCE), read_last(lead)).await;
    let read = read.unwrap_or_else(|| Err(Error::Unavailable("the source does not respond".to_owned())));
    lead.commits.last_look_until.set(read.is_err().then(|| lead.site.now() + LAST_LOOK_TIME_MAX));

    let error = store_arrived(lead).await.and(read).err()?;
    lead.tell(Problem::Commits, Some(error.to_string()));
    (!remote::is_final(&error)).then(|| format!("for {}", Problem::Commits.line(&error.to_string())))
}

/// Reads all commits again, because a producer with one epoch for many transactions reports no changes.
async fn read_last<S: Site>(lead: &Lead<S>) -> Result<()> {
    let ended = ended_topics(lead, ScanKind::Last);
    if lead.commits.are_offered.get() != Some(false) {
        let request = OfferRequest {
            topics: cuts::offered_topics(lead)?,
            since: Some(Since { is_thorough: false, ..cuts::since(lead).await? }),
            commits: Some(CommitQuery::default()),
            ..OfferRequest::default()
        };
        let asked_ms = lead.site.date_ms();
        let mut offer = remote::offer(&lead.control, request).await?;
        if offer.commits.is_some() {
            add_offer(lead, &mut offer, &[], asked_ms, &ended).await?;
            return check_whole(&offer, &ended);
        }
    }
    read_source_log(lead, ScanKind::Last).await
}

/// The source's topics that a promotion has drained. Only the last look certainly begins after the sealing.
fn ended_topics<S: Site>(lead: &Lead<S>, scan: ScanKind) -> BTreeSet<String> {
    let image = lead.site.image();
    let ended = image.mirrors(lead.name()).filter(|(topic, mirror)| match mirror.stage {
        Stage::Sealed => scan == ScanKind::Last,
        Stage::Promoted => !topic.succession.has_failed_over,
        _ => false,
    });
    ended.map(|(topic, _)| lead.link.source_name(&topic.name).to_owned()).collect()
}

fn check_whole(offer: &Offer, ended: &BTreeSet<String>) -> Result<()> {
    let trouble = ended.iter().find_map(|name| offer.topics.get(name)?.trouble.clone());
    let trouble = trouble.or_else(|| offer.lacks_commits.then(|| "a transaction coordinator is busy".to_owned()));
    trouble.map_or(Ok(()), |trouble| Err(Error::Unavailable(format!("at the source, {trouble:.300}"))))
}

/// Runs before mirrors leave a stage. Applications start as soon as their topics are promoted.
pub(super) async fn prepare<S: Site>(lead: &Lead<S>, view: &View, change_of_link: &LinkChange) -> Result<()> {
    let LinkChange::Advance { topics, from, to, .. } = change_of_link else { return Ok(()) };
    if !is_supported(lead) {
        return Ok(());
    }

    if *to == Stage::Promoted {
        // A coordinator that is down delays no switch. The rounds go on afterwards.
        if let Err(error) = store_arrived(lead).await {
            lead.tell(Problem::Commits, Some(error.to_string()));
        }
    } else if from.contains(&Stage::Returning) {
        let mut rewound = view.in_stage(Stage::Returning);
        rewound.retain(|seen| topics.iter().any(|(id, _)| *id == seen.topic.id));
        let mirrors = rewound.iter().map(|seen| seen.status.name.clone()).collect();
        let source_names = rewound.iter().map(|seen| seen.source_name.to_owned()).collect();

        change(lead, |waiting| waiting.note_rewound(mirrors, &source_names)).await?;
        lead.commits.is_rewound.set(true);
    }
    Ok(())
}

/// Gives the coordinators the commits whose records are here for good.
async fn store_arrived<S: Site>(lead: &Lead<S>) -> Result<()> {
    let _storing = lead.commits.storing.lock().await;
    let waiting = loaded(lead, &mut *lead.commits.waiting.lock().await).await?.clone();
    if waiting.is_empty() {
        return Ok(());
    }

    withdraw_commits(&lead.site, &waiting.rewound).await?;
    change(lead, |now| now.rewound.retain(|name| !waiting.rewound.contains(name))).await?;

    // With a cut from before the view, a promoted mirror could seem to lack its last commits.
    let view = lead.view().await;
    let cut = cuts::stored(lead).await?;
    let covers = cut.as_deref().map(|cut| Covers::new(cut, &view.link));

    let settled = waiting.settle(&view, covers.as_ref());
    store_commits(&lead.site, &settled.arrived).await?;
    change(lead, |now| now.remove(&settled)).await
}

/// Returns when the change is durable.
async fn change<S: Site>(lead: &Lead<S>, edit: impl FnOnce(&mut Waiting)) -> Result<()> {
    let mut guard = lead.commits.waiting.lock().await;
    let waiting = loaded(lead, &mut guard).await?;

    let mut next = waiting.clone();
    edit(&mut next);
    if next != *waiting {
        Record::Commits.store(&lead.site, lead.link.id, &next).await?;
        *waiting = next;
    }
    Ok(())
}

async fn loaded<'a, S: Site>(lead: &Lead<S>, waiting: &'a mut Option<Waiting>) -> Result<&'a mut Waiting> {
    let loaded = match waiting.take() {
        Some(loaded) => loaded,
        None => Record::Commits.load(&lead.site, lead.link.id).await?.unwrap_or_default(),
    };
    Ok(waiting.insert(loaded))
}
