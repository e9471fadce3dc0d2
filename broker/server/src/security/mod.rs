//! Client authentication and authorization. Credentials, ACLs and quotas are part of the cluster's metadata
//! ([`thalweg_model::metadata::SecurityImage`]).

pub mod sasl;
pub(crate) mod token_index;
