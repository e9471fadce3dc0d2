//! The registry's subjects, their versions, and the differences between them.

mod changes;
mod texts;

use std::cell::RefCell;
use std::collections::HashMap;

use futures::future::join_all;
use hyper::StatusCode;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use thalweg_messages::topics::SCHEMAS_TOPIC;
use thalweg_model::security::acl::{Operation, ResourceType};

pub(crate) use self::changes::{register, set_level};
pub(crate) use self::texts::Indent;
use self::texts::readable;
use super::topics;
use crate::http::Reply;
use crate::params::{self, address, escaped};
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Code, Html, Link, Notice, Page, Table, Tone, facts, side_by_side};
use crate::visit::{On, Visit};

const REFERRERS_MAX: usize = 50;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Version {
    pub(crate) version: i32,
    pub(crate) id: i32,
    guid: String,
    schema_type: String,
    #[serde(default)]
    references: Vec<Reference>,
    schema: String,
    ts: i64,
}

#[derive(Deserialize, serde::Serialize)]
struct Reference {
    /// Absent where a subject and version are all that is known.
    #[serde(default)]
    name: String,
    subject: String,
    version: i32,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Config {
    compatibility_level: String,
}

pub(crate) fn path(subject: &str) -> String {
    params::path("schemas", subject)
}

fn version_path(subject: &str, version: i32) -> String {
    address(&path(subject), &[("version", &version.to_string())])
}

/// The topic whose access rules a subject has.
fn topic_of(subject: &str) -> &str {
    let name = subject.strip_prefix(":.").and_then(|rest| rest.split_once(':')).map_or(subject, |(_, name)| name);
    name.strip_suffix("-value").or_else(|| name.strip_suffix("-key")).unwrap_or(name)
}

async fn get<T: DeserializeOwned>(visit: &Visit, target: String) -> Result<T> {
    visit.registry("GET", &target, Vec::new()).await
}

/// `version` is a number or `latest`.
pub(crate) async fn version(visit: &Visit, subject: &str, version: &str) -> Result<Version> {
    get(visit, format!("subjects/{}/versions/{}", escaped(subject), escaped(version))).await
}

/// The level that applies to a subject, or with the empty name to the registry.
async fn level(visit: &Visit, subject: &str) -> Result<String> {
    Ok(get::<Config>(visit, format!("config/{}?defaultToGlobal=true", escaped(subject))).await?.compatibility_level)
}

fn is_served(visit: &Visit) -> bool {
    visit.console.broker.host().config().http.registry.address.is_some()
}

fn kind(schema_type: &str) -> &str {
    changes::FORMATS.iter().find(|(name, _)| *name == schema_type).map_or(schema_type, |(_, label)| label)
}

pub(crate) async fn list(visit: &Visit) -> Result<Reply> {
    let subjects: Vec<String> = get(visit, "subjects?subjectPrefix=:*:".to_owned()).await?;
    let (known, image) = (RefCell::new(HashMap::<&str, (Version, String)>::new()), visit.image());
    let detail = |subject: &String, cell: fn(&Version, &str) -> Cell| {
        known.borrow().get(subject.as_str()).map_or_else(Cell::unknown, |(latest, level)| cell(latest, level))
    };
    let (title, advice) = match is_served(visit) {
        true => {
            ("No schemas yet", "Serializers register them, and so do Register schema and `thalweg schema register`.")
        }
        false => ("This node serves no schema registry", "Set `thalweg.registry.listener=HOST:PORT` to turn it on."),
    };
    let table = Table::new("Subjects", &subjects)
        .text("Subject", |subject| Cell::link(subject, path(subject)))
        .extra("Format", |subject| detail(subject, |latest, _| Cell::text(kind(&latest.schema_type))))
        .extra("Latest version", |subject| detail(subject, |latest, _| Cell::id(Some(latest.version))))
        .extra("Compatibility", |subject| detail(subject, |_, level| Cell::code(level)))
        .extra("Topic", |subject| {
            image.topic(topic_of(subject)).map_or_else(Cell::none, |it| topics::cell(visit, &it.name))
        })
        .searchable()
        .sorted("subject")
        .filtered(is_served(visit) && !visit.sees_all_topics())
        .empty(title, advice);
    let details = table.shown(visit).into_iter().map(async |subject| {
        let (latest, level) = tokio::join!(version(visit, subject, "latest"), level(visit, subject));
        Some((subject.as_str(), (latest.ok()?, level.ok()?)))
    });
    let details = join_all(details).await;
    known.borrow_mut().extend(details.into_iter().flatten());
    let may_change = is_served(visit) && !visit.console.settings.is_read_only;
    let page = Page::new("Schemas")
        .action(
            may_change && visit.may(Operation::AlterConfigs, On::Cluster),
            Link::new("Set default compatibility", "set-compatibility"),
        )
        .action(
            may_change && visit.rights.allow_some(Operation::Write, ResourceType::Topic),
            Link::new("Register schema", "register-schema").primary(),
        );
    Ok(page.notices(staleness(visit).await).block(table.html(visit)).reply(visit))
}

/// The registry answers from its memory while its topic has no leader.
async fn staleness(visit: &Visit) -> Option<Notice> {
    let is_current = visit.console.figures.has_coordinators(SCHEMAS_TOPIC).await;
    (!is_current).then(|| Notice::new(Tone::Warn, "The schemas may be out of date.").says("`_schemas` has no leader."))
}

pub(crate) async fn show(visit: &Visit) -> Result<Reply> {
    let subject = visit.name();
    let hidden = |problem: Problem| match problem.status {
        StatusCode::FORBIDDEN | StatusCode::NOT_FOUND => Problem::unknown("subject", subject, []),
        _ => problem,
    };
    let numbers: Vec<i32> = get(visit, format!("subjects/{}/versions", escaped(subject))).await.map_err(hidden)?;
    let shown = version(visit, subject, visit.query.get("version").unwrap_or("latest")).await?;
    let summary = facts([
        (
            "Version",
            Cell::id(Some(shown.version)).note(if numbers.last() == Some(&shown.version) { "the latest" } else { "" }),
        ),
        ("Id", Cell::id(Some(shown.id)).note(&shown.guid)),
        ("Format", Cell::text(kind(&shown.schema_type))),
        ("Compatibility", Cell::text(level(visit, subject).await?)),
    ]);
    let before = numbers.iter().copied().rfind(|number| *number < shown.version);
    let differences = match visit.query.number::<i32>("compare")?.or(before) {
        Some(other) => Some(differences(visit, subject, other, &shown).await),
        None => None,
    };
    let ((text, syntax), on) = (readable(visit, &shown.schema).await, On::Topic(topic_of(subject)));
    let may = |operation| is_served(visit) && visit.may_change(operation, on);
    let page = Page::new(subject)
        .under(Link::new("Schemas", "schemas"))
        .notices(staleness(visit).await)
        .action(
            may(Operation::AlterConfigs),
            Link::new("Set compatibility", address("set-compatibility", &[("subject", subject)])),
        )
        .action(
            may(Operation::Write),
            Link::new("Register a version", address("register-schema", &[("subject", subject)])).primary(),
        )
        .block(summary)
        .blocks(differences.map(|found| found.unwrap_or_else(|problem| Notice::from(&problem).html())))
        .block(Code::new(&format!("Version {}", shown.version), &text, syntax).html())
        .block(side_by_side([versions(visit, subject, &numbers, &shown).await, users(visit, subject)]))
        .attempt(references(visit, subject, &shown).await);
    Ok(page.reply(visit))
}

async fn differences(visit: &Visit, subject: &str, other: i32, shown: &Version) -> Result<Html> {
    let other = version(visit, subject, &other.to_string()).await?;
    let (old, new) = if other.version < shown.version { (&other, shown) } else { (shown, &other) };
    let title = format!("Differences from version {} to {}", old.version, new.version);
    Ok(texts::differences(visit, title, (&old.schema, &old.references), (&new.schema, &new.references)).await)
}

async fn versions(visit: &Visit, subject: &str, numbers: &[i32], shown: &Version) -> Html {
    let known = RefCell::new(HashMap::<i32, Version>::new());
    let detail = |number: &i32, cell: fn(&Version) -> Cell| known.borrow().get(number).map_or_else(Cell::unknown, cell);
    let compare = |number: &i32| {
        address(&path(subject), &[("version", &shown.version.to_string()), ("compare", &number.to_string())])
    };
    let table = Table::new("Versions", numbers)
        .text("Version", |it| {
            if *it == shown.version {
                Cell::badge(it.to_string(), Tone::Good).ranked((*it).into())
            } else {
                Cell::id(Some(*it)).linked(Some(version_path(subject, *it)))
            }
        })
        .extra("Id", |number| detail(number, |it| Cell::id(Some(it.id))))
        .extra("Registered (UTC)", |number| detail(number, |it| Cell::time(it.ts)))
        .actions(|number| [(*number != shown.version).then(|| Link::new("Compare", compare(number)))])
        .sorted("-version")
        .section();
    let details =
        join_all(table.shown(visit).into_iter().map(async |it| version(visit, subject, &it.to_string()).await)).await;
    known.borrow_mut().extend(details.into_iter().flatten().map(|it| (it.version, it)));
    table.html(visit)
}

/// The topics whose subject this is, by its name or by their strategy of validation.
fn users(visit: &Visit, subject: &str) -> Html {
    let all = topics::visible(visit, true);
    let uses = all.iter().filter_map(|topic| {
        let has = |strategy: &str| {
            topic
                .configs
                .iter()
                .any(|(key, value)| key.ends_with(".strategy") && value.rsplit('.').next() == Some(strategy))
        };
        let by_name = topic_of(subject) == &*topic.name && topic_of(subject) != subject;
        let has_prefix = subject.strip_prefix(&*topic.name).is_some_and(|rest| rest.starts_with('-'));
        let role = match () {
            () if by_name => {
                if subject.ends_with("-key") {
                    "keys"
                } else {
                    "values"
                }
            }
            () if has_prefix && (has("TopicRecordNameStrategy") || subject.contains('.')) => "records of one name",
            () if has("RecordNameStrategy") && topic_of(subject) == subject => "any record's name",
            () => return None,
        };
        Some((&topic.name, role))
    });
    Table::new("Topics", &uses.collect::<Vec<_>>())
        .text("Topic", |(name, _)| topics::cell(visit, name))
        .text("Used for", |(_, role)| Cell::text(*role))
        .section()
        .empty("No topic has this subject", "Serializers name a topic's subjects `TOPIC-key` and `TOPIC-value`.")
        .html(visit)
}

async fn references(visit: &Visit, subject: &str, shown: &Version) -> Result<Html> {
    let target = format!("subjects/{}/versions/{}/referencedby?limit={REFERRERS_MAX}", escaped(subject), shown.version);
    let uses = get::<Vec<i32>>(visit, target).await?.into_iter().map(async |id| {
        get::<Vec<Reference>>(
            visit,
            format!("schemas/ids/{id}/versions?limit=10&subject={}", escaped(context_of(subject))),
        )
        .await
    });
    let referrers: Vec<_> = join_all(uses).await.into_iter().flatten().flatten().collect();
    let rows =
        shown.references.iter().map(|it| ("Refers to", it)).chain(referrers.iter().map(|it| ("Is referenced by", it)));
    let rows: Vec<_> = rows.collect();
    let qualified =
        |name: &str| if name.starts_with(":.") { name.to_owned() } else { format!("{}{name}", context_of(subject)) };
    let table = Table::new("References", &rows)
        .text("Direction", |(direction, _)| Cell::text(*direction))
        .text("Subject", |(_, it)| Cell::link(&it.subject, version_path(&qualified(&it.subject), it.version)))
        .number("Version", |(_, it)| Cell::id(Some(it.version)))
        .text("Name", |(_, it)| Cell::code(&it.name));
    Ok(Html::joined((!rows.is_empty()).then(|| table.section().html(visit))))
}

/// `:.NAME:`, or nothing for the default context.
fn context_of(subject: &str) -> &str {
    let end = subject.strip_prefix(":.").and_then(|rest| rest.find(':')).map_or(0, |at| at + 3);
    subject.split_at(end).0
}
