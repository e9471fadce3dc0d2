//! The wiring of `thalwegd`: the server, its services, and the order of their start. `ARCHITECTURE.md` is the map.

mod allocator;
mod arguments;
mod health;
pub mod process;
mod settings;
mod signals;

pub use self::allocator::Allocator;

/// The services of `thalwegd`, in the order of their start.
pub const SERVICES: &[thalweg_service::Prepare] = &[
    thalweg_registry::prepare,
    |_| Ok(Box::new(thalweg_link::start)),
    |_| Ok(Box::new(thalweg_remote::start)),
    thalweg_console::prepare,
    thalweg_proxy::prepare,
    |config| thalweg_tables::prepare(config, TABLES_NEIGHBOURS),
];

const TABLES_NEIGHBOURS: thalweg_tables::Neighbours =
    thalweg_tables::Neighbours { open_files: thalweg_remote::open_files, masks_any: thalweg_console::masks_any };

/// The jobs that the services give to decoders.
const DECODER_JOBS: &[&[thalweg_decoder::child::Handler]] =
    &[thalweg_registry::JOBS, thalweg_console::JOBS, thalweg_proxy::JOBS, thalweg_tables::JOBS];
