//! Tells the operator when the limit on open files is too low.

use std::time::{Duration, Instant};

use thalweg_messages::admin::Concern;
use thalweg_storage::io::descriptors;

use crate::cores::Shared;

const SUBJECT: &str = "open files";
/// The concern outlasts storage's last wait by this time.
const CONCERN_TIME: Duration = Duration::from_secs(10);

/// Owned by the first core.
#[derive(Default)]
pub(super) struct FileShortage {
    retries_seen: u64,
    last_retry: Option<Instant>,
}

impl FileShortage {
    pub(super) fn review(&mut self, shared: &Shared, now: Instant) {
        let retries = descriptors::retries();
        if retries > self.retries_seen {
            self.retries_seen = retries;
            self.last_retry = Some(now);
            let message =
                "storage waits for file descriptors: raise `ulimit -n`, LimitNOFILE= or fs.file-max".to_owned();
            shared.concerns.raise(Concern { subject: SUBJECT.to_owned(), message, is_ailment: true });
        } else if self.last_retry.take_if(|last| now.duration_since(*last) > CONCERN_TIME).is_some() {
            shared.concerns.clear(SUBJECT);
        }
    }
}
