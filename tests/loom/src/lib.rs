//! Runs the reactor's own `queue.rs` and `sleep_flag.rs` in every interleaving, with the stale reads that the memory model
//! allows. arm64 has such reads, but neither x86-64 nor an emulator on it shows them. A lost wake-up is a deadlock here.

#![cfg(test)]

// `queue.rs` finds the models of its two libraries under their names.
extern crate self as futures;
extern crate self as rtrb;

mod models;
#[path = "../../../reactor/src/queue.rs"]
mod queue;
#[path = "../../../reactor/src/wake/sleep_flag.rs"]
mod sleep_flag;

use std::future::poll_fn;
use std::sync::Arc;

use loom::future::block_on;
use loom::sync::atomic::{self, Ordering, fence};
use loom::sync::mpsc;
use loom::thread;

use self::models::{Consumer, Flag as AtomicBool, Producer, PushError, RingBuffer, task};
use self::sleep_flag::SleepFlag;

/// Three preemptions keep a run to seconds.
fn check(model: fn()) {
    let mut builder = loom::model::Builder::new();
    builder.preemption_bound = builder.preemption_bound.or(Some(3));
    builder.check(model);
}

/// The work is queued without any ordering, so only the flag's fences can make it visible. A channel is the eventfd.
#[test]
fn a_reactor_never_sleeps_on_queued_work() {
    check(|| {
        let flag = Arc::new(SleepFlag::default());
        let (eventfd, signals) = mpsc::channel();
        let queues = [(); 2].map(|()| Arc::new(atomic::AtomicBool::new(false)));
        let senders = queues.clone().map(|queue| {
            let flag = Arc::clone(&flag);
            let eventfd = eventfd.clone();
            thread::spawn(move || {
                queue.store(true, Ordering::Relaxed);
                if flag.take() {
                    eventfd.send(()).unwrap();
                }
            })
        });

        let mut awaited = queues.to_vec();
        while !awaited.is_empty() {
            flag.raise();
            if !awaited.iter().any(|queue| queue.load(Ordering::Relaxed)) {
                signals.recv().unwrap();
            }
            flag.lower();
            awaited.retain(|queue| !queue.load(Ordering::Relaxed));
        }
        senders.into_iter().for_each(|sender| sender.join().unwrap());
    });
}

#[test]
fn all_values_pass_a_full_queue_in_order_before_its_end() {
    check(|| {
        let (mut sender, mut receiver) = queue::bounded(1);
        thread::spawn(move || {
            for value in [1, 2] {
                while sender.try_send(value).is_err() {
                    block_on(poll_fn(|context| sender.poll_room(context)));
                }
            }
        });

        assert_eq!([(); 3].map(|()| block_on(receiver.receive())), [Some(1), Some(2), None]);
    });
}

#[test]
fn a_waiting_sender_learns_that_the_receiver_is_gone() {
    check(|| {
        let (mut sender, receiver) = queue::bounded(1);
        sender.try_send(1).unwrap();
        thread::spawn(move || drop(receiver));

        block_on(poll_fn(|context| sender.poll_room(context)));
        assert!(sender.is_closed());
    });
}
