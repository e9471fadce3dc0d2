//! The table of routes.

use Class::{ById, Heavy, Light, Write};

use super::{Call, Response, associations, compatibility, delete, lookup, read, register, settings};
use crate::error::Result;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Class {
    /// Like `Light`. The schema of an id never changes, so a hit needs only the lease.
    ById,
    /// Takes microseconds, unless a `format` is asked for.
    Light,
    /// Needs a worker.
    Heavy,
    /// With its action in the audit log.
    Write(&'static str),
}

pub(crate) struct Route {
    pub(crate) method: &'static str,
    /// `*` is a parameter.
    pub(crate) path: &'static str,
    pub(crate) class: Class,
    pub(super) handler: Handler,
}

type Handler = fn(&mut Call<'_>) -> Result<Response>;

const fn route(method: &'static str, path: &'static str, class: Class, handler: Handler) -> Route {
    Route { method, path, class, handler }
}

/// The commonest come first.
#[rustfmt::skip]
pub(crate) const ROUTES: &[Route] = &[
    route("GET", "schemas/ids/*", ById, read::by_id),
    route("GET", "schemas/guids/*", ById, read::by_guid),
    route("GET", "subjects/*/versions/*", Light, read::version),
    route("POST", "subjects/*", Heavy, lookup::answer),
    route("POST", "subjects/*/versions", Write("schema.register"), register::answer),
    route("GET", "schemas", Heavy, read::schemas),
    route("GET", "schemas/types", Light, read::types),
    route("GET", "schemas/ids/*/schema", ById, read::text_by_id),
    route("GET", "schemas/ids/*/subjects", Heavy, read::subjects_of_id),
    route("GET", "schemas/ids/*/versions", Heavy, read::versions_of_id),
    route("GET", "schemas/guids/*/ids", Heavy, read::ids_of_guid),
    route("GET", "subjects", Heavy, read::subjects),
    route("GET", "subjects/*/metadata", Heavy, read::latest_with_metadata),
    route("GET", "subjects/*/versions", Heavy, read::versions),
    route("GET", "subjects/*/versions/*/schema", Light, read::text_of_version),
    route("GET", "subjects/*/versions/*/referencedby", Heavy, read::referrers),
    route("POST", "subjects/*/versions/*/tags", Light, register::refuse_tags),
    route("DELETE", "subjects/*", Write("schema.delete"), delete::answer_subject),
    route("DELETE", "subjects/*/versions/*", Write("schema.delete"), delete::version),
    route("POST", "compatibility/subjects/*/versions", Heavy, compatibility::with_all),
    route("POST", "compatibility/subjects/*/versions/*", Heavy, compatibility::with_one),
    route("GET", "config", Light, settings::config),
    route("GET", "config/*", Light, settings::config),
    route("PUT", "config", Write("schema.set_config"), settings::set_config),
    route("PUT", "config/*", Write("schema.set_config"), settings::set_config),
    route("DELETE", "config", Write("schema.delete_config"), settings::delete_config),
    route("DELETE", "config/*", Write("schema.delete_config"), settings::delete_config),
    route("GET", "mode", Light, settings::mode),
    route("GET", "mode/*", Light, settings::mode),
    route("PUT", "mode", Write("schema.set_mode"), settings::set_mode),
    route("PUT", "mode/*", Write("schema.set_mode"), settings::set_mode),
    route("DELETE", "mode", Write("schema.delete_mode"), settings::delete_mode),
    route("DELETE", "mode/*", Write("schema.delete_mode"), settings::delete_mode),
    route("GET", "contexts", Heavy, read::contexts),
    route("DELETE", "contexts/*", Write("schema.delete_context"), delete::context),
    route("GET", "associations/resources/*/*", Heavy, associations::by_name),
    route("GET", "associations/resources/*", Heavy, associations::by_id),
    route("GET", "associations/subjects/*", Heavy, associations::by_subject),
    route("POST", "associations:batchGet", Heavy, associations::get_batch),
    route("POST", "associations", Write("schema.associate"), associations::create),
    route("PUT", "associations/resources/*", Write("schema.associate"), associations::upsert),
    route("POST", "associations:batchMutate", Write("schema.associate"), associations::mutate_batch),
    route("DELETE", "associations/resources/*", Write("schema.dissociate"), associations::delete),
    route("GET", "v1/metadata/id", Light, read::cluster),
    route("GET", "v1/metadata/version", Light, read::release),
    route("GET", "v1/metadata/deployment", Light, read::deployment),
    route("GET", "", Light, read::root),
    route("POST", "", Light, read::root),
];
