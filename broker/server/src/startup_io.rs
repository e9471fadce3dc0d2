//! Runs storage's futures before the cores exist.

use std::cell::Cell;
use std::rc::Rc;

use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use rustix::process::{Resource, getrlimit};

/// Runs a future to completion on this thread, before the cores exist.
///
/// # Errors
/// If the kernel cannot create an `io_uring`.
pub(crate) fn run_alone<F>(future: F) -> Result<F::Output, String>
where
    F: Future<Output: 'static> + 'static,
{
    let output = Rc::new(Cell::new(None));
    let slot = Rc::clone(&output);
    run_boxed(future.map(move |value| slot.set(Some(value))).boxed_local())?;

    Ok(output.take().expect("the reactor ran the future to its end"))
}

/// All callers share this copy of the reactor's start.
fn run_boxed(future: LocalBoxFuture<'static, ()>) -> Result<(), String> {
    thalweg_reactor::run(future).map_err(|error| format!("cannot start a reactor: {}", explain_ring_error(&error, 1)))
}

/// The cause of a reactor's failure to start, and its remedy. The process needs `cores` rings.
pub(crate) fn explain_ring_error(error: &std::io::Error, cores: usize) -> String {
    thalweg_host::explain_ring_error(error, getrlimit(Resource::Memlock).current.unwrap_or(u64::MAX), cores)
}
