//! Those settings of the services that the node itself acts on.

pub(super) mod console;
pub(super) mod proxy;
pub(super) mod registry;
pub(super) mod tables;
