//! A queue with a thread for each slot, for hosts that deny io_uring.

use std::fs::File;
use std::io::{self, IoSlice};
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Instant;

use anyhow::{Context as _, Result, bail};
use rustix::io::{ReadWriteFlags, pwritev2};

use super::buffer::AlignedBuffer;
use super::queue::{COMPLETION_TIMEOUT, Operation, Queue, WAIT_TIMEOUT, check};

/// Each thread owns its buffer, and ends after this is dropped.
pub(super) struct Threads {
    slots: Vec<Sender<Order>>,
    answers: Receiver<Answer>,
    outstanding: usize,
    answered: Instant,
}

struct Order {
    operation: Operation,
    position: u64,
}

struct Answer {
    slot: usize,
    result: Result<()>,
}

impl Threads {
    pub(super) fn new(file: &File, depth: u32, size: u32) -> Result<Self> {
        let file = Arc::new(file.try_clone()?);
        let (answer_sender, answers) = channel();

        let mut slots = Vec::new();
        for slot in 0..depth as usize {
            let (order_sender, orders) = channel::<Order>();
            let file = Arc::clone(&file);
            let answer_sender = answer_sender.clone();
            let mut buffer = AlignedBuffer::incompressible(size as usize, slot as u64 + 1);
            let work = move || {
                for order in orders {
                    let transferred = order.execute(&file, buffer.bytes_mut());
                    let result = check(transferred, order.operation == Operation::Fdatasync, size as usize);
                    // The measurement may have ended with another slot's error.
                    let _ = answer_sender.send(Answer { slot, result });
                }
            };
            std::thread::Builder::new().spawn(work).context("cannot start a thread")?;
            slots.push(order_sender);
        }
        Ok(Self { slots, answers, outstanding: 0, answered: Instant::now() })
    }
}

impl Order {
    fn execute(&self, file: &File, buffer: &mut [u8]) -> io::Result<usize> {
        match self.operation {
            Operation::Read => file.read_at(buffer, self.position),
            Operation::Write => file.write_at(buffer, self.position),
            Operation::WriteDsync => Ok(pwritev2(file, &[IoSlice::new(buffer)], self.position, ReadWriteFlags::DSYNC)?),
            Operation::WriteLinked => {
                let written = file.write_at(buffer, self.position)?;
                file.sync_data()?;
                Ok(written)
            }
            Operation::Fdatasync => file.sync_data().map(|()| 0),
        }
    }
}

impl Queue for Threads {
    fn start(&mut self, slot: usize, operation: Operation, position: u64) -> Result<()> {
        let Some(orders) = self.slots.get(slot) else { bail!("there is no slot {slot}") };
        orders.send(Order { operation, position }).context("a slot's thread has ended")?;
        self.outstanding += 1;
        Ok(())
    }

    fn wait(&mut self, done: &mut Vec<usize>) -> Result<()> {
        let first = self.answers.recv_timeout(WAIT_TIMEOUT).ok();
        for answer in first.into_iter().chain(self.answers.try_iter()) {
            self.answered = Instant::now();
            self.outstanding -= 1;
            answer.result?;
            done.push(answer.slot);
        }

        if self.answered.elapsed() > COMPLETION_TIMEOUT && self.is_busy() {
            bail!("the device has not responded for {} s", COMPLETION_TIMEOUT.as_secs());
        }
        Ok(())
    }

    fn is_busy(&self) -> bool {
        self.outstanding > 0
    }
}
