//! Requests to a registry: failover, retries, and errors with hints.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use std::{io, thread};

use rustls::ClientConfig;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use thalweg_client::io_reason;
use ureq::Agent;
use ureq::http::{Method, Request, header};
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{Connector as _, TcpConnector};

use super::address::{Endpoint, Endpoints, Login};
use super::tls::TlsConnector;
use crate::failure::Failure;

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
const ANSWER_SIZE_MAX_BYTES: u64 = 1 << 30;
pub(super) const CONNECTIONS_MAX: usize = 16;
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// A write timed out, could not be forwarded, or found no leader.
const TRANSIENT_CODES: [u32; 3] = [50002, 50003, 50004];
const ADDRESS_HINT: &str = "set its address with --registry URL or the property schema.registry.url";

pub(super) struct Client {
    agent: Agent,
    endpoints: Vec<Endpoint>,
    /// The endpoint that answered last.
    current: AtomicUsize,
    timeout: Duration,
}

#[derive(Debug)]
pub enum Error {
    /// The registry's answer. The code begins with the HTTP status.
    Refused {
        code: u32,
        message: String,
    },
    Failed(Failure),
}

#[derive(Deserialize)]
struct Refusal {
    error_code: u32,
    message: Option<String>,
}

/// An HTTP client for requests with credentials.
pub fn agent(tls: Option<Arc<ClientConfig>>, timeout: Duration) -> Agent {
    // A redirect or a proxy would take the credentials elsewhere.
    let config = Agent::config_builder()
        .timeout_global(Some(timeout))
        .http_status_as_error(false)
        .max_redirects(0)
        .max_idle_connections(CONNECTIONS_MAX)
        .max_idle_connections_per_host(CONNECTIONS_MAX)
        .proxy(None)
        .user_agent("thalweg");
    let connector = ().chain(TcpConnector::default()).chain(TlsConnector(tls));
    Agent::with_parts(config.build(), connector, DefaultResolver::default())
}

impl Client {
    pub(super) fn new(endpoints: Endpoints, timeout: Duration) -> Self {
        let agent = agent(endpoints.tls, timeout);
        Self { agent, endpoints: endpoints.list, current: AtomicUsize::new(0), timeout }
    }

    pub(super) fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Error> {
        self.call(Method::GET, path, None)
    }

    /// Retries until the timeout while the registry loads its schemas or changes its writer.
    pub(super) fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        request: Option<&Value>,
    ) -> Result<T, Error> {
        let (deadline, body) = (Instant::now() + self.timeout, request.map(Value::to_string));
        loop {
            let (endpoint, status, answer) = self.send_to_any(&method, path, body.as_deref()).map_err(Error::Failed)?;
            let error = match (status, serde_json::from_slice::<Refusal>(&answer).ok().filter(|_| status >= 400)) {
                (200, _) => return serde_json::from_slice(&answer).map_err(|error| foreign(endpoint, &error)),
                (401, refusal) => unauthenticated(endpoint, refusal.and_then(|refusal| refusal.message)),
                (_, Some(Refusal { error_code, message })) => {
                    Error::Refused { code: error_code, message: message.unwrap_or_default() }
                }
                (_, None) => foreign(endpoint, &format_args!("HTTP status {status}")),
            };
            let is_transient =
                matches!(status, 429 | 503) || error.code().is_some_and(|code| TRANSIENT_CODES.contains(&code));
            if !is_transient || Instant::now() >= deadline {
                return Err(error);
            }
            thread::sleep(RETRY_PAUSE);
        }
    }

    fn send_to_any(
        &self,
        method: &Method,
        path: &str,
        body: Option<&str>,
    ) -> Result<(&Endpoint, u16, Vec<u8>), Failure> {
        let mut failure = Failure::usage("the schema registry's URL is empty");
        let in_turn = self.endpoints.iter().enumerate().cycle().skip(self.current.load(Ordering::Relaxed));
        for (index, endpoint) in in_turn.take(self.endpoints.len()) {
            // The registry may close an idle connection just as it is used again.
            let send = || self.send(endpoint, method, path, body);
            match send().or_else(|error| if is_closed(&error) { send() } else { Err(error) }) {
                Ok((status, answer)) => {
                    self.current.store(index, Ordering::Relaxed);
                    return Ok((endpoint, status, answer));
                }
                Err(error) => failure = unreachable(&endpoint.url, &error),
            }
        }
        Err(failure)
    }

    fn send(
        &self,
        endpoint: &Endpoint,
        method: &Method,
        path: &str,
        body: Option<&str>,
    ) -> Result<(u16, Vec<u8>), ureq::Error> {
        let mut request = Request::builder().method(method).uri(format!("{}{path}", endpoint.url));
        request = request.header(header::ACCEPT, format!("{MEDIA_TYPE}, application/json"));
        if let Login::Header(value) = &endpoint.login {
            request = request.header(header::AUTHORIZATION, value);
        }
        let mut response = match body {
            Some(body) => self.agent.run(request.header(header::CONTENT_TYPE, MEDIA_TYPE).body(body)?),
            None => self.agent.run(request.body(())?),
        }?;
        let answer = response.body_mut().with_config().limit(ANSWER_SIZE_MAX_BYTES).read_to_vec()?;
        Ok((response.status().as_u16(), answer))
    }
}

fn is_closed(error: &ureq::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    matches!(error, ureq::Error::Io(error) if matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof))
}

fn unreachable(url: &str, error: &ureq::Error) -> Failure {
    let failure = |reason: &str| Failure::new(format!("cannot reach a schema registry at {url}: {reason}"));
    let is_tls = |error: &io::Error| error.get_ref().is_some_and(|inner| inner.is::<rustls::Error>());
    let other_protocol = "is that the registry's port? With TLS, its URL begins with https://";
    match error {
        ureq::Error::Timeout(_) => failure("timed out").hint("wait longer with --timeout SECONDS"),
        ureq::Error::Io(error) if is_tls(error) => Failure::new(format!("no TLS with {url}: {error}"))
            .hint("check that the registry uses TLS and that ssl.truststore.location holds the CA of its certificate"),
        ureq::Error::Io(reason) if is_closed(error) => failure(&io_reason(reason)).hint(other_protocol),
        ureq::Error::Io(error) => {
            failure(&io_reason(error)).hint(format!("thalweg.registry.listener turns it on; {ADDRESS_HINT}"))
        }
        ureq::Error::Protocol(_) => failure("the answer is not HTTP").hint(other_protocol),
        other => failure(&other.to_string()).hint(ADDRESS_HINT),
    }
}

fn foreign(endpoint: &Endpoint, problem: &dyn std::fmt::Display) -> Error {
    let message = format!("{} does not answer as a schema registry: {problem}", endpoint.url);
    Error::Failed(Failure::new(message).hint(ADDRESS_HINT))
}

fn unauthenticated(endpoint: &Endpoint, message: Option<String>) -> Error {
    const OWN_LOGIN: &str = "basic.auth.user.info=USER:PASSWORD or bearer.auth.token in the properties";
    let failure = |problem: &str| Failure::new(format!("the schema registry at {} {problem}", endpoint.url));
    Error::Failed(match &endpoint.login {
        Login::Header(_) => failure(&format!("refuses the login: {}", message.as_deref().unwrap_or("unauthorized")))
            .hint(format!("check the user and the password; {OWN_LOGIN} replace the cluster's")),
        Login::Withheld(reason) => failure("needs a login").hint(format!("{reason}; or set {OWN_LOGIN}")),
        Login::None => failure("needs a login").hint(format!("use a --profile with a user, or set {OWN_LOGIN}")),
    })
}

impl Error {
    pub const fn code(&self) -> Option<u32> {
        if let Self::Refused { code, .. } = self { Some(*code) } else { None }
    }

    /// A plain 404 means an unknown route, so it does not count.
    pub fn is_missing(&self) -> bool {
        self.code().is_some_and(|code| code / 100 == 404)
    }

    /// Confluent's code was 409 before 8.2.
    pub const fn is_incompatible(&self) -> bool {
        matches!(self.code(), Some(409 | 40901))
    }
}

/// Turns "not found" into `None`.
pub trait Optional<T> {
    fn optional(self) -> Result<Option<T>, Error>;
}

impl<T> Optional<T> for Result<T, Error> {
    fn optional(self) -> Result<Option<T>, Error> {
        self.map(Some).or_else(|error| if error.is_missing() { Ok(None) } else { Err(error) })
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let (code, message) = match error {
            Error::Failed(failure) => return failure,
            Error::Refused { code, message } => (code, message),
        };
        // Confluent's messages may repeat a whole schema.
        let failure = Self::new(format!("{message:.2000} (error {code})"));
        match code {
            403 | 40300..=40399 => {
                failure.hint("a subject has the rights of its topic: see `thalweg acl grant --help`")
            }
            404 => failure.hint("check the path in the registry's URL"),
            42205 => failure.hint("`thalweg schema mode SUBJECT` shows and changes the mode"),
            42206 => failure.hint("delete the schemas that refer to it first"),
            503 | 50000..=50399 => failure.hint("`thalweg cluster health` shows failed nodes; --timeout waits longer"),
            _ => failure,
        }
    }
}
