//! The pages, by section. `records/` has those of a topic's records.

pub(crate) mod access;
pub(crate) mod connect;
pub(crate) mod groups;
pub(crate) mod links;
pub(crate) mod nodes;
pub(crate) mod overview;
pub(crate) mod partitions;
mod runbooks;
pub(crate) mod schemas;
pub(crate) mod settings;
pub(crate) mod store;
pub(crate) mod tables;
pub(crate) mod teams;
pub(crate) mod topics;
