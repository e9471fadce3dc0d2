//! Awaiting many futures at once.

use std::cell::RefCell;
use std::pin::Pin;

use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};

use crate::yield_if_due;

type Erased<'a> = Pin<Box<dyn Future<Output = ()> + 'a>>;

/// The size of the futures that [`join_bounded`] runs at once.
const BOUNDED_BYTES: usize = 1 << 20;
/// A longer list lets other tasks run.
const SHORT_LIST_MAX: usize = 16;

/// Like `futures::future::join_all`, at the cost of an allocation for each future. That function is compiled again for
/// each type of future, in about 10 KB of code. This one shares it, which shortens the broker's build.
pub fn join_all<F: Future>(futures: impl IntoIterator<Item = F>) -> impl Future<Output = Vec<F::Output>> {
    join(futures.into_iter().collect())
}

async fn join<F: Future>(futures: Vec<F>) -> Vec<F::Output> {
    let mut outputs: Vec<Option<F::Output>> = futures.iter().map(|_| None).collect();
    let mut erased: Vec<Erased<'_>> = Vec::with_capacity(futures.len());
    for (future, output) in futures.into_iter().zip(&mut outputs) {
        erased.push(Box::pin(async move { *output = Some(future.await) }));
    }
    futures::future::join_all(erased).await;
    outputs.into_iter().flatten().collect()
}

/// Like [`join_all`], for a list whose length a client chooses. A future can take a thousand times the bytes of its
/// element in the request, so each is created only when there is room for it. None may wait for a later one.
pub fn join_bounded<F: Future>(futures: impl IntoIterator<Item = F>) -> impl Future<Output = Vec<F::Output>> {
    join_at_most(BOUNDED_BYTES / size_of::<F>().max(1), futures)
}

/// Like [`join_bounded`], with `count` futures at once. It suits futures that join further lists.
pub async fn join_at_most<F: Future>(count: usize, futures: impl IntoIterator<Item = F>) -> Vec<F::Output> {
    let outputs = RefCell::new(Vec::new());
    let mut erased = futures.into_iter().enumerate().map(|(at, future)| -> Erased<'_> {
        let outputs = &outputs;
        outputs.borrow_mut().push(None);
        Box::pin(future.map(move |output| {
            if let Some(slot) = outputs.borrow_mut().get_mut(at) {
                *slot = Some(output);
            }
        }))
    });
    run(count.max(1), &mut erased).await;

    let slots = outputs.take();
    let mut outputs = Vec::with_capacity(slots.len());
    for (at, slot) in slots.into_iter().enumerate() {
        pace(at).await;
        outputs.extend(slot);
    }
    outputs
}

async fn run(count: usize, futures: &mut dyn Iterator<Item = Erased<'_>>) {
    let mut running = FuturesUnordered::new();
    let mut done = 0;
    for (started, future) in futures.enumerate() {
        pace(started).await;
        running.push(future);
        if running.len() == count {
            running.next().await;
        }
        // The new future takes its first step now. Otherwise thousands would take theirs in one poll.
        while let Some(Some(())) = running.next().now_or_never() {
            done += 1;
            pace(done).await;
        }
    }
    while running.next().await.is_some() {
        done += 1;
        pace(done).await;
    }
}

async fn pace(position: usize) {
    if position >= SHORT_LIST_MAX {
        yield_if_due().await;
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures::channel::oneshot;
    use futures::executor::block_on;

    use super::*;

    #[test]
    fn few_futures_exist_at_once_and_outputs_keep_their_order() {
        let (alive, most) = (&Cell::new(0), &Cell::new(0));
        // Each even future waits for the odd one after it.
        let futures = (0..500).flat_map(|pair| {
            let (sender, receiver) = oneshot::channel::<()>();
            [(2 * pair, Err(receiver)), (2 * pair + 1, Ok(sender))]
        });
        let futures = futures.map(|(number, end)| {
            alive.update(|count| count + 1);
            most.update(|most| alive.get().max(most));
            async move {
                if let Err(receiver) = end {
                    _ = receiver.await;
                    for _ in 0..100 {
                        crate::yield_now().await;
                    }
                }
                alive.update(|count| count - 1);
                number
            }
        });
        assert_eq!(block_on(join_at_most(8, futures)), (0..1000).collect::<Vec<_>>());
        assert_eq!(most.get(), 8);
    }

    #[test]
    fn each_future_starts_before_the_next_is_created() {
        let started = &Cell::new(0);
        let futures = (0..100).map(|number| {
            assert_eq!(started.get(), number);
            async move {
                started.update(|count| count + 1);
                crate::yield_now().await;
            }
        });
        assert_eq!(block_on(join_bounded(futures)).len(), 100);
    }
}
