//! The registry's URLs, and the credentials that each may get.

use std::net::IpAddr;
use std::sync::Arc;

use clap::Args;
use percent_encoding::percent_decode_str;
use thalweg_client::security::{Properties, Security, Unused, jaas_option};
use ureq::http::Uri;

use crate::client::Overrides;
use crate::encoding::base64;
use crate::failure::Failure;
use crate::files::{self, Pairs, value_of};
use crate::global::{Global, OptionSource};
use crate::progress;

pub const URL: &str = "schema.registry.url";
/// Confluent's clients take their other properties with this prefix too.
const PREFIX: &str = "schema.registry.";
const PORT_DEFAULT: u16 = 8081;

#[derive(Debug, Clone, Default, Args)]
pub struct Address {
    /// The schema registry. Default: the property schema.registry.url, then port 8081 of the first bootstrap host
    #[arg(long, global = true, value_name = "URL")]
    pub registry: Option<String>,
}

pub(super) struct Endpoints {
    /// In the order in which they are tried.
    pub(super) list: Vec<Endpoint>,
    pub(super) tls: Option<Arc<rustls::ClientConfig>>,
}

pub(super) struct Endpoint {
    /// Without credentials and without a last slash.
    pub(super) url: String,
    pub(super) login: Login,
}

#[derive(PartialEq, Eq)]
#[cfg_attr(test, derive(Debug))]
pub(super) enum Login {
    None,
    /// The value of `Authorization`.
    Header(String),
    /// The reason why the cluster's password is not sent.
    Withheld(&'static str),
}

struct Url {
    is_tls: bool,
    host: String,
    /// The scheme, the host and the port.
    origin: String,
    path: String,
    user_info: Option<String>,
}

/// The client properties, and the brokers that they are for.
struct Settings<'a> {
    pairs: Pairs,
    bootstrap: &'a str,
    /// Whether the command line names the file or the profile. Otherwise it is the profile in use.
    is_named: bool,
}

impl Address {
    pub(super) fn resolve(&self, global: &Global, overrides: &Overrides) -> Result<Endpoints, Failure> {
        let pairs = global.command_config.as_deref().map(files::read_properties).transpose()?.unwrap_or_default();
        let chosen = overrides.get(URL).or(self.registry.as_deref());
        let bootstrap = overrides.get("bootstrap.servers").unwrap_or(&global.bootstrap);
        let is_named = global.profile.is_some() || global.sources.command_config > OptionSource::Default;
        let settings = Settings { pairs, bootstrap, is_named };
        let urls = settings.urls(chosen)?;
        let list = urls
            .iter()
            .map(|url| Endpoint { url: format!("{}{}", url.origin, url.path), login: settings.login(url, overrides) });
        let security =
            if urls.iter().any(|url| url.is_tls) { Some(settings.security(global, overrides)?) } else { None };
        for key in settings.unused(security.as_ref()) {
            progress::note(format!("warning: {key} has no effect"));
        }
        Ok(Endpoints { list: list.collect(), tls: security.and_then(|security| security.tls().cloned()) })
    }
}

pub fn check_urls(list: &str) -> Result<(), Failure> {
    parse_list(list, false).map(drop)
}

impl Settings<'_> {
    fn get(&self, key: &str) -> Option<&str> {
        value_of(&self.pairs, key).filter(|value| !value.is_empty())
    }

    fn protocol(&self) -> String {
        self.get("security.protocol").unwrap_or_default().to_ascii_uppercase()
    }

    fn hosts(&self) -> impl Iterator<Item = String> {
        self.bootstrap.split([',', ' ']).filter(|address| !address.is_empty()).map(host_of)
    }

    fn urls(&self, chosen: Option<&str>) -> Result<Vec<Url>, Failure> {
        let default = format!("{}:{PORT_DEFAULT}", self.hosts().next().unwrap_or_default());
        parse_list(chosen.or(self.get(URL)).unwrap_or(&default), self.protocol().ends_with("SSL"))
    }

    fn login(&self, url: &Url, overrides: &Overrides) -> Login {
        let own_urls = self.get(URL).and_then(|_| self.urls(None).ok());
        let is_own = own_urls.as_ref().is_some_and(|own| own.iter().any(|own| own.origin == url.origin));
        let is_broker = self.hosts().any(|host| host == url.host || is_loopback(&host) && is_loopback(&url.host));
        let is_expected = is_own || is_broker || self.is_named;
        // Credentials beside a URL are for that registry alone.
        let in_file = |key: &str| {
            let found = self.get(&format!("{PREFIX}{key}")).or(self.get(key));
            found.filter(|_| is_own || own_urls.is_none() && is_expected)
        };
        let header = |token: Option<&str>, user_info: Option<&str>| {
            token.map(|token| format!("Bearer {token}")).or(user_info.map(basic))
        };
        let explicit = url.user_info.as_deref().map(basic);
        let explicit = explicit
            .or_else(|| header(overrides.get("bearer.auth.token"), overrides.get("basic.auth.user.info")))
            .or_else(|| header(in_file("bearer.auth.token"), in_file("basic.auth.user.info")));
        match (explicit, self.sasl_user_info(overrides)) {
            (Some(header), _) => Login::Header(header),
            (None, None) => Login::None,
            (None, Some(_)) if !url.is_tls && !is_loopback(&url.host) => {
                Login::Withheld("the cluster's password is not sent over http://")
            }
            (None, Some(_)) if !is_expected => Login::Withheld("this host gets the password only with --profile NAME"),
            (None, Some(user_info)) => Login::Header(basic(&user_info)),
        }
    }

    fn sasl_user_info(&self, overrides: &Overrides) -> Option<String> {
        let protocol = overrides.get("security.protocol").map_or_else(|| self.protocol(), str::to_ascii_uppercase);
        let find = |option: &str| {
            let key = format!("sasl.{option}");
            let in_jaas = || jaas_option(self.get("sasl.jaas.config")?, option);
            overrides.get(&key).map(str::to_owned).or_else(in_jaas).or(self.get(&key).map(str::to_owned))
        };
        protocol.starts_with("SASL").then(|| Some(format!("{}:{}", find("username")?, find("password")?)))?
    }

    fn security(&self, global: &Global, overrides: &Overrides) -> Result<Security, Failure> {
        let origin = global.command_config.as_ref().map_or_else(|| "-X".to_owned(), |file| file.display().to_string());
        let mut properties = Properties::parse(origin, &files::render_properties(&self.pairs))?;
        overrides.iter().for_each(|(key, value)| properties.set(key, value));
        for (key, value) in &self.pairs {
            key.strip_prefix(PREFIX).into_iter().for_each(|key| properties.set(key, value));
        }
        // As an override, this also makes the system's certificates the default.
        properties.set("security.protocol", "SSL");
        Ok(Security::read(&properties)?)
    }

    /// The registry's lines about security that have no effect. `security` is `None` if no URL has TLS.
    fn unused(&self, security: Option<&Security>) -> Vec<&str> {
        let mut unused = Vec::new();
        for (key, value) in &self.pairs {
            let is_used = match key.strip_prefix(PREFIX).unwrap_or(key) {
                "basic.auth.user.info" | "bearer.auth.token" => true,
                "basic.auth.credentials.source" => matches!(value.as_str(), "URL" | "USER_INFO" | "SASL_INHERIT"),
                "bearer.auth.credentials.source" => value == "STATIC_TOKEN",
                name if name.starts_with("basic.auth.") || name.starts_with("bearer.auth.") => false,
                name if name.starts_with("ssl.") && key.starts_with(PREFIX) => {
                    security.is_some_and(|security| !security.unused().contains(&Unused::Property(name.to_owned())))
                }
                _ => true,
            };
            if !is_used {
                unused.push(key.as_str());
            }
        }
        unused
    }
}

fn basic(user_info: &str) -> String {
    format!("Basic {}", base64(user_info.as_bytes()))
}

/// The host of a bootstrap address, as a URL spells it.
fn host_of(address: &str) -> String {
    let address = address.rsplit("://").next().unwrap_or(address).to_ascii_lowercase();
    match address.rsplit_once(':') {
        Some((host, _)) if !host.contains(':') || host.ends_with(']') => host.to_owned(),
        Some(_) if !address.starts_with('[') => format!("[{address}]"),
        _ => address,
    }
}

fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.trim_matches(['[', ']']).parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

/// The message leaves out the URL, which may have a password.
fn parse_list(list: &str, prefers_tls: bool) -> Result<Vec<Url>, Failure> {
    let urls = list.split(',').map(|url| parse_url(url.trim(), prefers_tls)).collect::<Option<_>>();
    urls.ok_or_else(|| {
        Failure::usage("the schema registry's URL is invalid")
            .hint("expected http://HOST:PORT or https://HOST:PORT; a password in it must be percent-encoded")
    })
}

fn parse_url(text: &str, prefers_tls: bool) -> Option<Url> {
    let given = text.split_once("://");
    let (scheme, rest) = given.unwrap_or((if prefers_tls { "https" } else { "http" }, text));
    let scheme = ["http", "https"].into_iter().find(|known| known.eq_ignore_ascii_case(scheme))?;
    let uri: Uri = format!("{scheme}://{rest}").parse().ok()?;
    let authority = uri.authority().filter(|_| uri.query().is_none() && !uri.path().contains('@'))?.as_str();
    let (user_info, place) = authority.rsplit_once('@').map_or((None, authority), |(user, place)| (Some(user), place));
    let host = uri.host().filter(|host| !host.is_empty() && (place == *host || uri.port().is_some()))?;
    let port = uri.port_u16().or(given.is_none().then_some(PORT_DEFAULT));
    let host = host.to_ascii_lowercase();
    Some(Url {
        is_tls: scheme == "https",
        origin: format!("{scheme}://{host}{}", port.map(|port| format!(":{port}")).unwrap_or_default()),
        host,
        path: uri.path().trim_end_matches('/').to_owned(),
        user_info: user_info.map(|encoded| percent_decode_str(encoded).decode_utf8_lossy().into_owned()),
    })
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    const SASL: &str = "security.protocol=SASL_SSL sasl.username=ada sasl.password=secret";

    fn settings<'a>(bootstrap: &'a str, properties: &str) -> Settings<'a> {
        let pairs = properties.split(' ').filter_map(|pair| crate::client::property(pair).ok());
        Settings { pairs: pairs.collect(), bootstrap, is_named: false }
    }

    fn login(settings: &Settings<'_>, url: &str) -> Login {
        settings.login(&parse_url(url, false).unwrap(), &Overrides::default())
    }

    #[test]
    fn the_default_is_beside_the_first_broker() {
        for (bootstrap, properties, url) in [
            ("a:9092,b:9092", "", "http://a:8081"),
            ("[::1]:9092", "", "http://[::1]:8081"),
            ("::1", "", "http://[::1]:8081"),
            ("a", SASL, "https://a:8081"),
            ("a", "schema.registry.url=https://u:p@b/", "https://b"),
        ] {
            assert_eq!(settings(bootstrap, properties).urls(None).unwrap().remove(0).origin, url);
        }
        for url in ["", "ftp://a", "http://", "http://a:port", "http://u:1/2@a", "http://a?b"] {
            assert!(check_urls(url).is_err(), "{url}");
        }
    }

    #[test]
    fn the_clusters_password_needs_tls_and_an_expected_host() {
        let mut remote = settings("a:9092", SASL);
        assert_eq!(login(&remote, "https://a"), Login::Header(basic("ada:secret")));
        for url in ["http://a", "https://b", "http://localhost"] {
            assert!(matches!(login(&remote, url), Login::Withheld(_)), "{url}");
        }
        remote.is_named = true;
        for (url, is_sent) in [("https://b", true), ("http://b", false), ("http://127.0.0.1", true)] {
            assert_eq!(matches!(login(&remote, url), Login::Header(_)), is_sent, "{url}");
        }
    }

    #[test]
    fn lines_of_another_login_are_named() {
        let lines = "basic.auth.credentials.source=USER_INFO basic.auth.user.info=a:b bearer.auth.client.id=a \
            schema.registry.ssl.truststore.location=a ssl.truststore.location=a";
        let unused = ["bearer.auth.client.id", "schema.registry.ssl.truststore.location"];
        assert_eq!(settings("a", lines).unused(None), unused);
    }

    #[test]
    fn a_registrys_own_credentials_go_to_it_alone() {
        let mut own = settings("a", "schema.registry.url=http://b basic.auth.user.info=key:secret");
        own.is_named = true;
        assert_eq!(login(&own, "http://b/"), Login::Header(basic("key:secret")));
        assert_eq!(login(&own, "http://a"), Login::None);
        assert_eq!(login(&own, "http://u:p%40@c"), Login::Header(basic("u:p@")));
        assert_eq!(login(&settings("a", "bearer.auth.token=t"), "http://a"), Login::Header("Bearer t".to_owned()));
    }
}
