//! The broker as its host sees it: encrypted drives, limits, sandboxes, signals and the service manager.

mod encryption;
mod file_systems;
mod open_files;
mod recovery_memory;
mod resources;
mod seccomp;
mod service;
