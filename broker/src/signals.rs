//! SIGTERM and SIGINT stop the node. SIGHUP reopens its log and reloads its certificates.

use std::sync::Arc;
use std::{io, thread};

use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use thalweg_server::cores::Shared;
use thalweg_server::logging;

/// Holds SIGHUP from its creation on, so that the signal cannot end a process that is still starting.
pub(crate) struct Handler(Signals);

impl Handler {
    pub(crate) fn install() -> io::Result<Self> {
        Signals::new([SIGHUP]).map(Self)
    }

    /// Starts the thread that acts on the signals. The first SIGTERM or SIGINT stops the node cleanly. A second ends
    /// the process at once, which loses nothing either.
    pub(crate) fn start(self, shared: Arc<Shared>) -> io::Result<()> {
        let Self(mut signals) = self;
        signals.add_signal(SIGTERM)?;
        signals.add_signal(SIGINT)?;
        let handle = move || {
            for signal in signals.forever() {
                if signal == SIGHUP {
                    logging::reopen();
                    shared.tls.reload();
                    tracing::info!("reloaded on SIGHUP");
                } else if shared.ask_to_stop() {
                    logging::flush();
                    std::process::exit(128 + signal);
                } else {
                    tracing::info!(signal, "stopping");
                }
            }
        };
        thread::Builder::new().name("signals".to_owned()).spawn(handle).map(drop)
    }
}
