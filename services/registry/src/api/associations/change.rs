//! The routes that change associations. They need ALTER_CONFIGS on the topic and on the subject.

use md5::{Digest as _, Md5};
use serde::Deserialize;
use thalweg_model::security::acl::Operation;

use super::{Described, Info, Query, Resource, TOPIC, answer_batch, invalid};
use crate::api::lookup::Submitted;
use crate::api::request::context_named;
use crate::api::{Call, Response};
use crate::error::{Code, Error, Result, refuse};
use crate::model::lenient::or_default;
use crate::model::{Association, AssociationKey, Deleted, Lifecycle, Mode, Record, Subject, Version};

const NAME_CHARACTERS_MAX: usize = 256;

#[derive(Deserialize)]
struct Changes {
    #[serde(flatten)]
    resource: Resource,
    #[serde(default, deserialize_with = "or_default")]
    associations: Vec<Change>,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum Kind {
    Create,
    Upsert,
    Delete,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Change {
    /// Only in a batch.
    op_type: Option<Kind>,
    subject: Option<String>,
    association_type: Option<String>,
    lifecycle: Option<Lifecycle>,
    frozen: Option<bool>,
    schema: Option<Submitted>,
    normalize: Option<bool>,
    cascade_lifecycle: Option<bool>,
}

impl Change {
    fn side(&self) -> Result<&'static str> {
        match self.association_type.as_deref() {
            Some("key") => Ok("key"),
            None | Some("" | "value") => Ok("value"),
            Some(_) => Err(invalid("associationType", "must be either 'key' or 'value'")),
        }
    }

    /// Completes the request for an association that does not exist. A schema makes it strong, and a create frozen.
    fn fill_in(&mut self, kind: Kind) -> Result<()> {
        if self.schema.is_some() {
            if *self.frozen.get_or_insert(kind == Kind::Create) != (kind == Kind::Create) {
                return Err(invalid("frozen", "with a schema, it is true for a create and false for an upsert"));
            }
            self.lifecycle.get_or_insert(Lifecycle::Strong);
        }
        self.lifecycle.get_or_insert(Lifecycle::Weak);
        self.frozen.get_or_insert(false);
        Ok(())
    }
}

impl Resource {
    fn check(&mut self, is_dry: bool) -> Result<()> {
        // Unlike Confluent, this admits dots, which topics' names have.
        let is_fine = |next: char| next.is_alphanumeric() || "_-.".contains(next);
        for (property, name) in [("resourceName", &self.name), ("resourceNamespace", &self.namespace)] {
            if !(1..=NAME_CHARACTERS_MAX).contains(&name.chars().count()) || !name.chars().all(is_fine) {
                return Err(invalid(property, "must have 1 to 256 letters, digits, '_', '-' and '.'"));
            }
        }
        if self.id.is_empty() && !is_dry || self.id.len() > NAME_CHARACTERS_MAX {
            return Err(invalid("resourceId", "must have 1 to 256 characters"));
        }
        if self.kind() != TOPIC {
            return Err(invalid("resourceType", "must be 'topic'"));
        }
        TOPIC.clone_into(&mut self.kind);
        Ok(())
    }

    fn own_subject(&self, side: &str) -> Subject {
        Subject::new(&format!(":.{}:{}-{side}", self.namespace, self.name))
    }
}

pub(in crate::api) fn create(call: &mut Call<'_>) -> Result<Response> {
    Response::json(&apply(call, call.request.json()?, Some(Kind::Create))?)
}

pub(in crate::api) fn upsert(call: &mut Call<'_>) -> Result<Response> {
    let (mut changes, id) = (call.request.json::<Changes>()?, call.request.parameter(0));
    if !["", id].contains(&changes.resource.id.as_str()) {
        return Err(invalid("resourceId", "differs from the one in the path"));
    }
    id.clone_into(&mut changes.resource.id);
    Response::json(&apply(call, changes, Some(Kind::Upsert))?)
}

pub(in crate::api) fn mutate_batch(call: &mut Call<'_>) -> Result<Response> {
    answer_batch(call.request.json()?, |changes| apply(call, changes, None))
}

pub(in crate::api) fn delete(call: &mut Call<'_>) -> Result<Response> {
    let id = call.request.parameter(0);
    let query = Query::of(call, Resource { id: id.to_owned(), ..Resource::default() })?;
    let found: Vec<_> = query.matches(call).cloned().collect();
    let may_change = |it| require_rights(call, it).err().is_none_or(|error| error.denial.is_none());
    if !found.iter().any(|it| call.may_see_association(it) || may_change(it)) {
        refuse!(NoAssociation, "Association for '{id}' not found.");
    }
    let cascades = call.request.flag("cascadeLifecycle");
    call.attempt(!call.request.flag("dryRun"), |call| {
        found.into_iter().try_for_each(|it| dissociate(call, it, cascades))
    })?;
    Ok(Response::NO_CONTENT)
}

/// Applies all changes or none. `kind` is `None` in a batch, whose response also lists unchanged associations.
fn apply(call: &mut Call<'_>, changes: Changes, kind: Option<Kind>) -> Result<Described> {
    let (Changes { mut resource, associations }, is_dry) = (changes, call.request.flag("dryRun"));
    resource.check(is_dry)?;
    let sides = associations.iter().map(Change::side).collect::<Result<Vec<_>>>()?;
    if !matches!(sides[..], [_] | ["key", "value"] | ["value", "key"])
        && (kind.is_some() || !(1..=4).contains(&sides.len()))
    {
        return Err(invalid("associations", "must have an entry for the key, the value, or each"));
    }
    call.require_topic(Operation::AlterConfigs, &resource.name)?;
    let name = (&resource.name, &resource.namespace);
    if current(call, &resource).any(|it| (&it.key.resource_name, &it.key.resource_namespace) != name) {
        return Err(invalid("resourceId", "belongs to a resource with another name or namespace"));
    }

    let associations = call.attempt(!is_dry, |call| {
        let mut changed = Vec::new();
        for (change, side) in associations.into_iter().zip(sides) {
            let old = current(call, &resource).find(|old| old.key.association_type == side).cloned();
            match kind.or(change.op_type).ok_or_else(|| invalid("opType", "must be CREATE, UPSERT or DELETE"))? {
                Kind::Delete => {
                    old.map_or(Ok(()), |old| dissociate(call, old, change.cascade_lifecycle == Some(true)))?
                }
                kind => changed.extend(associate(call, &resource, change, old, kind)?.map(|schema| (side, schema))),
            }
        }
        let info = |it: &Association| match changed.iter().rfind(|(side, _)| *side == it.key.association_type) {
            Some((_, schema)) => Some(Info::of(it, schema.as_ref())),
            None => (kind.is_none() && call.may_see_association(it)).then(|| Info::of(it, None)),
        };
        Ok(current(call, &resource).filter(|_| !is_dry).filter_map(info).collect())
    })?;
    Ok(Described { resource, associations })
}

/// The resource's associations. Only a dry run can lack an id.
fn current<'a>(call: &'a Call<'_>, resource: &'a Resource) -> impl Iterator<Item = &'a Association> {
    call.state.associations().values().map(|association| &**association).filter(|it| match resource.id.as_str() {
        "" => (&it.key.resource_name, &it.key.resource_namespace) == (&resource.name, &resource.namespace),
        id => it.resource_id == id,
    })
}

/// Returns `None` if nothing changed, and otherwise the version that was registered.
fn associate(
    call: &mut Call<'_>,
    resource: &Resource,
    mut change: Change,
    old: Option<Association>,
    kind: Kind,
) -> Result<Option<Option<Version>>> {
    old.iter().try_for_each(|old| require_rights(call, old))?;
    if old.is_none() || kind == Kind::Create {
        change.fill_in(kind)?;
    }
    let new = planned(call, resource, &change, old.as_ref(), kind)?;
    let subject = &new.key.subject;
    require_rights(call, &new)?;
    if change.schema.is_some() {
        // The outcome tells whether the subject has this schema.
        call.require(Operation::Describe, subject)?;
    }
    let normalize = change.normalize == Some(true);
    let is_stored = |sent| call.look_up(subject, sent, normalize, Deleted::Hidden).map(|found| found.is_some());
    let has_news = !change.schema.as_ref().map_or(Ok(true), is_stored)?;
    match &old {
        Some(old) if *old == new && !has_news => return Ok(None),
        Some(old) => check_update(old, &new, kind)?,
        // The key lacks the resource's id, so this would replace the association of a namesake.
        None if call.state.associations().contains_key(&new.key) => return Err(already_associated(&new.key)),
        None if new.frozen && call.state.mode_in_scope(subject) != Mode::Import => {
            let latest = call.state.live_versions(subject).next_back();
            if change.schema.is_none() && (kind == Kind::Create || latest.is_some()) {
                return Err(invalid("schema", "must be provided when creating a frozen association"));
            }
            if latest.is_some_and(|latest| latest.number != 1 || has_news) {
                return Err(invalid(
                    "frozen",
                    "cannot create a frozen association when schemas already exist in the subject",
                ));
            }
        }
        None => {}
    }
    if change.schema.is_none() && !call.state.has_subject(subject, Deleted::Hidden) {
        refuse!(NoLiveVersion, "No active (non-deleted) version exists for subject '{subject}'");
    }
    check_sharing(call, &new)?;
    let sent = change.schema.filter(|_| call.state.mode_in_scope(subject) != Mode::Import);
    let register =
        |sent| call.require(Operation::Write, subject).and_then(|()| call.register(subject, sent, normalize));
    let version = sent.map(register).transpose()?;
    call.note("topic", &new.key.resource_name);
    call.note("subject", subject);
    call.write(Record::Association(new.key.clone(), Some(new)));
    Ok(Some(version))
}

/// The association that a change asks for.
fn planned(
    call: &Call<'_>,
    resource: &Resource,
    change: &Change,
    old: Option<&Association>,
    kind: Kind,
) -> Result<Association> {
    let (side, request) = (change.side()?, call.request);
    let context =
        request.context.clone().map_or_else(|| context_named(request.value("context").unwrap_or_default()), Ok)?;
    let own = resource.own_subject(side);
    let subject = match (&change.subject, old) {
        (Some(named), _) => call.state.unaliased(&context.sibling(named)),
        (None, Some(old)) if kind == Kind::Upsert => old.key.subject.clone(),
        (None, _) => own.clone(),
    };
    subject.check()?;
    let lifecycle = change.lifecycle.or(old.map(|old| old.lifecycle)).unwrap_or(Lifecycle::Weak);
    let frozen = change.frozen.or(old.map(|old| old.frozen)).unwrap_or(false);
    match lifecycle {
        Lifecycle::Weak if change.schema.is_some() => {
            Err(invalid("lifecycle", "cannot be WEAK when schema is provided"))
        }
        Lifecycle::Weak if frozen => Err(invalid("frozen", "association with lifecycle of WEAK cannot be frozen")),
        Lifecycle::Weak if subject == own => {
            Err(invalid("subject", &format!("WEAK associations need another than '{own}'")))
        }
        _ if frozen && subject != own => {
            Err(invalid("subject", &format!("frozen associations must use subject '{own}'")))
        }
        _ => Ok(()),
    }?;
    if let Some(old) = old {
        return Ok(Association {
            key: AssociationKey { subject, ..old.key.clone() },
            lifecycle,
            frozen,
            ..old.clone()
        });
    }
    let Resource { name, namespace, id, kind } = resource.clone();
    let now_ms = call.setting.now_ms;
    let guid = uuid::Builder::from_random_bytes(Md5::digest(format!("{id} {side} {now_ms}")).into()).into_uuid();
    let association_type = side.to_owned();
    Ok(Association {
        key: AssociationKey {
            resource_name: name,
            resource_namespace: namespace,
            resource_type: kind,
            association_type,
            subject,
        },
        guid: guid.to_string(),
        resource_id: id,
        lifecycle,
        frozen,
        create_ts: Some(now_ms),
        update_ts: Some(now_ms),
    })
}

fn require_rights(call: &Call<'_>, Association { key, .. }: &Association) -> Result<()> {
    call.require_topic(Operation::AlterConfigs, &key.resource_name)?;
    call.require(Operation::AlterConfigs, &key.subject)?;
    call.require_writable(&key.subject)
}

fn check_update(old: &Association, new: &Association, kind: Kind) -> Result<()> {
    if kind == Kind::Create {
        return Err(already_associated(&old.key));
    }
    let subject = &old.key.subject;
    if new.key.subject != *subject {
        return Err(invalid("subject", &format!("subject of association cannot be changed from '{subject}'")));
    }
    if new.frozen != old.frozen {
        return Err(invalid("frozen", "frozen attribute of association cannot be changed"));
    }
    require_unfrozen(old)
}

fn already_associated(AssociationKey { association_type, resource_name, .. }: &AssociationKey) -> Error {
    let message = format!("An association of type '{association_type}' already exists for resource '{resource_name}'");
    Code::ResourceAssociated.because(message)
}

fn require_unfrozen(Association { key, frozen, .. }: &Association) -> Result<()> {
    if *frozen {
        refuse!(
            AssociationFrozen,
            "The association of type '{}' is frozen for subject '{}'",
            key.association_type,
            key.subject
        );
    }
    Ok(())
}

/// Only weak associations share a subject.
fn check_sharing(call: &Call<'_>, new: &Association) -> Result<()> {
    let subject = &new.key.subject;
    let mut others = call.state.associations().values().filter(|it| it.key.subject == *subject && it.guid != new.guid);
    match new.lifecycle {
        Lifecycle::Strong if others.next().is_some() => {
            refuse!(SubjectAssociated, "An association already exists for subject '{subject}'")
        }
        Lifecycle::Weak if others.any(|other| other.lifecycle == Lifecycle::Strong) => {
            refuse!(SubjectStronglyAssociated, "A strong association already exists for subject '{subject}'")
        }
        _ => Ok(()),
    }
}

fn dissociate(call: &mut Call<'_>, old: Association, cascades: bool) -> Result<()> {
    require_rights(call, &old)?;
    if !cascades {
        require_unfrozen(&old)?;
    }
    let subject = old.key.subject.clone();
    call.note("topic", &old.key.resource_name);
    call.note("subject", &subject);
    call.write_all([Record::Association(old.key, None)])?;
    if cascades && old.lifecycle == Lifecycle::Strong && call.state.mode_in_scope(&subject) != Mode::Import {
        call.require(Operation::Delete, &subject)?;
        call.delete_subject(&subject, false)?;
        call.delete_subject(&subject, true)?;
    }
    Ok(())
}
