//! Pays for a request before it is decoded, and for its response before that is built
//! (docs/internals/adr/0071-paying-for-responses.md). Large ones are decoded and encoded on a worker.

use std::any::type_name;
use std::collections::BTreeMap;
use std::pin::pin;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use thalweg_model::limits::ELEMENT_PRICE_BYTES;
use thalweg_protocol::request::CheckedBody;
use thalweg_protocol::{Encodable, ErrorCode, ErrorCodes, HeaderVersion, Request};
use thalweg_reactor::unblock;

use super::memory::BodySize;
use super::{Allowance, Answer, Context, encode, refuse_unreadable};
use crate::cores::large_memory::Reserve;

/// A request up to this price, and so much of the state in its response, count as the memory of their connection.
const FREE_BYTES: usize = 128 * 1024;
/// The same for each request that waits behind an earlier one of its connection.
const QUEUED_FREE_BYTES: usize = 1024;
/// A request above this price is large. It waits for other large ones, and no usual request waits for it.
const USUAL_PRICE_MAX_BYTES: usize = 2 << 20;
/// The second allowance of a response. Many such responses are built at once.
const MEDIUM_RESPONSE_BYTES: usize = 8 << 20;

impl Context {
    /// Checks a body, waits for its memory, and decodes it. The error closes the connection.
    pub async fn take_request<R: Request + Send + 'static>(&self, body: Bytes) -> Result<R, Answer> {
        let unreadable = |error| refuse_unreadable(self, type_name::<R>(), error);
        let size_bytes = body.len();
        let body = CheckedBody::<R>::new(body, self.version).map_err(unreadable)?;
        self.memory.size.set(BodySize { elements: body.elements(), bytes: size_bytes });
        self.pay_for_request(body.elements(), size_bytes).await?;

        let request = if self.memory.is_large() { decode_apart(body).await } else { body.decode() };
        request.map_err(unreadable)
    }

    /// Waits for the memory of a request's elements with their results, and of the bytes that the handler and the
    /// response copy from it. The error closes the connection.
    pub async fn pay_for_request(&self, elements: usize, echoed_bytes: usize) -> Result<(), Answer> {
        let price_bytes = price_of(elements, echoed_bytes);
        if price_bytes <= FREE_BYTES { Ok(()) } else { self.pay_price(price_bytes).await }
    }

    /// Pays for a request that may wait behind earlier ones, which have used what is free. False if it must wait for
    /// [`Self::pay_for_queued`].
    #[inline]
    pub(crate) fn try_pay_for_queued(&self, elements: usize) -> bool {
        self.memory.size.set(BodySize { elements, bytes: 0 });
        let price_bytes = price_of(elements, 0);
        if price_bytes <= QUEUED_FREE_BYTES || self.client.requests_in_flight.get() == 0 || self.memory.is_paid() {
            return true;
        }
        self.core.budgets.decoded.try_take(price_bytes).map(|permit| self.memory.cover_usual(permit)).is_some()
    }

    pub(crate) async fn pay_for_queued(&self, elements: usize) -> Result<(), Answer> {
        if self.try_pay_for_queued(elements) { Ok(()) } else { self.pay_price(price_of(elements, 0)).await }
    }

    /// The box keeps this code out of each API's future.
    #[inline(never)]
    fn pay_price(&self, price_bytes: usize) -> LocalBoxFuture<'_, Result<(), Answer>> {
        let large = &self.core.shared.large_memory;
        let paying = async move {
            if self.memory.is_paid() {
                return Ok(());
            }
            if price_bytes <= USUAL_PRICE_MAX_BYTES {
                self.memory.cover_usual(self.core.budgets.decoded.take(price_bytes).await);
            } else if price_bytes <= large.one_max_bytes {
                self.memory.cover_large(large.requests.take(price_bytes).await);
            } else {
                self.note_error(ErrorCode::InvalidRequest);
                let limit_bytes = large.one_max_bytes;
                return Err(Answer::Close(format!(
                    "its request needs {price_bytes} bytes of memory, and thalweg.memory.bytes allows {limit_bytes}"
                )));
            }
            Ok(())
        };
        paying.boxed_local()
    }

    /// Pays for the parts of the response that come from the node's state.
    pub fn allowance(&self) -> Allowance {
        self.memory.allowance(|| Allowance::new(FREE_BYTES, self.version))
    }

    /// Waits for an allowance of this size, or for the largest. Call it before the first payment.
    pub async fn expect_response(&self, size_bytes: usize) {
        self.expect(Reserve::Medium, size_bytes).await;
    }

    /// Like [`Self::expect_response`], for a response to Metadata.
    pub async fn expect_metadata(&self, size_bytes: usize) {
        self.expect(Reserve::Metadata, size_bytes).await;
    }

    async fn expect(&self, reserve: Reserve, size_bytes: usize) {
        let large = &self.core.shared.large_memory;
        let size_bytes = size_bytes.min(large.one_max_bytes);
        let allowance = self.allowance();
        if size_bytes <= allowance.limit_bytes() {
            return;
        }

        // Two requests that kept their smaller shares could wait for each other.
        self.memory.cover_response(None);
        self.memory.cover_response(Some(Box::pin(large.take_response(reserve, size_bytes)).await));
        allowance.raise_to(size_bytes);
    }

    /// The allowance for another attempt, if this one's is exhausted and there is a larger one.
    pub(crate) fn next_allowance_bytes(&self) -> Option<usize> {
        let limit_bytes = self.memory.exhausted_limit_bytes()?;
        let steps = [MEDIUM_RESPONSE_BYTES, self.core.shared.large_memory.one_max_bytes];
        steps.into_iter().find(|step_bytes| *step_bytes > limit_bytes)
    }

    /// Frees a response that has exhausted its allowance, and waits for a fresh allowance.
    pub(crate) fn discard_for(&self, response: Box<dyn Send>, allowance_bytes: usize) -> LocalBoxFuture<'_, ()> {
        let discarding = async move {
            if self.memory.is_large() {
                unblock(move || drop(response)).await;
            } else {
                drop(response);
            }
            self.memory.forget_attempt();
            self.expect_response(allowance_bytes).await;
        };
        discarding.boxed_local()
    }

    /// Like [`Self::respond`], for a response of any size.
    pub async fn respond_paid<Response>(&self, response: Response) -> Answer
    where
        Response: Encodable + HeaderVersion + ErrorCodes + Send + 'static,
    {
        if self.memory.is_response_covered() {
            return self.respond_apart(response).await;
        }

        let version = self.version;
        // A response that cannot be encoded fails later.
        let measure = move || (response.compute_size(version).unwrap_or_default(), response);
        let (size_bytes, response) =
            if self.memory.is_large() { unblock(measure).boxed_local().await } else { measure() };
        if let Err(close) = self.pay_for_excess(size_bytes).await {
            return close;
        }
        if self.memory.is_large() { self.respond_apart(response).await } else { self.respond(&response) }
    }

    /// Waits for the memory of a response that is larger than its handler has paid for, such as a group's members in
    /// JoinGroup. The error closes the connection.
    pub async fn pay_for_excess(&self, size_bytes: usize) -> Result<(), Answer> {
        let request = self.memory.size.get();
        let paid_bytes = FREE_BYTES + price_of(request.elements, request.bytes);
        if size_bytes <= paid_bytes { Ok(()) } else { self.await_excess(size_bytes).await }
    }

    /// The box keeps this code out of each API's future.
    #[inline(never)]
    fn await_excess(&self, size_bytes: usize) -> LocalBoxFuture<'_, Result<(), Answer>> {
        let paying = async move {
            let mut taking = pin!(self.expect_response(size_bytes));
            if taking.as_mut().now_or_never().is_some() {
                return Ok(());
            }
            // The response may be the last holder of its values by then.
            if !self.memory.may_wait(&self.core.budgets.waiting, size_bytes) {
                return Err(Answer::Close(format!(
                    "its response has {size_bytes} bytes, and too many others wait for memory"
                )));
            }
            taking.await;
            Ok(())
        };
        paying.boxed_local()
    }

    /// A worker counts the response's errors, encodes it and frees it.
    pub fn respond_apart<Response>(&self, response: Response) -> LocalBoxFuture<'_, Answer>
    where
        Response: Encodable + HeaderVersion + ErrorCodes + Send + 'static,
    {
        let Self { correlation_id, version, .. } = *self;
        self.finish_apart(Box::new(move || (count_errors(&response), encode(correlation_id, version, &response))))
    }

    #[inline(never)]
    fn finish_apart(&self, work: Box<dyn FnOnce() -> (ErrorCounts, Answer) + Send>) -> LocalBoxFuture<'_, Answer> {
        let finishing = async move {
            let (errors, answer) = unblock(work).await;
            for (code, count) in errors {
                let error = ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError);
                self.timeline.note_errors(&self.core.recorder, error, count);
            }
            answer
        };
        finishing.boxed_local()
    }
}

const fn price_of(elements: usize, echoed_bytes: usize) -> usize {
    elements * ELEMENT_PRICE_BYTES + 2 * echoed_bytes
}

fn decode_apart<R: Request + Send + 'static>(
    body: CheckedBody<R>,
) -> LocalBoxFuture<'static, Result<R, thalweg_protocol::DecodeError>> {
    unblock(move || body.decode()).boxed_local()
}

type ErrorCounts = BTreeMap<i16, u64>;

fn count_errors(response: &dyn ErrorCodes) -> ErrorCounts {
    let mut counts = ErrorCounts::new();
    response.for_each_error(&mut |code| *counts.entry(code).or_default() += 1);
    counts
}
