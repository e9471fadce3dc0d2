//! The table of routes.

use futures::future::LocalBoxFuture;

use self::Class::{Change, Login, Page, Step, Upload};
use crate::http::Reply;
use crate::pages::{
    access, connect, groups, links, nodes, overview, partitions, schemas, settings, store, tables, teams, topics,
};
use crate::problem::Result;
use crate::visit::Visit;
use crate::{login, params, records};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Class {
    /// Only GET.
    Page,
    /// A page that reads records.
    Step,
    /// GET shows a form, and POST reviews or applies it. The read-only switch refuses both.
    Change,
    /// A change whose POST has the form in its query, and a file as its body.
    Upload,
    /// GET and POST, also before a login.
    Login,
}

pub(crate) struct Route {
    /// `*` is a parameter.
    path: &'static str,
    pub(crate) class: Class,
    pub(crate) handler: for<'a> fn(&'a Visit) -> LocalBoxFuture<'a, Result<Reply>>,
}

macro_rules! routes {
    ($($path:literal $class:ident $handler:path,)*) => {
        &[$(Route { path: $path, class: $class, handler: |visit| Box::pin($handler(visit)) }),*]
    };
}

const ROUTES: &[Route] = routes! {
    "" Page overview::show,
    "partitions" Page partitions::list,
    "login" Login login::with_password,
    "login/oidc" Login login::begin_oidc,
    "login/callback" Login login::finish_oidc,
    "logout" Login login::log_out,

    "nodes" Page nodes::list,
    "nodes/*" Page nodes::show,
    "nodes/*/settings" Page settings::of_node,
    "nodes/*/alter" Change settings::alter_node,
    "nodes/*/maintenance" Change nodes::maintenance,
    "nodes/*/decommission" Change nodes::decommission,
    "nodes/*/activate" Change nodes::activate,
    "nodes/*/forget" Change nodes::forget,
    "balance" Change nodes::balance,

    "topics" Page topics::list,
    "create-topic" Change topics::create,
    "topics/*" Page topics::show,
    "topics/*/settings" Page settings::of_topic,
    "topics/*/consumers" Page topics::consumers,
    "topics/*/users" Page teams::accounts,
    "topics/*/alter" Change settings::alter_topic,
    "topics/*/add-partitions" Change topics::add_partitions,
    "topics/*/trim" Change topics::trim,
    "topics/*/delete" Change topics::delete,

    "topics/*/records" Step records::list,
    "topics/*/records/*/*" Step records::show,
    "topics/*/records/*/*/value" Step records::download_value,
    "topics/*/records/*/*/send" Change records::send_again,
    "topics/*/download" Page records::download,
    "topics/*/produce" Change records::produce,
    "topics/*/copy" Change records::copy,
    "topics/*/upload" Upload records::upload,

    "groups" Page groups::list,
    "groups/*" Page groups::show,
    "groups/*/reset" Change groups::reset,
    "groups/*/delete" Change groups::delete,
    "groups/*/letters" Step records::letters,
    "groups/*/retry" Change records::retry,

    "tables" Page tables::list,
    "tables/*" Page tables::show,

    "spaces" Page teams::list,
    "create-space" Change teams::create,
    "spaces/*" Page teams::show,
    "spaces/*/alter" Change teams::alter,
    "spaces/*/delete" Change teams::delete,
    "usage" Page teams::usage,
    "flow" Page teams::flow,

    "connect" Page connect::list,
    "connect/*/*" Page connect::show,
    "connect/*/*/pause" Change connect::pause,
    "connect/*/*/resume" Change connect::resume,
    "connect/*/*/restart" Change connect::restart,

    "links" Page links::list,
    "links/*" Page links::show,
    "store" Page store::show,
    "schemas" Page schemas::list,
    "schemas/*" Page schemas::show,
    "register-schema" Change schemas::register,
    "set-compatibility" Change schemas::set_level,

    "access" Page access::users::list,
    "access/create-user" Change access::users::create,
    "access/users/*/password" Change access::users::set_password,
    "access/users/*/delete" Change access::users::delete,
    "access/rules" Page access::rules::list,
    "access/grant" Change access::rules::grant,
    "access/revoke" Change access::rules::revoke,
    "access/check" Page access::check::show,
    "access/roles" Page access::roles::list,
    "access/roles/*" Page access::roles::show,
    "access/grant-to-role" Change access::roles::grant,
    "access/roles/*/revoke" Change access::roles::revoke,
    "access/roles/*/assign" Change access::roles::assign,
    "access/roles/*/unassign" Change access::roles::unassign,
    "access/roles/*/delete" Change access::roles::delete,
    "access/quotas" Page access::quotas::list,
    "access/set-quota" Change access::quotas::set,
    "access/delete-quota" Change access::quotas::delete,
    "access/clients" Page access::clients::list,
    "access/transactions" Page access::transactions::list,
    "access/transactions/*/abort" Change access::transactions::abort,
    "access/audit" Page access::audit::list,
};

/// The route of a path without the base, and its parameters.
pub(crate) fn find(path: &str) -> Option<(&'static Route, Vec<String>)> {
    let segments: Vec<_> = path.split_terminator('/').collect();
    let parts = |route: &Route| route.path.split_terminator('/');
    let route = ROUTES.iter().find(|route| {
        parts(route).count() == segments.len()
            && parts(route).zip(&segments).all(|(part, segment)| part == "*" || part == *segment)
    })?;
    let names = parts(route).zip(&segments).filter(|(part, _)| *part == "*").map(|(_, segment)| params::name(segment));
    Some((route, names.collect()))
}
