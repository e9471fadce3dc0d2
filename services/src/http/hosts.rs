//! The check of `Host`. A web site can point its own name at any address that its visitor reaches (DNS rebinding). The
//! browser then lets the site's pages use a listener there that has no login.

use std::net::IpAddr;

use hyper::HeaderMap;
use hyper::header::{ACCEPT_LANGUAGE, CONNECTION, HOST, ORIGIN, REFERER, USER_AGENT};
use thalweg_model::config::Config;

use crate::Host;

pub(super) const REFUSAL: &str = "Without a login, this listener answers a browser only as localhost, at an IP address, \
                                  under the node's own names, or under a name in thalweg.http.host.names.";

/// The clients that can use a listener without a login.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OpenTo {
    Nobody,
    Browsers,
    /// A program reaches a listener under any name, such as that of a service, a proxy or a tunnel.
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
    /// The names that the operator has given to this node. Any port is fine, as in a tunnel.
    names: Vec<String>,
}

impl HostCheck {
    pub(super) fn new(config: &Config, open_to: OpenTo) -> Self {
        let http = &config.http;
        let mut names = vec![config.machine.host_name.clone()];
        names.extend(http.host_names.iter().map(|name| without_port(name).to_owned()));
        names.extend(http.console_url.iter().map(|url| without_port(&url.host).to_owned()));
        names.extend(config.advertised_listeners.iter().map(|listener| listener.address.host.clone()));

        let bound = [
            &config.admin_listener,
            &http.registry.address,
            &http.console.address,
            &http.proxy.address,
            &http.tables.address,
        ];
        names.extend(bound.into_iter().flatten().map(|address| address.host.clone()));
        Self { open_to, names }
    }

    pub(super) fn admits(&self, headers: &HeaderMap) -> bool {
        let applies = match self.open_to {
            OpenTo::Nobody => false,
            OpenTo::Browsers => true,
            OpenTo::Programs => is_from_browser(headers) || may_be_from_script(headers),
        };
        !applies || self.is_own(headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default())
    }

    fn is_own(&self, host: &str) -> bool {
        let name = without_port(host);
        // No site has a record in the DNS for an address, or for a name below `localhost` (RFC 6761).
        let is_address = name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
        let is_localhost = name.rsplit('.').next().is_some_and(|last| last.eq_ignore_ascii_case("localhost"));
        is_address || is_localhost || self.names.iter().any(|own| own.eq_ignore_ascii_case(name))
    }
}

/// Recognizes every change that a page sends, since it has `Origin`, and every request to another origin.
pub fn is_from_browser(headers: &HeaderMap) -> bool {
    let names_browser = |agent: &str| agent.starts_with("Mozilla/") && !agent.contains("PowerShell/");
    headers.contains_key(ORIGIN)
        || headers.contains_key(REFERER)
        || headers.get(USER_AGENT).and_then(|agent| agent.to_str().ok()).is_some_and(names_browser)
}

/// Recognizes a GET to a page's own origin. It has no `Origin`, and a script can omit `Referer` and replace `User-Agent`.
/// A script can also replace `Accept-Language`, but cannot remove it.
fn may_be_from_script(headers: &HeaderMap) -> bool {
    if headers.contains_key("sec-fetch-site") {
        return true;
    }
    let Some(language) = headers.get(ACCEPT_LANGUAGE) else { return false };

    // The `fetch` of Node.js and of Deno accepts any language. They differ from a browser in headers that no script
    // controls: a browser sends all `Sec-Fetch-` headers or none, and always `Connection`.
    let differs_from_browser = headers.contains_key("sec-fetch-mode") || !headers.contains_key(CONNECTION);
    !(language == "*" && differs_from_browser)
}

fn without_port(host: &str) -> &str {
    host.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).map_or(host, |(name, _)| name)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use hyper::header::HeaderName;

    use super::*;

    /// `lines` has headers between bars.
    fn admits(open_to: OpenTo, host: &str, lines: &str) -> bool {
        let settings = ["advertised.listeners=PLAINTEXT://node-1:9092", "thalweg.http.host.names=ops.example"];
        let config = Config::load(None, &settings.map(str::to_owned)).unwrap().config;

        let mut headers = HeaderMap::new();
        headers.insert(HOST, host.parse().unwrap());
        for (name, value) in lines.split('|').filter_map(|line| line.split_once(':')) {
            headers.insert(name.parse::<HeaderName>().unwrap(), value.parse().unwrap());
        }
        HostCheck::new(&config, open_to).admits(&headers)
    }

    #[test]
    fn a_browser_needs_a_name_that_no_site_controls() {
        let browser = "user-agent:Mozilla/5.0";
        for open_to in [OpenTo::Browsers, OpenTo::Programs] {
            for own in ["localhost:1", "app.localhost", "10.0.0.7:1", "[::1]", "[::1]:1", "node-1:1", "OPS.example"] {
                assert!(admits(open_to, own, browser), "{own}");
            }
            for foreign in ["", "page.example:1", "localhost.page.example", "10.0.0.7.page.example", "node-1.example"] {
                assert!(!admits(open_to, foreign, browser), "{foreign}");
            }
        }
    }

    #[test]
    fn a_script_cannot_pass_for_a_program() {
        for lines in [
            "user-agent:curl/8|origin:http://page.example",
            "user-agent:curl/8|referer:http://page.example/",
            "user-agent:curl/8|connection:keep-alive|accept-language:en-US",
            "user-agent:curl/8|connection:keep-alive|accept-language:",
            "user-agent:node|connection:keep-alive|accept-language:*",
            "user-agent:Mozilla/5.0 PowerShell/7|connection:keep-alive|accept-language:en",
            "user-agent:node|accept-language:*|sec-fetch-mode:cors|sec-fetch-site:same-origin",
        ] {
            assert!(!admits(OpenTo::Programs, "page.example", lines), "{lines}");
        }
    }

    #[test]
    fn a_program_may_use_any_name() {
        for lines in [
            "",
            "user-agent:python-requests/2|connection:keep-alive|accept-encoding:gzip, deflate",
            "user-agent:Mozilla/5.0 (Linux) PowerShell/7",
            "user-agent:node|connection:keep-alive|accept-language:*|sec-fetch-mode:cors",
            "user-agent:Deno/2|accept-language:*",
        ] {
            assert!(admits(OpenTo::Programs, "registry.logs.svc", lines), "{lines}");
            assert!(!admits(OpenTo::Browsers, "registry.logs.svc", lines), "{lines}");
        }
    }
}
