//! The broker as its host sees it: encrypted drives, limits, sandboxes, signals and the service manager.

mod encryption;
mod open_files;
mod recovery_memory;
mod resources;
mod service;
