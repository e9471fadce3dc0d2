//! The console's limits and waits. `docs/operations/console.md` states those that users meet.

use std::sync::Arc;
use std::time::Duration;

use thalweg_schema::limits::DecodeBudget;
use thalweg_service::http::BodyMemory;
use tokio::sync::Semaphore;

pub(crate) const BODY_BYTES_MAX: usize = 16 << 20;
/// A form's fields as HTML. It fits the largest schema of usual text. A page that repeats them is copied several times.
pub(crate) const FORM_BYTES_MAX: usize = 10 << 20;
/// The lines or words of a field that holds a list.
pub(crate) const LIST_ITEMS_MAX: usize = 10_000;
const RESPONSES_BYTES_MAX: usize = 64 << 20;

/// The threads that wait for decoders.
pub(crate) const WORKERS: usize = 2;
/// A request to a node, for a page and for a change.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(5);
pub(crate) const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
/// The visitors whose connections to the nodes stay open between their requests.
pub(crate) const CLIENTS_KEPT_MAX: usize = 32;

pub(crate) const PAGE_ROWS: usize = 50;
/// Longer text is cut in a table.
pub(crate) const CELL_CHARACTERS_MAX: usize = 260;
/// Longer records and schemas are cut on their page.
pub(crate) const CODE_BYTES_MAX: usize = 24 << 10;

pub(crate) const FETCH_BYTES: usize = 1 << 20;
/// One batch, decompressed.
pub(crate) const BATCH_BYTES_MAX: usize = 32 << 20;
/// A larger key or value is not decoded.
pub(crate) const DECODED_BYTES_MAX: usize = 1 << 20;
pub(crate) const DECODED_BUDGET: DecodeBudget = DecodeBudget(32 << 20);
pub(crate) const COPIED_BYTES_MAX: u64 = 1 << 30;
pub(crate) const UPLOADED_RECORDS_MAX: usize = 200_000;

/// Work beyond these waits for its turn, unless a comment says that it is refused.
pub(crate) struct Budgets {
    /// Bytes of request bodies. Refused.
    pub(crate) bodies: Arc<BodyMemory>,
    /// Bytes of pages that their browsers have yet to read. Refused.
    pub(crate) responses: Arc<BodyMemory>,
    /// Pages that are being made.
    pub(crate) pages: Semaphore,
    /// Steps of searches and live views. They have places of their own, so that they cannot hold up other pages.
    pub(crate) steps: Semaphore,
    /// Fetches in flight, in places of [`FETCH_PLACE_BYTES`].
    pub(crate) fetches: Arc<Semaphore>,
    /// Downloads, uploads and copies. Refused.
    pub(crate) transfers: Arc<Semaphore>,
}

pub(crate) const FETCH_PLACES: u32 = 3;
/// A topic with larger batches takes several places.
pub(crate) const FETCH_PLACE_BYTES: usize = 8 << 20;

impl Budgets {
    pub(crate) fn new() -> Self {
        Self {
            bodies: BodyMemory::new(2 * BODY_BYTES_MAX),
            responses: BodyMemory::new(RESPONSES_BYTES_MAX),
            pages: Semaphore::new(16),
            steps: Semaphore::new(32),
            fetches: Arc::new(Semaphore::new(FETCH_PLACES as usize)),
            transfers: Arc::new(Semaphore::new(2)),
        }
    }
}
