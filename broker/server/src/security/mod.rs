//! Client authentication and authorization. Credentials, ACLs and quotas are part of the cluster's metadata
//! ([`thalweg_model::metadata::SecurityImage`]).

pub mod acl;
pub(crate) mod renewal;
pub mod sasl;
pub mod tls;
pub(crate) mod token_index;
pub mod tokens;
