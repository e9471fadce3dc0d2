//! Awaiting many futures at once.

use std::pin::Pin;

/// Like `futures::future::join_all`, at the cost of an allocation for each future. That function is compiled again for
/// each type of future, in about 10 KB of code. This one shares it, which shortens the broker's build.
pub fn join_all<F: Future>(futures: impl IntoIterator<Item = F>) -> impl Future<Output = Vec<F::Output>> {
    join(futures.into_iter().collect())
}

async fn join<F: Future>(futures: Vec<F>) -> Vec<F::Output> {
    let mut outputs: Vec<Option<F::Output>> = futures.iter().map(|_| None).collect();
    let mut erased: Vec<Pin<Box<dyn Future<Output = ()> + '_>>> = Vec::with_capacity(futures.len());
    for (future, output) in futures.into_iter().zip(&mut outputs) {
        erased.push(Box::pin(async move { *output = Some(future.await) }));
    }
    futures::future::join_all(erased).await;
    outputs.into_iter().flatten().collect()
}
