//! The check of `Host`. A web site can point its own name at 127.0.0.1, and a browser then lets its pages use a
//! listener on loopback that has no login.

use hyper::HeaderMap;
use hyper::header::{HOST, ORIGIN, REFERER, USER_AGENT};
use thalweg_model::config::{Config, PublicUrl};

use crate::Host;

pub(super) const REFUSAL: &str = "Without a login, this listener answers a browser only as localhost, at the address in \
                                  thalweg.console.url, or under a name in thalweg.http.host.names.";

/// The clients that can use a listener without a login.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OpenTo {
    Nobody,
    Browsers,
    /// A program reaches a listener under any name, such as that of a proxy or a tunnel.
    Programs,
}

impl OpenTo {
    /// For an API with the TLS and the users of a Kafka listener.
    pub fn of_api(host: &dyn Host, listener: usize) -> Self {
        // With TLS, a browser checks the name itself.
        let is_guarded = host.config().sasl.of(listener).is_some() || host.tls(listener).is_some();
        if is_guarded { Self::Nobody } else { Self::Programs }
    }
}

pub(super) struct HostCheck {
    open_to: OpenTo,
    /// Beside those of loopback. Any port is fine, as in a tunnel.
    names: Vec<String>,
}

impl HostCheck {
    pub(super) fn new(config: &Config, open_to: OpenTo) -> Self {
        let names = config.http.host_names.iter().chain(config.http.console_url.as_ref().map(|url| &url.host));
        Self { open_to, names: names.map(|name| without_port(name).to_owned()).collect() }
    }

    pub(super) fn admits(&self, headers: &HeaderMap) -> bool {
        let applies = match self.open_to {
            OpenTo::Nobody => false,
            OpenTo::Browsers => true,
            OpenTo::Programs => is_from_browser(headers),
        };
        !applies || self.is_own(headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default())
    }

    fn is_own(&self, host: &str) -> bool {
        let is_loopback = PublicUrl::parse(&format!("http://{host}")).is_some_and(|url| url.is_private());
        is_loopback || self.names.iter().any(|name| name.eq_ignore_ascii_case(without_port(host)))
    }
}

/// No page can send a change without `Origin`.
pub fn is_from_browser(headers: &HeaderMap) -> bool {
    let names_browser = |agent: &str| agent.starts_with("Mozilla/") && !agent.contains("PowerShell/");
    headers.contains_key(ORIGIN)
        || headers.contains_key(REFERER)
        || headers.get(USER_AGENT).and_then(|agent| agent.to_str().ok()).is_some_and(names_browser)
}

fn without_port(host: &str) -> &str {
    host.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).map_or(host, |(name, _)| name)
}
