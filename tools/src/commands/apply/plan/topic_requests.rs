//! The requests that change topics. A plan sends each once to be validated, and a failure names the file's line.
//!
//! Each function takes a list of topics, and returns an outcome for each.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use thalweg_admin::lists::{Limits, Pieces};
use thalweg_admin::reassign::{self, Goal, Move};
use thalweg_admin::{nodes, scope};
use thalweg_client::metadata::{self, is_ready};
use thalweg_client::{block_on, check_with_message, text, topic_name};
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use thalweg_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use thalweg_protocol::messages::delete_topics_request::DeleteTopicState;
use thalweg_protocol::messages::metadata_response::MetadataResponseTopic;
use thalweg_protocol::messages::{CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest};

use super::{Result, Site, settings};
use crate::cluster::{wait, wait_each};
use crate::commands::apply::file::topics::Topic;
use crate::commands::config::{Alteration, Change, Resource, keys};
use crate::failure::Failure;

/// The weight is in partitions. A broker refuses the topics beyond the client's quota (KIP-599), and the connection
/// then waits until the quota has room again.
const LIMITS: Limits = Limits { items_max: 100, weight_max: 2000, excess_codes: &[ErrorCode::ThrottlingQuotaExceeded] };
/// Asks for the broker's default (KIP-464).
const DEFAULT: i16 = -1;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Validate,
    Execute,
}

#[derive(Clone, Copy)]
pub(super) struct Named<'a> {
    pub(super) name: &'a str,
    pub(super) topic: &'a Topic,
}

/// One change of an existing topic.
pub(super) struct Update<'a> {
    pub(super) named: Named<'a>,
    pub(super) kind: UpdateKind,
}

pub(super) enum UpdateKind {
    /// The indexes of the new partitions.
    Partitions(Range<i32>),
    Replicas(u16),
    Settings(Vec<Change>),
}

impl Mode {
    /// A validation ignores a missing right. A user who may only read can look for a drift, and the file's own rules
    /// may give the right.
    pub(super) fn excuse(self, outcome: Result<()>) -> Result<()> {
        let code = outcome.as_ref().err().and_then(Failure::code);
        let is_denial = matches!(code, Some(ErrorCode::TopicAuthorizationFailed | ErrorCode::GroupAuthorizationFailed));
        if self == Self::Validate && is_denial { Ok(()) } else { outcome }
    }
}

impl Named<'_> {
    /// A refusal gets the line of the setting that it names, or else the topic's.
    fn judge(self, outcome: Result<()>, mode: Mode) -> Result<()> {
        let Err(failure) = mode.excuse(outcome) else { return Ok(()) };
        let message = failure.to_string();
        let settings = self.topic.config.iter().flatten().filter(|(key, _)| message.contains(*key));
        let location =
            settings.max_by_key(|(key, _)| key.len()).map_or(&self.topic.location, |(_, setting)| &setting.location);
        Err(failure.context(location))
    }
}

pub(super) fn create(site: &mut Site, topics: &[Named<'_>], mode: Mode) -> Vec<Result<()>> {
    let partitions = |named: &Named<'_>| named.topic.partitions.unwrap_or(1).unsigned_abs() as usize;
    let answers = Pieces::weighted(topics, LIMITS, partitions).send_with(|piece| {
        let request = CreateTopicsRequest::default()
            .with_topics(piece.iter().map(|named| creatable(named)).collect())
            .with_timeout_ms(site.timeout_ms)
            .with_validate_only(mode == Mode::Validate);
        let mut results = site.cluster.call_controller(&request)?.topics;
        // Another run may have been faster. The check after the changes compares its topic.
        results.retain(|result| result.error_code != ErrorCode::TopicAlreadyExists.code());

        let outcomes = piece.iter().map(|named| {
            let Some(result) = results.iter().find(|result| result.name.as_str() == named.name) else { return Ok(()) };
            let what = format!("cannot create topic `{}`", named.name);
            check_with_message(&what, result.error_code, result.error_message.as_deref())
        });
        Ok(outcomes.collect())
    });

    let mut outcomes: Vec<_> =
        topics.iter().zip(answers).map(|(named, answer)| named.judge(answer.map_err(Failure::from), mode)).collect();
    // Only the first failure is shown.
    if let Some((named, Err(failure))) = topics.iter().zip(&mut outcomes).find(|(_, outcome)| outcome.is_err()) {
        let given = named.topic.config.iter().flatten().map(|(key, _)| key.as_str());
        *failure = keys::with_suggestion(failure.clone(), &mut site.cluster, given);
    }
    match mode {
        Mode::Validate => outcomes,
        Mode::Execute => confirm(site, topics.iter().map(|named| named.name), outcomes, |_, found| is_ready(found, ..)),
    }
}

fn creatable(Named { name, topic }: &Named<'_>) -> CreatableTopic {
    let settings = topic.config.iter().flatten();
    let configs = settings.map(|(key, setting)| {
        CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(&setting.value)))
    });
    CreatableTopic::default()
        .with_name(topic_name(name))
        .with_num_partitions(topic.partitions.unwrap_or(DEFAULT.into()))
        .with_replication_factor(topic.replicas.unwrap_or(DEFAULT))
        .with_configs(configs.collect())
}

/// Waits until the metadata shows the changes that have succeeded.
fn confirm<'a>(
    site: &mut Site,
    names: impl Iterator<Item = &'a str>,
    outcomes: Vec<Result<()>>,
    has_changed: impl Fn(&str, &MetadataResponseTopic) -> bool,
) -> Vec<Result<()>> {
    let outcomes: Vec<(&str, Result<()>)> = names.zip(outcomes).collect();
    let changed: Vec<&str> = outcomes.iter().filter(|(_, outcome)| outcome.is_ok()).map(|(name, _)| *name).collect();
    let mut late = site.cluster.await_each_topic(&changed, has_changed);
    outcomes.into_iter().map(|(name, outcome)| late.remove(name).map_or(outcome, Err)).collect()
}

/// A topic gets its partitions, then its replicas, and then its settings, such as a `min.insync.replicas` that needs
/// them. So a failure also fails the topic's later updates.
pub(super) fn update(site: &mut Site, updates: &[Update<'_>], mode: Mode) -> Vec<Result<()>> {
    let mut progress = Progress { updates, outcomes: BTreeMap::new(), failures: BTreeMap::new() };
    progress.send(
        |kind| if let UpdateKind::Partitions(added) = kind { Some(added.clone()) } else { None },
        |topics| add_partitions(site, topics, mode),
    );
    progress.send(
        |kind| if let UpdateKind::Replicas(replicas) = kind { Some(*replicas) } else { None },
        |topics| move_replicas(site, topics, mode),
    );
    progress.send(
        |kind| if let UpdateKind::Settings(changes) = kind { Some(changes.clone()) } else { None },
        |topics| alter(site, topics, mode),
    );
    progress.outcomes.into_values().collect()
}

/// The outcomes of the updates that were sent so far.
struct Progress<'a> {
    updates: &'a [Update<'a>],
    /// By the position of the update.
    outcomes: BTreeMap<usize, Result<()>>,
    /// By topic.
    failures: BTreeMap<&'a str, Failure>,
}

impl<'a> Progress<'a> {
    /// Sends the updates of one kind together.
    fn send<T>(
        &mut self,
        select: impl Fn(&UpdateKind) -> Option<T>,
        send: impl FnOnce(&[(Named<'a>, T)]) -> Vec<Result<()>>,
    ) {
        let mut positions = Vec::new();
        let mut topics = Vec::new();
        for (position, update) in self.updates.iter().enumerate() {
            let Some(selected) = select(&update.kind) else { continue };
            if let Some(failure) = self.failures.get(update.named.name) {
                self.outcomes.insert(position, Err(failure.clone().into_failed()));
                continue;
            }
            positions.push(position);
            topics.push((update.named, selected));
        }

        for ((position, (named, _)), outcome) in positions.into_iter().zip(&topics).zip(send(&topics)) {
            self.failures.extend(outcome.clone().err().map(|failure| (named.name, failure)));
            self.outcomes.insert(position, outcome);
        }
    }
}

fn add_partitions(site: &mut Site, topics: &[(Named<'_>, Range<i32>)], mode: Mode) -> Vec<Result<()>> {
    let answers = Pieces::weighted(topics, LIMITS, |(_, added)| added.len()).send_with(|piece| {
        let wanted = piece.iter().map(|(named, added)| {
            CreatePartitionsTopic::default()
                .with_name(topic_name(named.name))
                .with_count(added.end)
                .with_assignments(None)
        });
        let request = CreatePartitionsRequest::default()
            .with_topics(wanted.collect())
            .with_timeout_ms(site.timeout_ms)
            .with_validate_only(mode == Mode::Validate);
        let results = site.cluster.call_controller(&request)?.results;

        let outcomes = piece.iter().map(|(named, _)| {
            let Some(result) = results.iter().find(|result| result.name.as_str() == named.name) else { return Ok(()) };
            let what = format!("cannot add partitions to topic `{}`", named.name);
            check_with_message(&what, result.error_code, result.error_message.as_deref())
        });
        Ok(outcomes.collect())
    });

    let judged =
        topics.iter().zip(answers).map(|((named, _), answer)| named.judge(answer.map_err(Failure::from), mode));
    if mode == Mode::Validate {
        return judged.collect();
    }
    let added: BTreeMap<&str, &Range<i32>> = topics.iter().map(|(named, added)| (named.name, added)).collect();
    confirm(site, topics.iter().map(|(named, _)| named.name), judged.collect(), |name, found| {
        added.get(name).is_none_or(|added| is_ready(found, added.start..added.end))
    })
}

fn alter(site: &mut Site, topics: &[(Named<'_>, Vec<Change>)], mode: Mode) -> Vec<Result<()>> {
    let alterations: Vec<_> = topics
        .iter()
        .map(|(named, changes)| Alteration {
            resource: Resource::Topic(named.name.to_owned()),
            changes: changes.clone(),
        })
        .collect();
    let outcomes = settings::alter(site, &alterations, mode);
    topics.iter().zip(outcomes).map(|((named, _), outcome)| named.judge(outcome, mode)).collect()
}

/// The topics that get the same number of replicas share one plan.
fn move_replicas(site: &mut Site, topics: &[(Named<'_>, u16)], mode: Mode) -> Vec<Result<()>> {
    let mut by_replicas = BTreeMap::<u16, Vec<&str>>::new();
    for (named, replicas) in topics {
        by_replicas.entry(*replicas).or_default().push(named.name);
    }

    let mut failures = BTreeMap::new();
    for (replicas, names) in by_replicas {
        let moves = plan_moves(site, names, replicas, mode, &mut failures);
        if mode == Mode::Execute && !moves.is_empty() {
            start_moves(site, &moves, &mut failures);
        }
    }
    let outcomes = topics
        .iter()
        .map(|(named, _)| failures.remove(named.name).map_or(Ok(()), Err).map_err(named.topic.location.blame()));
    outcomes.collect()
}

/// `failures` gets the topics that cannot be placed. A validation ends at the first.
fn plan_moves(
    site: &mut Site,
    mut names: Vec<&str>,
    replicas: u16,
    mode: Mode,
    failures: &mut BTreeMap<String, Failure>,
) -> Vec<Move> {
    // A goal without scopes would move all topics.
    while !names.is_empty() {
        let scopes = names.iter().map(|name| scope::Scope::whole(name)).collect();
        let goal = Goal { scopes, replication_factor: Some(replicas), ..Goal::default() };
        let error = match block_on(goal.plan(site.cluster.brokers())) {
            Ok(moves) => return moves,
            Err(error) => error,
        };

        let culprit = match &error {
            thalweg_admin::Error::Placement { topic, .. } | thalweg_admin::Error::UnknownTopic { topic, .. } => {
                Some(topic.clone())
            }
            _ => None,
        };
        let failure = Failure::from(error);
        let failed = names.extract_if(.., |name| culprit.as_deref().is_none_or(|culprit| culprit == *name));
        failures.extend(failed.map(|name| (name.to_owned(), failure.clone())));
        if mode == Mode::Validate {
            break;
        }
    }
    Vec::new()
}

/// The file chooses no nodes, so the partitions stay with the balancer. `failures` gets the topics with a refusal.
fn start_moves(site: &mut Site, moves: &[Move], failures: &mut BTreeMap<String, Failure>) {
    // Kafka pins nothing.
    let pinned_before = wait(nodes::call_admin(site.cluster.brokers(), &AdminRequest::Pinned));
    let mut started = BTreeMap::<&str, BTreeSet<i32>>::new();
    for (moved, outcome) in moves.iter().zip(wait_each(reassign::start_each(site.cluster.brokers(), moves))) {
        match outcome {
            Ok(()) => _ = started.entry(&moved.topic).or_default().insert(moved.partition),
            Err(failure) => _ = failures.entry(moved.topic.clone()).or_insert(failure),
        }
    }
    let Ok(Some(AdminReply::Pinned(mut pinned))) = pinned_before else { return };

    let mut releases = Vec::new();
    for (topic, partitions) in &started {
        let pinned = BTreeSet::from_iter(pinned.remove(*topic).unwrap_or_default());
        let partitions = partitions.difference(&pinned).copied().collect();
        releases.push(AdminRequest::Release { topic: (*topic).to_owned(), partitions });
    }
    for (topic, reply) in started.into_keys().zip(site.cluster.admin_all(&releases)) {
        if let Err(failure) = reply {
            failures.entry(topic.to_owned()).or_insert(failure);
        }
    }
}

/// By their ids, so that a topic that has taken a name after the plan stays.
pub(super) fn delete(site: &mut Site, topics: &[metadata::Topic]) -> Vec<Result<()>> {
    assert!(topics.iter().all(|topic| !topic.internal), "an internal topic is never pruned");
    let answers = Pieces::weighted(topics, LIMITS, |topic| topic.partitions.len()).send_with(|piece| {
        let mut request = DeleteTopicsRequest::default().with_timeout_ms(site.timeout_ms);
        for topic in piece {
            match topic.id.is_nil() {
                true => request.topic_names.push(topic_name(&topic.name)),
                false => request.topics.push(DeleteTopicState::default().with_name(None).with_topic_id(topic.id)),
            }
        }
        let mut results = site.cluster.call_controller(&request)?.responses;
        results.retain(|result| result.error_code != ErrorCode::UnknownTopicId.code());

        let outcomes = piece.iter().map(|topic| {
            let found = results.iter().find(|result| {
                let has_id = !topic.id.is_nil() && result.topic_id == topic.id;
                has_id || result.name.as_ref().is_some_and(|name| name.as_str() == topic.name)
            });
            let Some(result) = found else { return Ok(()) };
            let what = format!("cannot delete topic `{}`", topic.name);
            check_with_message(&what, result.error_code, result.error_message.as_deref())
        });
        Ok(outcomes.collect())
    });

    let ids: BTreeMap<_, _> = topics.iter().map(|topic| (topic.name.as_str(), topic.id)).collect();
    let outcomes = answers.into_iter().map(|answer| answer.map_err(Failure::from)).collect();
    confirm(site, topics.iter().map(|topic| topic.name.as_str()), outcomes, |name, found| {
        found.error_code != 0 || ids.get(name) != Some(&found.topic_id)
    })
}
