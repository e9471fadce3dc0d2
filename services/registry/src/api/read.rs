//! The routes that read schemas, subjects and contexts.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use serde::Serialize;
use serde_json::json;
use thalweg_model::security::acl::Operation;
use uuid::Uuid;

use super::request::ALL_CONTEXTS;
use super::view::View;
use super::{Call, Response, associations};
use crate::error::{Code, Error, Result};
use crate::limits::PAGE_ENTRIES_MAX;
use crate::model::{Deleted, Subject, Version};

type Found<'a> = (&'a Subject, &'a Version);

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct ContextId<'a> {
    context: &'a str,
    id: i32,
}

#[derive(Serialize)]
struct SubjectVersion<'a> {
    subject: &'a Subject,
    version: i32,
}

impl Call<'_> {
    /// The subject, and if it names no context, its namesakes in all other contexts.
    pub(super) fn namesakes<'s>(&'s self, subject: &'s Subject) -> impl Iterator<Item = Subject> + 's {
        let contexts = self.state.contexts().iter().take_while(|_| subject.is_in_default_context());
        std::iter::once(subject.clone()).chain(contexts.map(|context| context.sibling(subject.name())))
    }

    /// The error for a subject in which something was not found.
    pub(super) fn missing(&self, subject: &Subject, deleted: Deleted, within: Error) -> Error {
        if self.state.has_subject(subject, deleted) { within } else { Error::no_subject(subject) }
    }

    /// The parameter `subject`, which picks an id's context, and one of its uses.
    fn hint(&self) -> Subject {
        self.state.unaliased(&self.request.qualified(self.request.value("subject").unwrap_or_default()))
    }

    /// A use of the path's id.
    fn find_id(&self) -> Result<Found<'_>> {
        let id = self.request.parameter(0).parse().map_err(|_| Code::NoRoute.because("A schema's id is a number."))?;
        let hint = self.hint();
        if hint.is_context() {
            return self.pick(self.state.uses_of_id(&hint, id), id);
        }
        match self.namesakes(&hint).find(|subject| self.state.uses_in(subject, id).next().is_some()) {
            Some(subject) => self.pick(self.state.uses_in(&subject, id), id),
            None if hint.is_in_default_context() => self.pick(self.state.uses_of_id(&hint, id), id),
            None => Err(Error::no_schema(id)),
        }
    }

    /// A use of the path's id or GUID.
    pub(super) fn find_by_key(&self) -> Result<Found<'_>> {
        let key = self.request.parameter(0);
        if Uuid::try_parse(key).is_ok() { self.pick(uses_of_guid(self), key) } else { self.find_id() }
    }

    /// The first use that the user may read, preferably a live one.
    fn pick<'s>(&self, uses: impl Iterator<Item = Found<'s>>, key: impl std::fmt::Display) -> Result<Found<'s>> {
        let (mut deleted, mut hidden) = (None, None);
        for (subject, version) in uses.take_while(|_| self.setting.visits.take()) {
            if version.is_deleted && deleted.is_some() {
                continue;
            }
            match (self.may_read(subject, version.number), version.is_deleted) {
                (true, false) => return Ok((subject, version)),
                (true, true) => deleted = deleted.or(Some((subject, version))),
                (false, _) => hidden = hidden.or(Some(subject)),
            }
        }
        match (deleted, hidden.and_then(|subject| self.require(Operation::Describe, subject).err())) {
            (Some(found), _) => Ok(found),
            // The message must not name the subject.
            (None, Some(denied)) => Err(Error { message: format!("User is denied access to schema {key}."), ..denied }),
            (None, None) => Err(Error::no_schema(key)),
        }
    }

    /// The path's subject and version.
    fn find_version(&self, deleted: Deleted) -> Result<(Subject, &Version)> {
        let (subject, wanted) = (self.state.unaliased(&self.request.subject()), self.request.version()?);
        let found =
            self.namesakes(&subject).find_map(|it| Some((it.clone(), self.state.version(&it, wanted, deleted)?)));
        if !found.as_ref().is_some_and(|(subject, version)| self.may_read(subject, version.number)) {
            self.require(Operation::Describe, &subject)?;
        }
        found.ok_or_else(|| self.missing(&subject, deleted, Error::no_version(wanted)))
    }

    /// The subjects under `prefix` that the user may see.
    fn subjects_under<'s>(&'s self, prefix: &'s str) -> impl Iterator<Item = (&'s Subject, &'s [Version])> {
        let subjects = self.state.subjects(if prefix.starts_with(ALL_CONTEXTS) { "" } else { prefix });
        subjects.filter(move |(subject, _)| is_under(subject, prefix) && self.may_see(subject))
    }

    fn visible_uses(&self) -> Result<impl Iterator<Item = Found<'_>>> {
        let ((subject, version), deleted) = (self.find_id()?, self.request.deleted());
        let uses = self.state.uses_of_id(subject, version.id);
        Ok(uses.filter(move |(subject, version)| deleted.admits(version.is_deleted) && self.may_see(subject)))
    }

    fn deleted_or_only(&self) -> Deleted {
        if self.request.flag("deletedOnly") { Deleted::Only } else { self.request.deleted() }
    }
}

fn is_under(subject: &Subject, prefix: &str) -> bool {
    prefix
        .strip_prefix(ALL_CONTEXTS)
        .map_or(subject.as_str().starts_with(prefix), |name| subject.name().starts_with(name))
}

fn answer_id(call: &mut Call<'_>, respond: fn(View<'_>) -> Result<Response>) -> Result<Response> {
    let ((subject, version), wants_highest) = (call.find_id()?, call.request.flag("fetchMaxId"));
    let mut view = call.view(subject, version)?;
    (view.id, view.max_id) = (None, wants_highest.then(|| call.state.highest_id(subject)));
    let (response, is_asked_for) = (respond(view), call.hint().covers(subject));
    call.is_lasting = is_asked_for && !version.is_deleted && !wants_highest;
    response
}

pub(super) fn by_id(call: &mut Call<'_>) -> Result<Response> {
    answer_id(call, |view| Response::json(&view))
}

pub(super) fn text_by_id(call: &mut Call<'_>) -> Result<Response> {
    answer_id(call, |view| Ok(Response::text(&view.schema)))
}

fn uses_of_guid<'a>(call: &'a Call<'_>) -> impl Iterator<Item = Found<'a>> {
    let ids = Uuid::try_parse(call.request.parameter(0)).into_iter().flat_map(|guid| call.state.ids_of_guid(guid));
    ids.flat_map(|(context, id)| call.state.uses_of_id(context, id))
}

pub(super) fn by_guid(call: &mut Call<'_>) -> Result<Response> {
    let (subject, version) = call.pick(uses_of_guid(call), call.request.parameter(0))?;
    let mut view = call.view(subject, version)?;
    (view.subject, view.version, view.id) = (None, None, None);
    let response = Response::json(&view);
    call.is_lasting = !version.is_deleted;
    response
}

pub(super) fn ids_of_guid(call: &mut Call<'_>) -> Result<Response> {
    let uses = uses_of_guid(call).filter(|(subject, _)| call.may_see(subject));
    let ids: BTreeSet<_> =
        uses.map(|(subject, version)| ContextId { context: subject.context_name(), id: version.id }).collect();
    Response::json(&ids)
}

pub(super) fn subjects_of_id(call: &mut Call<'_>) -> Result<Response> {
    let subjects: BTreeSet<_> = call.visible_uses()?.map(|(subject, _)| subject).collect();
    Response::json(&call.request.page(subjects, usize::MAX)?)
}

pub(super) fn versions_of_id(call: &mut Call<'_>) -> Result<Response> {
    let uses = call.visible_uses()?.map(|(subject, version)| SubjectVersion { subject, version: version.number });
    Response::json(&call.request.page(uses, usize::MAX)?)
}

pub(super) fn version(call: &mut Call<'_>) -> Result<Response> {
    let (subject, version) = call.find_version(call.request.deleted())?;
    Response::json(&call.view(&subject, version)?)
}

pub(super) fn text_of_version(call: &mut Call<'_>) -> Result<Response> {
    let (subject, version) = call.find_version(call.request.deleted())?;
    Ok(Response::text(&call.view(&subject, version)?.schema))
}

pub(super) fn referrers(call: &mut Call<'_>) -> Result<Response> {
    let ((subject, version), deleted) = (call.find_version(Deleted::Included)?, call.request.deleted());
    let version_key = (subject, version.number);
    let referrers =
        call.state.referrers(&version_key).filter(|(of, it)| deleted.admits(it.is_deleted) && call.may_see(of));
    let ids: BTreeSet<_> = referrers.map(|(subject, version)| (subject.context(), version.id)).collect();
    Response::json(&call.request.page(ids.into_iter().map(|(_, id)| id), PAGE_ENTRIES_MAX)?)
}

pub(super) fn versions(call: &mut Call<'_>) -> Result<Response> {
    let (subject, mut deleted) = (call.subject(Operation::Describe)?, call.deleted_or_only());
    if !call.state.has_subject(&subject, if deleted == Deleted::Hidden { deleted } else { Deleted::Included }) {
        return Err(Error::no_subject(&subject));
    }
    let negates = call.request.flag("deletedAsNegative");
    if negates {
        deleted = Deleted::Included;
    }
    let versions = call.state.versions(&subject).iter().filter(|version| deleted.admits(version.is_deleted));
    let numbers = versions.map(|version| if negates && version.is_deleted { -version.number } else { version.number });
    Response::json(&call.request.page(numbers, usize::MAX)?)
}

pub(super) fn latest_with_metadata(call: &mut Call<'_>) -> Result<Response> {
    let (subject, deleted) = (call.subject(Operation::Describe)?, call.request.deleted());
    let wanted: BTreeMap<_, _> = call.request.values("key").zip(call.request.values("value")).collect();
    let found = call.state.versions(&subject).iter().rfind(|version| {
        let contract = &version.definition.contract;
        deleted.admits(version.is_deleted)
            && contract.metadata.is_some()
            && wanted.iter().all(|(key, value)| contract.property(key) == Some(value))
    });
    let version = found.ok_or_else(|| call.missing(&subject, deleted, Code::NoSchema.because("Schema not found")))?;
    Response::json(&call.view(&subject, version)?)
}

pub(super) fn subjects(call: &mut Call<'_>) -> Result<Response> {
    let (prefix, deleted) = (call.request.prefix(), call.deleted_or_only());
    let subjects = call.subjects_under(&prefix);
    let admitted = subjects.filter(|(_, versions)| deleted.admits(versions.iter().all(|version| version.is_deleted)));
    Response::json(&call.request.page(admitted.map(|(subject, _)| subject), usize::MAX)?)
}

pub(super) fn schemas(call: &mut Call<'_>) -> Result<Response> {
    let (call, request) = (&*call, call.request);
    let (prefix, deleted) = (request.prefix(), request.deleted());
    let mut aliases = BTreeMap::<Subject, Vec<&Subject>>::new();
    for alias in call.state.configs().keys().filter(|alias| request.flag("aliases") && is_under(alias, &prefix)) {
        let target = call.state.unaliased(alias);
        if target != *alias && call.may_see(alias) && call.may_see(&target) {
            aliases.entry(target).or_default().push(alias);
        }
    }
    let mut subjects: BTreeMap<_, _> = call.subjects_under(&prefix).collect();
    subjects.extend(aliases.keys().map(|target| (target, call.state.versions(target))));
    let associated = associations::Filter::of(call);
    let views = subjects
        .into_iter()
        .filter_map(|(subject, versions)| Some((subject, versions, associated.of_subject(subject)?)));
    let views = views.flat_map(|(subject, versions, associations)| {
        let admitted = |version: &Version| deleted.admits(version.is_deleted);
        let first = if request.flag("latestOnly") { versions.iter().rposition(admitted).unwrap_or(0) } else { 0 };
        let has_rule = |version: &Version| {
            request.value("ruleType").is_none_or(|executor| version.definition.contract.has_rule_of_type(executor))
        };
        let associations: Option<Rc<[_]>> = (!associations.is_empty()).then(|| associations.into());
        let aliases = aliases.get(subject).map_or(&[][..], Vec::as_slice);
        versions.iter().skip(first).filter(move |version| admitted(version) && has_rule(version)).map(move |version| {
            let mut view = View::of(subject, version);
            (view.aliases, view.associations) = (aliases, associations.clone());
            view
        })
    });
    Response::json(&request.page(views, PAGE_ENTRIES_MAX)?)
}

pub(super) fn contexts(call: &mut Call<'_>) -> Result<Response> {
    let prefix = call.request.value("contextPrefix").unwrap_or_default();
    let names: BTreeSet<_> = call.state.contexts().iter().map(Subject::context_name).chain(["."]).collect();
    Response::json(&call.request.page(names.into_iter().filter(|name| name.starts_with(prefix)), usize::MAX)?)
}

pub(super) fn types(_: &mut Call<'_>) -> Result<Response> {
    Response::json(&["JSON", "PROTOBUF", "AVRO"])
}

pub(super) fn cluster(call: &mut Call<'_>) -> Result<Response> {
    let clusters = json!({ "kafka-cluster": call.setting.cluster_id, "schema-registry-cluster": "schema-registry" });
    Response::json(&json!({ "scope": { "path": [], "clusters": clusters } }))
}

/// The version of Confluent's API, because tools choose features by it.
pub(super) fn release(call: &mut Call<'_>) -> Result<Response> {
    let release = format!("thalweg {} ({})", env!("CARGO_PKG_VERSION"), call.setting.commit);
    Response::json(&json!({ "version": "8.3.1", "commitId": release }))
}

pub(super) fn deployment(_: &mut Call<'_>) -> Result<Response> {
    Response::json(&json!({ "attributes": [] }))
}

pub(super) fn root(_: &mut Call<'_>) -> Result<Response> {
    Response::json(&json!({}))
}
