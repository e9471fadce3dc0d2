//! Calls to the REST API of Kafka Connect. They go only to the workers that the settings name.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use hyper::{Method, Request, StatusCode};
use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;
use thalweg_service::http_client;
use thalweg_service::workers::Workers;
use tokio::sync::Semaphore;

use crate::limits::{CHANGE_TIMEOUT, READ_TIMEOUT};
use crate::problem::{Problem, Result};
use crate::settings::ConnectCluster;

const ANSWER_BYTES_MAX: u64 = 8 << 20;
const CONNECTING_TIME_MAX: Duration = Duration::from_secs(2);
/// Of one cluster. Further calls are refused, so that a silent one cannot take the places of all pages.
const CALLS_MAX: usize = 4;

pub(crate) struct Calls(pub(super) Vec<Arc<Cluster>>);

pub(super) struct Cluster {
    pub(super) settings: ConnectCluster,
    /// An index into the URLs: the worker that has answered last.
    preferred: AtomicUsize,
    threads: Workers,
    places: Semaphore,
}

impl Calls {
    pub(crate) fn new(clusters: &[ConnectCluster]) -> Self {
        let cluster = |settings: &ConnectCluster| Cluster {
            settings: settings.clone(),
            preferred: AtomicUsize::new(0),
            threads: Workers::new(CALLS_MAX),
            places: Semaphore::new(CALLS_MAX),
        };
        Self(clusters.iter().map(cluster).map(Arc::new).collect())
    }
}

impl Cluster {
    pub(super) async fn get<T: DeserializeOwned>(self: &Arc<Self>, path: String) -> Result<T> {
        // The parser's message could quote a secret.
        serde_json::from_slice(&self.call(Method::GET, path).await?)
            .map_err(|_| self.failure("does not answer as Kafka Connect does"))
    }

    /// `path` is percent-encoded, without a leading slash.
    pub(super) async fn call(self: &Arc<Self>, method: Method, path: String) -> Result<Vec<u8>> {
        let _place = self.places.try_acquire().map_err(|_| self.failure("has yet to answer earlier requests"))?;
        let cluster = Arc::clone(self);
        let (status, body) = self.threads.run(move || cluster.ask_in_turn(&method, &path)).await?;
        match status {
            _ if status.is_success() => Ok(body),
            StatusCode::NOT_FOUND => Err(Problem { status, ..self.failure("has no such connector or task") }),
            StatusCode::CONFLICT => Err(self.failure("is rebalancing").hint("Try again in a moment.")),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                Err(self.failure("refuses the console").hint("Check the login in `thalweg.console.connect.urls`."))
            }
            _ => Err(self.failure(&format!("answers with {status}")).hint("The worker's log has the reason.")),
        }
    }

    /// Blocks. A change goes to one worker only, because one that has not answered may have made it.
    fn ask_in_turn(&self, method: &Method, path: &str) -> Result<(StatusCode, Vec<u8>)> {
        let urls = &self.settings.urls;
        let attempts = if method == Method::GET { urls.len() } else { 1 };
        let mut reasons = Vec::new();
        for (index, url) in urls.iter().enumerate().cycle().skip(self.preferred.load(Ordering::Relaxed)).take(attempts)
        {
            match self.ask(method, &format!("{url}/{path}")) {
                Ok(answer) => {
                    self.preferred.store(index, Ordering::Relaxed);
                    return Ok(answer);
                }
                Err(error) => reasons.push(format!("`{url}`: {error}")),
            }
        }
        Err(self.failure("does not respond").hint(reasons.join("\n")))
    }

    fn ask(&self, method: &Method, url: &str) -> Result<(StatusCode, Vec<u8>), Box<dyn std::error::Error>> {
        let mut request = Request::builder().method(method).uri(url).header("content-type", "application/json");
        if let Some(login) = &self.settings.login {
            let login: Vec<_> = percent_decode_str(login.reveal()).collect();
            request = request.header("authorization", format!("Basic {}", BASE64_STANDARD.encode(login)));
        }

        let agent = http_client::agent(url);
        let request = agent
            .configure_request(request.body("")?)
            .http_status_as_error(false)
            .max_redirects(0)
            .proxy(None)
            .timeout_connect(Some(CONNECTING_TIME_MAX))
            .timeout_global(Some(if method == Method::GET { READ_TIMEOUT } else { CHANGE_TIMEOUT }))
            .build();
        let mut response = agent.run(request)?;
        Ok((response.status(), response.body_mut().with_config().limit(ANSWER_BYTES_MAX).read_to_vec()?))
    }

    fn failure(&self, finding: &str) -> Problem {
        Problem::busy(format!("Connect cluster `{}` {finding}.", self.settings.name))
    }
}
