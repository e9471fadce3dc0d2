//! The broker as its host sees it: encrypted drives, limits and sandboxes.

mod encryption;
mod file_systems;
mod open_files;
mod recovery_memory;
mod resources;
mod seccomp;
