//! The wiring of `thalwegd`: the server, its services, and the order of their start. `ARCHITECTURE.md` is the map.

mod allocator;
pub mod process;
mod signals;

/// The services of `thalwegd`, in the order of their start.
pub const SERVICES: &[thalweg_service::Start] =
    &[thalweg_registry::start, thalweg_link::start, thalweg_remote::start, thalweg_console::start];
