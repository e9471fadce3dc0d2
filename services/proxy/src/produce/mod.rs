//! The routes that store records. Each turns its request into [`Record`]s for a [`Destination`].

mod allowance;
mod destination;
mod drafts;
mod headers;
mod producers;
pub(crate) mod raw;
pub(crate) mod stream;
pub(crate) mod v2;
pub(crate) mod v3;

use self::allowance::check_request_size;
use self::destination::Destination;
pub(crate) use self::producers::Producers;
use crate::budget::BudgetPermit;
use crate::error::Result;
use crate::http::{Call, Reservation};

/// The memory of a record or a header on its way, beside its bytes.
const OVERHEAD_BYTES: usize = 256;

type Header = (String, Option<Vec<u8>>);

#[derive(Default)]
struct Record {
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<Header>,
    partition: Option<i32>,
    /// `None` is the present.
    timestamp_ms: Option<i64>,
}

impl Record {
    fn memory_bytes(&self) -> usize {
        let length = |bytes: &Option<Vec<u8>>| bytes.as_ref().map_or(0, Vec::len);
        let headers = self.headers.iter().map(|(name, value)| OVERHEAD_BYTES + name.len() + length(value));
        OVERHEAD_BYTES + length(&self.key) + length(&self.value) + headers.sum::<usize>()
    }
}

/// Pays for the conversion of a request's text, before its records and headers are built. The amount must be dropped
/// before [`Destination::store`], which pays for the result.
fn pay_for_conversion(call: &Call, records_and_headers: usize, text_bytes: usize) -> Result<BudgetPermit> {
    let budget = &call.proxy.unwritten;
    let overhead_bytes = records_and_headers * OVERHEAD_BYTES;
    check_request_size(overhead_bytes, budget.total())?;
    budget.take(overhead_bytes + text_bytes)
}

/// A request whose records are stored cannot be refused any more, so its response gets room before.
async fn reserve_response(call: &Call, bytes: usize) -> Result<Reservation> {
    check_request_size(bytes, call.proxy.unwritten.total())?;
    call.reserve(bytes).await
}
