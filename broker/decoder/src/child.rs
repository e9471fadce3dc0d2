//! The decoder's own side. Its standard input is its socket.

use std::io;
use std::net::Shutdown;
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use std::process::ExitCode;
use std::sync::Arc;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::retry_on_intr;
use rustix::process::{Resource, Rlimit, setrlimit};

use crate::{Job, SchemaSource, Shelf, frame};

/// The one argument of a decoder.
pub const FLAG: &str = "--decoder";

/// Enough for the deepest schema.
const STACK_BYTES: usize = 64 << 20;

/// Runs the jobs of one type.
pub struct Handler {
    name: &'static str,
    pub(crate) run: fn(fields: &[u8], bytes: &[u8], shelf: &Shelf) -> Vec<u8>,
}

impl Handler {
    pub const fn of<J: Job>() -> Self {
        Self {
            name: J::NAME,
            run: |fields, bytes, shelf| {
                let job: J = postcard::from_bytes(fields).expect("the node has encoded this job");
                frame::encoded(&job.run(bytes, shelf))
            },
        }
    }
}

/// Runs jobs until the node closes the socket, also in the middle of one.
pub fn main(handlers: &'static [&'static [Handler]]) -> ExitCode {
    match run(handlers) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("thalwegd: only a running node can use {FLAG}: {error}");
            ExitCode::from(2)
        }
    }
}

fn run(handlers: &'static [&'static [Handler]]) -> io::Result<()> {
    let socket = Arc::new(UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?));
    socket.peer_addr()?;
    make_expendable();
    report_panics(Arc::clone(&socket));

    let for_jobs = Arc::clone(&socket);
    std::thread::Builder::new().name("decoding".to_owned()).stack_size(STACK_BYTES).spawn(move || {
        let _ = serve(&for_jobs, handlers);
        for_jobs.shutdown(Shutdown::Both)
    })?;

    // PR_SET_PDEATHSIG would fire when the thread ends that has started this process.
    retry_on_intr(|| poll(&mut [PollFd::new(&*socket, PollFlags::RDHUP)], None))?;
    Ok(())
}

/// A sandbox may refuse any of these, and none is needed for decoding.
fn make_expendable() {
    let _ = rustix::thread::set_name(c"thalweg-decoder");
    // The kernel ends a decoder before it ends the node.
    let _ = std::fs::write("/proc/self/oom_score_adj", "1000");
    // A core dump would have users' records, and a user can cause any number of them.
    let _ = setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) });
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}

/// The message of a panic can quote a record, so only its place is reported.
fn report_panics(socket: Arc<UnixStream>) {
    std::panic::set_hook(Box::new(move |panic| {
        let place = panic.location().map(ToString::to_string).unwrap_or_default();
        let within_crate =
            place.rmatch_indices('/').nth(3).map_or(place.as_str(), |(slash, _)| place.split_at(slash + 1).1);
        let _ = frame::write(&mut &*socket, [&[], format!("a panic at {within_crate}").as_bytes()]);
        std::process::abort();
    }));
}

fn serve(mut socket: &UnixStream, handlers: &[&[Handler]]) -> io::Result<()> {
    let mut shelf = Shelf::default();
    let mut buffer = Vec::new();
    loop {
        let [name, sources, fields, bytes] = frame::read(&mut socket, &mut buffer)?;
        let sources: Vec<SchemaSource> = postcard::from_bytes(sources).expect("the node has encoded these schemas");
        sources.into_iter().for_each(|source| shelf.add(&source));

        let handler = handlers.iter().copied().flatten().find(|handler| handler.name.as_bytes() == name);
        let output = (handler.expect("each job has a handler").run)(fields, bytes, &shelf);
        frame::write(&mut socket, [&output, &[]])?;
    }
}
