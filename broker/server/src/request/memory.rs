//! The memory that a request holds, from its first bytes until its response is ready.

use std::cell::{Cell, RefCell};

use thalweg_model::limits::ELEMENT_PRICE_BYTES;
use thalweg_reactor::{Budget, Permit};

use super::{Allowance, ResponseRecords};
use crate::cores::large_memory::Share;

/// The tasks of a request without a connection, and the receive buffer that its frame keeps.
const ORPHAN_BYTES: usize = 8 << 10;

/// A request's budget permits, shared by the connection and the handler.
pub struct RequestMemory {
    /// Covers the received frame.
    received: Cell<Option<Permit>>,
    /// Covers the decoded form of a usual request, and its results.
    decoded: RefCell<Option<Permit>>,
    /// Covers the state that the request keeps while it waits.
    waiting: Cell<Option<Permit>>,
    /// Covers the records of the response.
    reserved: Cell<Option<ResponseRecords>>,
    /// Present if the request or its response is large.
    large: RefCell<Option<Box<LargeShares>>>,
    /// Present after the handler has asked for it.
    allowance: RefCell<Option<Allowance>>,
    /// Set when the body is decoded.
    pub(crate) size: Cell<BodySize>,
}

/// The measures of a request's body.
#[derive(Clone, Copy)]
pub(crate) struct BodySize {
    pub(crate) elements: usize,
    pub(crate) bytes: usize,
}

#[derive(Default)]
pub(crate) struct LargeShares {
    request: Option<Share>,
    response: Option<Share>,
}

impl LargeShares {
    /// Keeps only the memory of the encoded response.
    pub(crate) fn shrink_to(&mut self, size_bytes: usize) {
        for share in [&mut self.request, &mut self.response].into_iter().flatten() {
            share.shrink_to(size_bytes);
        }
    }
}

/// The memory that a response holds while it is sent.
pub(crate) struct ResponseMemory {
    pub(crate) reserved: Option<ResponseRecords>,
    pub(crate) large: Option<Box<LargeShares>>,
}

impl RequestMemory {
    pub(crate) const fn new(received: Permit) -> Self {
        Self {
            received: Cell::new(Some(received)),
            decoded: RefCell::new(None),
            waiting: Cell::new(None),
            reserved: Cell::new(None),
            large: RefCell::new(None),
            allowance: RefCell::new(None),
            size: Cell::new(BodySize { elements: 0, bytes: 0 }),
        }
    }

    /// Whether an earlier attempt has paid for the request.
    pub(super) fn is_paid(&self) -> bool {
        self.decoded.borrow().is_some() || self.large.borrow().as_ref().is_some_and(|large| large.request.is_some())
    }

    pub(super) fn cover_usual(&self, permit: Permit) {
        self.decoded.replace(Some(permit));
    }

    pub(super) fn cover_large(&self, share: Share) {
        self.large.borrow_mut().get_or_insert_default().request = Some(share);
    }

    pub(super) fn cover_response(&self, share: Option<Share>) {
        self.large.borrow_mut().get_or_insert_default().response = share;
    }

    /// Whether the request or its response is too large to be handled in one step.
    pub fn is_large(&self) -> bool {
        self.large.borrow().is_some()
    }

    pub(super) fn is_response_covered(&self) -> bool {
        self.large.borrow().as_ref().is_some_and(|large| large.response.is_some())
    }

    pub(super) fn allowance(&self, first: impl FnOnce() -> Allowance) -> Allowance {
        self.allowance.borrow_mut().get_or_insert_with(first).clone()
    }

    /// The limit of the allowance, if a payment has failed.
    pub(super) fn exhausted_limit_bytes(&self) -> Option<usize> {
        self.allowance.borrow().as_ref().filter(|allowance| allowance.is_exhausted()).map(Allowance::limit_bytes)
    }

    /// Releases the memory of an attempt's response. The request stays paid for.
    pub(super) fn forget_attempt(&self) {
        self.allowance.take();
        self.cover_response(None);
    }

    /// Tries to reserve `bytes` of `budget`, which waiting requests share. On false, the handler must respond
    /// immediately.
    pub fn may_wait(&self, budget: &Budget, bytes: usize) -> bool {
        let permit = budget.try_take(bytes);
        let may = permit.is_some();
        self.waiting.set(permit);
        may
    }

    /// Releases the permits for the frame and its decoded form. Call it after dropping both.
    pub fn let_go(&self) {
        self.received.take();
        self.decoded.take();
        if let Some(large) = self.large.borrow_mut().as_mut() {
            large.request = None;
        }
    }

    /// The request outlasts its connection, so its frame's permit now covers what counted as the connection's memory.
    pub(crate) fn pay_without_connection(&self) {
        let unpaid_elements = if self.is_paid() { 0 } else { self.size.get().elements };
        let mut received = self.received.take();
        if let Some(permit) = &mut received {
            permit.overdraw(ORPHAN_BYTES + unpaid_elements * ELEMENT_PRICE_BYTES);
        }
        self.received.set(received);
    }

    /// Passes the reservation of the response's records to the connection.
    pub(crate) fn attach_records(&self, reserved: Option<ResponseRecords>) {
        self.reserved.set(reserved);
    }

    /// Releases all permits once the response is ready, and returns the response's own reservations.
    pub(crate) fn release(&self) -> ResponseMemory {
        let large = self.large.take();
        self.let_go();
        self.waiting.take();
        ResponseMemory { reserved: self.reserved.take(), large }
    }
}
