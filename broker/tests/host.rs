//! The broker as its host sees it: encrypted drives, limits, sandboxes, signals and the service manager.

mod encryption;
mod open_files;
mod resources;
mod service;
