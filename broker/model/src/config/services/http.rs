//! The typed settings of the services' HTTP listeners. The node itself acts on them: it divides its open files among
//! the listeners, gives them defaults, and checks the host names of their requests.

use crate::config::listeners::invalid;
use crate::config::reader::{Built, Reader};
use crate::config::{HostPort, Listener};

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HttpSettings {
    pub registry: HttpListener,
    pub console: HttpListener,
    pub proxy: HttpListener,
    /// The catalog of tables.
    pub tables: HttpListener,
    /// `thalweg.console.url`
    pub console_url: Option<PublicUrl>,
    /// `thalweg.http.host.names`
    pub host_names: Vec<String>,
}

/// `thalweg.SERVICE.listener` and `thalweg.SERVICE.security.listener`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HttpListener {
    /// `None` if the service does not listen.
    pub address: Option<HostPort>,
    /// The address is a default, so a taken port does not stop the node.
    pub is_optional: bool,
    /// An index into `listeners`.
    pub security_listener: usize,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PublicUrl {
    pub is_secure: bool,
    /// With its port, if the URL has one.
    pub host: String,
    /// Empty, or a path without a final slash.
    pub prefix: String,
}

impl PublicUrl {
    pub fn parse(text: &str) -> Option<Self> {
        let (scheme, rest) = text.split_once("://").filter(|(scheme, _)| ["http", "https"].contains(scheme))?;
        let (host, prefix) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let is_made_of =
            |text: &str, more: &str| text.chars().all(|it| it.is_ascii_alphanumeric() || more.contains(it));
        let prefix = prefix.trim_end_matches('/');
        let is_valid = !host.is_empty() && is_made_of(host, ".-_:[]") && is_made_of(prefix, "/.-_~");
        let url = Self { is_secure: scheme == "https", host: host.to_ascii_lowercase(), prefix: prefix.to_owned() };
        (is_valid && !prefix.contains("//")).then_some(url)
    }

    /// Whether the traffic has TLS or stays on loopback.
    pub fn is_private(&self) -> bool {
        let address = HostPort::parse(&self.host).or_else(|_| HostPort::parse(&format!("{}:80", self.host)));
        self.is_secure || address.is_ok_and(|address| address.is_loopback())
    }
}

impl Reader<'_> {
    pub(in crate::config) fn http(&self, listeners: &[Listener]) -> Built<HttpSettings> {
        Ok(HttpSettings {
            registry: self.http_listener("registry", listeners)?,
            console: self.http_listener("console", listeners)?,
            proxy: self.http_listener("proxy", listeners)?,
            tables: self.http_listener("tables", listeners)?,
            console_url: self.public_url("thalweg.console.url")?,
            host_names: self.list("thalweg.http.host.names")?,
        })
    }

    pub fn public_url(&self, key: &str) -> Built<Option<PublicUrl>> {
        let Some(text) = self.optional_url(key)? else { return Ok(None) };
        let expected = "must be a URL without a user or a query, such as https://ops.example.com/kafka";
        PublicUrl::parse(&text).map(Some).ok_or_else(|| invalid(key, &text, expected.to_owned()))
    }

    fn http_listener(&self, service: &str, listeners: &[Listener]) -> Built<HttpListener> {
        let address = self.host_port(&format!("thalweg.{service}.listener"))?;
        let security_listener = self.security_listener(service, address.is_some(), listeners)?;
        Ok(HttpListener { address, is_optional: false, security_listener })
    }

    /// The index of the Kafka listener whose TLS and users a service shares.
    fn security_listener(&self, service: &str, is_on: bool, listeners: &[Listener]) -> Built<usize> {
        let key = format!("thalweg.{service}.security.listener");
        let named = self.optional_text(&key)?.unwrap_or_default();
        let differ = listeners.iter().any(|one| listeners.iter().any(|other| one.protocol != other.protocol));
        match listeners.iter().position(|listener| listener.name.eq_ignore_ascii_case(&named)) {
            Some(index) => Ok(index),
            None if named.is_empty() && !(is_on && differ) => Ok(0),
            None => {
                let names = listeners.iter().map(|listener| listener.name.as_str()).collect::<Vec<_>>().join(", ");
                Err(invalid(
                    &key,
                    if named.is_empty() { "(unset)" } else { &named },
                    format!("must name the listener whose TLS and users the {service} shares: {names}"),
                ))
            }
        }
    }
}
