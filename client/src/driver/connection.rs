//! One async connection to one broker, with several requests in flight.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use thalweg_messages::admin::{self, AdminReply, AdminRequest};
use thalweg_protocol::messages::{ApiKey, FetchRequest, ProduceRequest, ProduceResponse};
use thalweg_protocol::{FetchView, Request};
use tokio::sync::{mpsc, oneshot};

use super::pipeline::{self, Announcement, Call, Line};
use super::{BoxFuture, Stream};
use crate::{Connector, Result, Versions, fetch, frame};

/// Clones share the connection, which closes with the last one. Concurrent calls are written in the order of their
/// first polls. A broker handles them in that order, so a waiting fetch delays the calls after it.
///
/// The connection waits out throttle times (KIP-219) and renews its SASL session (KIP-368). Calls may be cancelled.
#[derive(Clone)]
pub struct Connection {
    calls: mpsc::Sender<Call>,
    line: Arc<Line>,
    versions: Arc<Versions>,
}

/// The response to a Fetch request, undecoded.
pub struct Fetched {
    frame: Bytes,
    version: i16,
    correlation_id: i32,
}

impl Fetched {
    pub fn view(&self) -> Result<FetchView<'_>> {
        fetch::view(&self.frame, self.version, self.correlation_id)
    }

    /// The bytes of [`Self::view`].
    pub fn frame(&self) -> &[u8] {
        &self.frame
    }

    /// A part of [`Self::view`], without a copy.
    pub fn share(&self, part: &[u8]) -> Bytes {
        self.frame.slice_ref(part)
    }
}

impl Connection {
    /// Negotiates versions and authenticates. `peer` names the broker in errors. After `timeout` without a byte of an
    /// awaited response, the connection fails.
    pub async fn open(stream: Box<dyn Stream>, peer: &str, connector: &Connector, timeout: Duration) -> Result<Self> {
        let line = Arc::new(Line::new(peer.to_owned(), connector.clone(), timeout));
        let ((opened, versions), (calls, queued)) = (oneshot::channel(), mpsc::channel(1));
        tokio::spawn(pipeline::run(stream, Arc::clone(&line), opened, queued));
        let versions = versions.await.map_err(|_| line.failure(ApiKey::ApiVersions as i16))?;
        Ok(Self { calls, line, versions })
    }

    /// The broker's `host:port`.
    pub fn peer(&self) -> &str {
        &self.line.peer
    }

    pub const fn versions(&self) -> &Arc<Versions> {
        &self.versions
    }

    /// Whether the connection has failed, or the broker has closed it.
    pub fn is_closed(&self) -> bool {
        self.calls.is_closed()
    }

    /// The remaining throttle time.
    pub fn throttled_for(&self) -> Duration {
        self.line.throttled_until().saturating_duration_since(Instant::now())
    }

    /// Calls in the newest version that both sides support.
    pub async fn call<Q: Request>(&self, request: &Q) -> Result<Q::Response> {
        self.call_in(request, self.versions.newest::<Q>()?).await
    }

    /// Calls in exactly this version. The request must have a response, so Produce needs `acks`.
    pub async fn call_in<Q: Request>(&self, request: &Q, version: i16) -> Result<Q::Response> {
        let (frame, correlation_id) = self.line.encode(request, version)?;
        self.line.decode::<Q>(self.exchange(Q::KEY, Call::new(Q::KEY, frame)).await?, version, correlation_id)
    }

    /// Like [`call`](Self::call), and notes the throttle time, which this response has at its end.
    pub async fn produce(&self, request: &ProduceRequest) -> Result<ProduceResponse> {
        self.call(request).await.inspect(|response| self.line.throttle(response.throttle_time_ms))
    }

    /// The request's wait does not count towards the timeout.
    pub async fn fetch(&self, request: &FetchRequest, version: i16) -> Result<Fetched> {
        self.fetch_announced(request, version, None).await
    }

    /// Like [`fetch`](Self::fetch), within a budget of memory. `pay` gets the size of a large response before that is
    /// read. If it refuses, the response is skipped.
    pub async fn fetch_paid<Payment, Refusal>(
        &self,
        request: &FetchRequest,
        version: i16,
        pay: impl Fn(usize) -> Result<Payment, Refusal>,
    ) -> Result<Result<(Fetched, Payment), Refusal>> {
        let (announce, announced) = oneshot::channel();
        let pay_ahead = async {
            let Announcement { size_bytes, admit } = announced.await.ok()?;
            let paid = pay(size_bytes);
            if paid.is_ok() {
                let _ = admit.send(());
            }
            Some(paid)
        };

        let (fetched, paid) = tokio::join!(self.fetch_announced(request, version, Some(announce)), pay_ahead);
        if let Some(Err(refusal)) = paid {
            return Ok(Err(refusal));
        }
        let fetched = fetched?;
        let paid = paid.unwrap_or_else(|| pay(fetched.frame.len()));
        Ok(paid.map(|payment| (fetched, payment)))
    }

    async fn fetch_announced(
        &self,
        request: &FetchRequest,
        version: i16,
        announce: Option<oneshot::Sender<Announcement>>,
    ) -> Result<Fetched> {
        let (frame, correlation_id) = self.line.encode(request, version)?;
        let (mut call, response) = Call::new(FetchRequest::KEY, frame);
        call.awaited.wait = Duration::from_millis(request.max_wait_ms.try_into().unwrap_or(0));
        call.awaited.size_max_bytes = fetch::response_size_max_bytes(request.max_bytes);
        call.awaited.announce = announce;
        let frame = self.exchange(FetchRequest::KEY, (call, response)).await?;
        let fetched = Fetched { frame, version, correlation_id };
        self.line.throttle(fetched.view()?.throttle_time_ms);
        Ok(fetched)
    }

    /// Calls Thalweg's own admin API. Returns `None` if the broker lacks it.
    pub fn call_admin<'a>(&'a self, request: &'a AdminRequest) -> BoxFuture<'a, Result<Option<AdminReply>>> {
        Box::pin(async move {
            if !self.versions.serves(admin::API_KEY) {
                return Ok(None);
            }
            let correlation_id = self.line.next_correlation_id();
            let call = Call::new(admin::API_KEY, frame::encode_admin(request, correlation_id)?);
            frame::decode_admin(self.exchange(admin::API_KEY, call).await?, correlation_id).map(Some)
        })
    }

    fn exchange(
        &self,
        api_key: i16,
        (call, response): (Call, oneshot::Receiver<Bytes>),
    ) -> BoxFuture<'_, Result<Bytes>> {
        Box::pin(async move {
            self.calls.send(call).await.map_err(|_| self.line.failure(api_key))?;
            response.await.map_err(|_| self.line.failure(api_key))
        })
    }
}
