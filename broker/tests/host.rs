//! The broker as its host sees it: limits, sandboxes, signals and the service manager.

mod resources;
mod service;
