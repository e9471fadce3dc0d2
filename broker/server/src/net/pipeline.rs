//! The queue from a connection's reader to its writer. Both run on one core, so a request passes without an allocation.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::rc::Rc;

use thalweg_reactor::Signal;

struct Shared<T> {
    queue: RefCell<VecDeque<T>>,
    /// The requests whose responses are not sent yet.
    unanswered: Cell<usize>,
    /// The reader waits until no more than these are unanswered.
    awaited: Cell<usize>,
    has_lost_an_end: Cell<bool>,
    for_writer: Signal,
    for_reader: Signal,
}

pub(super) struct ReaderEnd<T>(Rc<Shared<T>>);
pub(super) struct WriterEnd<T>(Rc<Shared<T>>);

pub(super) fn pipeline<T>() -> (ReaderEnd<T>, WriterEnd<T>) {
    let shared = Rc::new(Shared {
        queue: RefCell::default(),
        unanswered: Cell::new(0),
        awaited: Cell::new(0),
        has_lost_an_end: Cell::new(false),
        for_writer: Signal::default(),
        for_reader: Signal::default(),
    });
    (ReaderEnd(Rc::clone(&shared)), WriterEnd(shared))
}

impl<T> ReaderEnd<T> {
    pub(super) fn push(&self, request: T) {
        self.0.queue.borrow_mut().push_back(request);
        self.0.unanswered.update(|count| count + 1);
        self.0.for_writer.raise();
    }

    /// Waits until at most `count` requests are unanswered. Fails after the writer's end.
    pub(super) async fn drain_to(&self, count: usize) -> io::Result<()> {
        let shared = &self.0;
        shared.awaited.set(count);
        while !shared.has_lost_an_end.get() {
            if shared.unanswered.get() <= count {
                return Ok(());
            }
            shared.for_reader.wait(shared.for_reader.count()).await;
        }
        Err(io::ErrorKind::BrokenPipe.into())
    }
}

impl<T> WriterEnd<T> {
    /// `None` after the last request of a reader that has ended.
    pub(super) async fn next(&self) -> Option<T> {
        let shared = &self.0;
        while shared.queue.borrow().is_empty() && !shared.has_lost_an_end.get() {
            shared.for_writer.wait(shared.for_writer.count()).await;
        }
        shared.queue.borrow_mut().pop_front()
    }

    pub(super) fn note_answered(&self) {
        self.0.unanswered.update(|count| count - 1);
        if self.0.unanswered.get() <= self.0.awaited.get() {
            self.0.for_reader.raise();
        }
    }
}

impl<T> Drop for ReaderEnd<T> {
    fn drop(&mut self) {
        self.0.has_lost_an_end.set(true);
        self.0.for_writer.raise();
    }
}

impl<T> Drop for WriterEnd<T> {
    fn drop(&mut self) {
        self.0.has_lost_an_end.set(true);
        self.0.for_reader.raise();
        // The requests hold memory, and the reader may wait long for its socket.
        drop(self.0.queue.take());
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn the_writer_outlives_the_reader_but_not_the_reverse() {
        let (reader, writer) = pipeline();
        reader.push(1);
        assert!(reader.drain_to(0).now_or_never().is_none());
        assert_eq!([(); 2].map(|()| writer.next().now_or_never()), [Some(Some(1)), None]);
        writer.note_answered();
        assert!(matches!(reader.drain_to(0).now_or_never(), Some(Ok(()))));

        reader.push(2);
        drop(reader);
        assert_eq!([(); 2].map(|()| writer.next().now_or_never()), [Some(Some(2)), Some(None)]);

        let (reader, _) = pipeline::<u8>();
        assert!(matches!(reader.drain_to(1).now_or_never(), Some(Err(_))));
    }
}
