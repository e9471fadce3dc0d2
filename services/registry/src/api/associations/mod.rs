//! The routes that read `/associations`. Serializers ask here for a topic's subject.

mod change;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub(super) use self::change::{create, delete, mutate_batch, upsert};
use super::view::View;
use super::{Call, Response};
use crate::error::{Code, Error, Result, refuse};
use crate::limits::{BATCH_ENTRIES_MAX, BATCH_RESULTS_MAX, PAGE_ENTRIES_MAX};
use crate::model::lenient::or_default;
use crate::model::{Association, AssociationKey, Lifecycle, Subject, Version};

/// The only type of resource.
const TOPIC: &str = "topic";
/// As a namespace or a name, it matches all.
const ANY: &str = "-";

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct Resource {
    #[serde(rename = "resourceName", deserialize_with = "or_default", skip_serializing_if = "String::is_empty")]
    name: String,
    #[serde(rename = "resourceNamespace", deserialize_with = "or_default", skip_serializing_if = "String::is_empty")]
    namespace: String,
    #[serde(rename = "resourceId", deserialize_with = "or_default", skip_serializing_if = "String::is_empty")]
    id: String,
    #[serde(rename = "resourceType", deserialize_with = "or_default")]
    kind: String,
}

impl Resource {
    fn kind(&self) -> &str {
        if self.kind.is_empty() { TOPIC } else { &self.kind }
    }
}

/// An empty member matches all.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Query {
    #[serde(flatten)]
    resource: Resource,
    #[serde(deserialize_with = "or_default")]
    association_types: BTreeSet<String>,
    lifecycle: Option<Lifecycle>,
}

impl Query {
    fn of(call: &Call<'_>, resource: Resource) -> Result<Self> {
        let request = call.request;
        Ok(Self {
            resource: Resource { kind: request.value("resourceType").unwrap_or_default().to_owned(), ..resource },
            association_types: request.values("associationType").map(str::to_owned).collect(),
            lifecycle: request.parsed("lifecycle")?,
        })
    }

    /// The matches that the user may see.
    fn run<'a>(&'a self, call: &'a Call<'_>) -> impl Iterator<Item = &'a Association> {
        self.matches(call).filter(|it| call.may_see_association(it))
    }

    /// A name counts beside an id, because anybody may have used that id first.
    fn matches<'a>(&'a self, call: &'a Call<'_>) -> impl Iterator<Item = &'a Association> {
        let Resource { name, namespace, id, .. } = &self.resource;
        let name = Some(name).filter(|name| !name.is_empty() && *name != ANY);
        let first = AssociationKey { resource_name: name.cloned().unwrap_or_default(), ..AssociationKey::default() };
        let named = call.state.associations().range(first..).map(|(_, association)| &**association);
        named.take_while(move |it| name.is_none_or(|name| it.key.resource_name == *name)).filter(move |it| {
            ["", &it.resource_id].contains(&id.as_str())
                && ["", ANY, &it.key.resource_namespace].contains(&namespace.as_str())
                && it.key.resource_type == self.resource.kind()
                && (self.association_types.is_empty() || self.association_types.contains(&it.key.association_type))
                && self.lifecycle.is_none_or(|lifecycle| lifecycle == it.lifecycle)
        })
    }
}

fn list(call: &Call<'_>, resource: Resource, subject: Option<Subject>) -> Result<Response> {
    let query = Query::of(call, resource)?;
    let found = query.run(call).filter(|it| subject.as_ref().is_none_or(|subject| it.key.subject == *subject));
    Response::json(&call.request.page(found, PAGE_ENTRIES_MAX)?)
}

pub(super) fn by_name(call: &mut Call<'_>) -> Result<Response> {
    let (namespace, name) = (call.request.parameter(0).to_owned(), call.request.parameter(1).to_owned());
    list(call, Resource { name, namespace, ..Resource::default() }, None)
}

pub(super) fn by_id(call: &mut Call<'_>) -> Result<Response> {
    list(call, Resource { id: call.request.parameter(0).to_owned(), ..Resource::default() }, None)
}

pub(super) fn by_subject(call: &mut Call<'_>) -> Result<Response> {
    list(call, Resource::default(), Some(call.state.unaliased(&call.request.subject())))
}

/// A resource with its associations.
#[derive(Serialize)]
struct Described {
    #[serde(flatten)]
    resource: Resource,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    associations: Vec<Info>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Info {
    subject: Subject,
    association_type: String,
    lifecycle: Lifecycle,
    frozen: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema: Option<Shown>,
}

struct Shown(Subject, Version);

impl Serialize for Shown {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        View::of(&self.0, &self.1).serialize(serializer)
    }
}

impl Info {
    fn of(association: &Association, schema: Option<&Version>) -> Self {
        let AssociationKey { subject, association_type, .. } = association.key.clone();
        let schema = schema.map(|version| Shown(subject.clone(), version.clone()));
        Self { subject, association_type, lifecycle: association.lifecycle, frozen: association.frozen, schema }
    }
}

#[derive(Deserialize)]
struct Batch<T> {
    requests: Option<Vec<T>>,
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Entry {
    Result(Described),
    Error(Error),
}

/// Each entry succeeds or fails on its own.
fn answer_batch<T>(batch: Batch<T>, mut answer: impl FnMut(T) -> Result<Described>) -> Result<Response> {
    let requests = batch.requests.filter(|requests| (1..=BATCH_ENTRIES_MAX).contains(&requests.len()));
    let requests =
        requests.ok_or_else(|| invalid("requests", &format!("must have 1 to {BATCH_ENTRIES_MAX} entries")))?;
    let results: Vec<_> =
        requests.into_iter().map(|request| answer(request).map_or_else(Entry::Error, Entry::Result)).collect();
    Ok(Response { status: 207, ..Response::json(&BTreeMap::from([("results", results)]))? })
}

fn invalid(property: &str, why: &str) -> Error {
    Code::InvalidAssociation
        .because(format_args!("The association specified an invalid value for property '{property}': {why}"))
}

pub(super) fn get_batch(call: &mut Call<'_>) -> Result<Response> {
    let with_schemas = call.request.flag("includeSchemas");
    let mut results = 0;
    answer_batch(call.request.json()?, |query: Query| {
        let mut resource = Resource { kind: query.resource.kind().to_owned(), ..query.resource.clone() };
        if resource.id.is_empty() && (resource.name.is_empty() || resource.namespace.is_empty()) {
            return Err(invalid(
                "resourceId",
                "either resourceId, or resourceName and resourceNamespace, must be specified",
            ));
        }
        if results >= BATCH_RESULTS_MAX {
            refuse!(BadRequest, "The earlier entries have {BATCH_RESULTS_MAX} associations: send fewer.");
        }
        let found: Vec<_> = query.run(call).take(PAGE_ENTRIES_MAX).collect();
        results += found.len();
        if let Some(Association { key, resource_id, .. }) = found.first() {
            (resource.name, resource.namespace) = (key.resource_name.clone(), key.resource_namespace.clone());
            resource.id.clone_from(resource_id);
        }
        let latest = |it: &Association| call.state.live_versions(&it.key.subject).next_back().filter(|_| with_schemas);
        Ok(Described { resource, associations: found.into_iter().map(|it| Info::of(it, latest(it))).collect() })
    })
}

/// The filter of `/schemas` by associations.
pub(super) struct Filter<'a> {
    /// The associations of the requested types. `None` if nothing is filtered.
    by_subject: Option<BTreeMap<&'a Subject, Vec<&'a Association>>>,
    /// `NONE` asks for subjects without associations.
    lifecycles: BTreeSet<&'a str>,
}

impl<'a> Filter<'a> {
    pub(super) fn of(call: &'a Call<'_>) -> Self {
        let (kind, types) =
            (call.request.value("resourceType"), call.request.values("associationType").collect::<BTreeSet<_>>());
        let lifecycles: BTreeSet<_> = call.request.values("lifecycle").collect();
        let by_subject = (kind.is_some() || !types.is_empty() || !lifecycles.is_empty()).then(|| {
            let mut by_subject = BTreeMap::<_, Vec<_>>::new();
            for (key, association) in call.state.associations() {
                if kind.is_none_or(|kind| kind == key.resource_type)
                    && (types.is_empty() || types.contains(key.association_type.as_str()))
                    && call.may_see_association(association)
                {
                    by_subject.entry(&key.subject).or_default().push(&**association);
                }
            }
            by_subject
        });
        Self { by_subject, lifecycles }
    }

    /// The associations to show with a subject, or `None` if it is left out.
    pub(super) fn of_subject(&self, subject: &Subject) -> Option<Vec<&'a Association>> {
        let Some(by_subject) = &self.by_subject else { return Some(Vec::new()) };
        let Some(all) = by_subject.get(subject) else { return self.lifecycles.contains("NONE").then(Vec::new) };
        let is_wanted = |it: &&Association| {
            self.lifecycles.is_empty() || self.lifecycles.contains(it.lifecycle.to_string().as_str())
        };
        Some(all.iter().copied().filter(is_wanted).collect::<Vec<_>>()).filter(|wanted| !wanted.is_empty())
    }
}
