//! Counters and gauges: atomics that the cores write and the admin thread reads.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

/// The number of threads that can update a counter without sharing a cache line.
const STRIPES: usize = 64;

thread_local! {
    static STRIPE: usize = {
        static NEXT: AtomicUsize = AtomicUsize::new(0);
        NEXT.fetch_add(1, Ordering::Relaxed) % STRIPES
    };
}

/// A monotonic counter. Each core adds to its own cache line, and a reader sums them.
pub struct Counter(Box<[Stripe]>);

#[derive(Default)]
#[repr(align(64))]
struct Stripe(AtomicU64);

impl Default for Counter {
    fn default() -> Self {
        Self((0..STRIPES).map(|_| Stripe::default()).collect())
    }
}

/// A current value that can rise or fall.
#[derive(Default)]
pub struct Gauge(AtomicU64);

impl Counter {
    pub fn get(&self) -> u64 {
        self.0.iter().map(|stripe| stripe.0.load(Ordering::Relaxed)).sum()
    }

    #[inline]
    pub fn add(&self, count: u64) {
        if let Some(stripe) = STRIPE.with(|stripe| self.0.get(*stripe)) {
            stripe.0.fetch_add(count, Ordering::Relaxed);
        }
    }
}

impl Gauge {
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    #[inline]
    pub fn set(&self, value: u64) {
        self.0.store(value, Ordering::Relaxed);
    }
}
