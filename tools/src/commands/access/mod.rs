//! Users, rights and quotas: `thalweg user`, `acl`, `role`, `quota` and `token`.

pub(crate) mod acl;
mod import;
mod kafka_dump;
pub(crate) mod quota;
pub(super) mod rights;
pub(crate) mod role;
mod rules;
pub(crate) mod token;
mod unknown;
pub(crate) mod user;

use thalweg_admin::access::{principal, roles};
