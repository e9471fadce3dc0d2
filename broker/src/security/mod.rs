//! Who a client is, and what it may do. The credentials, rules and limits themselves are part of the cluster's metadata
//! ([`thalweg_model::metadata::SecurityImage`]).

pub mod acl;
mod renewal;
pub mod sasl;
pub mod tls;
pub mod tokens;
