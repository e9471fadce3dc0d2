//! The async consumer, for any number of topics, without a group.

use std::future::poll_fn;
use std::ops::ControlFlow;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use thalweg_protocol::records::Record;
use tokio::time::timeout_at;

use super::{BoxFuture, Client, Connection, Fetched};
use crate::consumer::{Config, Leader, Notice, Origin, Reader, Selection, Start};
use crate::{Result, fetch};

/// It has a connection of its own to each leader, with one fetch in flight.
pub struct Consumer {
    client: Client,
    reader: Reader<Link>,
    /// The leader whose response was handled last. The search for the next response starts after it.
    last_served: i32,
}

/// A leader's id, and the outcome of its fetch.
type Response = (i32, Result<Fetched>);

enum Link {
    Opening(BoxFuture<'static, Result<Connection>>),
    Idle(Connection),
    Fetching(Connection, BoxFuture<'static, Result<Fetched>>),
}

impl Consumer {
    pub fn assign(client: &Client, selection: Selection, config: Config, start: Start) -> Self {
        Self { client: client.clone(), reader: Reader::new(selection, config, Some(start)), last_served: 0 }
    }

    /// Waits up to `wait` for a response, and passes each of its records to `visit`. If `visit` breaks, the next call
    /// continues after that record. Finding leaders and offsets can take longer than `wait`.
    ///
    /// Only permanent errors are returned. Later calls retry after all others. A cancelled call loses no record.
    pub async fn poll(
        &mut self,
        wait: Duration,
        mut visit: impl FnMut(Origin<'_>, &Record) -> ControlFlow<()>,
    ) -> Result<()> {
        if let Some((id, fetched)) = self.next_response(wait).await? {
            self.last_served = id;
            self.reader.with_leader(id, |mut turn| turn.handle(&fetched?.view()?, &mut visit).map(drop))?;
        }
        self.reader.note_ends();
        Ok(())
    }

    /// Whether every partition has reached [`Config::until`].
    pub fn is_finished(&self) -> bool {
        self.reader.is_finished()
    }

    /// Whether the consumer has partitions and has read each to its last reported end.
    pub fn is_at_end(&self) -> bool {
        self.reader.is_at_end()
    }

    /// The next offset to read in a partition, once it is known.
    pub fn position(&self, origin: Origin<'_>) -> Option<i64> {
        self.reader.position(origin)
    }

    pub fn take_notices(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.reader.notices)
    }

    /// Finds leaders and offsets, then waits up to `wait` for a fetch to end.
    fn next_response(&mut self, wait: Duration) -> BoxFuture<'_, Result<Option<Response>>> {
        Box::pin(async move {
            self.reader.discover(&mut self.client).await?;
            self.reader.route(&mut self.client).await?;

            let deadline = self.reader.next_due().into_iter().fold(Instant::now() + wait, Instant::min);
            Ok(timeout_at(deadline.into(), poll_fn(|context| self.poll_leaders(context))).await.ok())
        })
    }

    /// Keeps a fetch in flight to each leader, and returns the next outcome.
    fn poll_leaders(&mut self, context: &mut Context<'_>) -> Poll<Response> {
        let mut leaders: Vec<_> = self.reader.leaders.iter_mut().collect();
        leaders.sort_by_key(|(id, _)| **id <= self.last_served);
        for (id, leader) in leaders {
            if let Poll::Ready(fetched) = poll_leader(&self.client, *id, leader, context) {
                return Poll::Ready((*id, fetched));
            }
        }
        Poll::Pending
    }
}

/// After an error, the leader must be dropped.
fn poll_leader(
    client: &Client,
    id: i32,
    leader: &mut Leader<Link>,
    context: &mut Context<'_>,
) -> Poll<Result<Fetched>> {
    loop {
        let next = match &mut leader.connection {
            None => {
                let client = client.clone();
                Link::Opening(Box::pin(async move { client.open(id).await }))
            }
            Some(Link::Opening(opening)) => Link::Idle(ready!(opening.as_mut().poll(context))?),
            Some(Link::Idle(connection)) => {
                let connection = connection.clone();
                let version = fetch::version(connection.versions(), leader.has_topic_ids())?;
                let Some(request) = leader.request(version) else { return Poll::Pending };
                Link::Fetching(connection.clone(), Box::pin(async move { connection.fetch(&request, version).await }))
            }
            Some(Link::Fetching(connection, fetching)) => {
                let fetched = ready!(fetching.as_mut().poll(context));
                leader.connection = Some(Link::Idle(connection.clone()));
                return Poll::Ready(fetched);
            }
        };
        leader.connection = Some(next);
    }
}
