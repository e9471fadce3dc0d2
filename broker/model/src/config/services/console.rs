//! The typed settings of the console, and the rules on who may reach it.

use std::time::Duration;

use thalweg_messages::audit::matches_pattern;

use crate::config::listeners::invalid;
use crate::config::reader::{Built, Reader};
use crate::config::sasl::bearer::groups_claim;
use crate::config::{HostPort, Listener};
use crate::security::sasl::Secret;

const LISTENER: &str = "thalweg.console.listener";
const URL: &str = "thalweg.console.url";
const MASKS: &str = "thalweg.console.masks";
const ALLOWED: &str = "thalweg.console.allowed.fields";
const COLOR: &str = "thalweg.console.color";
const CONNECT: &str = "thalweg.console.connect.urls";
const ISSUER: &str = "thalweg.console.oidc.issuer";
const CLIENT_SECRET: &str = "thalweg.console.oidc.client.secret";
/// A shorter secret could be guessed from a session that it signed.
const SECRET_CHARACTERS_MIN: usize = 16;

/// `thalweg.console.*`
#[derive(Clone, PartialEq, Debug)]
pub struct ConsoleSettings {
    pub listener: Option<HostPort>,
    /// The listener is a default, so a taken port does not stop the node.
    pub is_optional: bool,
    /// An index into `listeners`.
    pub security_listener: usize,
    /// False only on loopback or a trusted network, in a cluster without users and access rules.
    pub needs_login: bool,
    pub url: Option<PublicUrl>,
    pub is_read_only: bool,
    pub name: Option<String>,
    pub color: Color,
    pub masks: Vec<Mask>,
    /// Each has the fields that stay visible.
    pub allowed: Vec<Mask>,
    pub connect: Vec<ConnectCluster>,
    pub session: Duration,
    pub oidc: Option<OidcSettings>,
}

/// Red, green and blue.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Color(pub [u8; 3]);

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConnectCluster {
    pub name: String,
    /// Without a login and a final slash.
    pub urls: Vec<String>,
    /// `USER:PASSWORD`, percent-encoded.
    pub login: Option<Secret>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PublicUrl {
    pub is_secure: bool,
    /// With its port, if the URL has one.
    pub host: String,
    /// Empty, or a path without a final slash.
    pub prefix: String,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Mask {
    /// A name, or a prefix followed by `*`.
    pub topics: String,
    pub fields: Vec<String>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OidcSettings {
    pub issuer: String,
    pub client_id: String,
    pub client_secret: Secret,
    pub scopes: Vec<String>,
    pub user_claim: String,
    pub groups_claim: Option<String>,
}

impl ConsoleSettings {
    pub fn masked_fields(&self, topic: &str) -> Vec<String> {
        matching(&self.masks, topic).flat_map(|mask| mask.fields.iter().cloned()).collect()
    }

    /// The list with the topic's own name, or else with its longest prefix. Empty if there is none.
    pub fn allowed_fields(&self, topic: &str) -> Vec<String> {
        let closest = matching(&self.allowed, topic).max_by_key(|list| (list.topics == topic, list.topics.len()));
        closest.map(|list| list.fields.clone()).unwrap_or_default()
    }
}

fn matching<'a>(masks: &'a [Mask], topic: &str) -> impl Iterator<Item = &'a Mask> {
    masks.iter().filter(|mask| matches_pattern(&mask.topics, topic))
}

impl Color {
    fn parse(text: &str) -> Option<Self> {
        let digits = match text {
            "gray" | "grey" => "4b5563",
            "red" => "b42318",
            "orange" => "f79009",
            "yellow" => "fde047",
            "green" => "067647",
            "teal" => "0e7490",
            "blue" => "175cd3",
            "purple" => "6938ef",
            other => other.strip_prefix('#').filter(|digits| digits.len() == 6 && !digits.starts_with('+'))?,
        };
        let [_, channels @ ..] = u32::from_str_radix(digits, 16).ok()?.to_be_bytes();
        Some(Self(channels))
    }
}

impl ConnectCluster {
    /// `[NAME=]URL[,URL]…`
    fn parse(entry: &str) -> Option<Self> {
        let (name, urls) =
            entry.split_once('=').filter(|(name, _)| !name.contains("://")).unwrap_or(("connect", entry));
        let mut cluster = Self { name: name.trim().to_owned(), urls: Vec::new(), login: None };
        for url in urls.split(',') {
            let (scheme, mut place) = url.trim().split_once("://")?;
            if let Some((login, rest)) = place.rsplit_once('@') {
                cluster.login = Some(Secret::new(login));
                place = rest;
            }
            let PublicUrl { host, prefix, .. } = PublicUrl::parse(&format!("{scheme}://{place}"))?;
            cluster.urls.push(format!("{scheme}://{host}{prefix}"));
        }
        (!cluster.name.is_empty()).then_some(cluster)
    }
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
    pub(in crate::config) fn console(&self, listeners: &[Listener]) -> Built<ConsoleSettings> {
        let (listener, key) = (self.host_port(LISTENER)?, "thalweg.console.security.listener");
        let mut settings = ConsoleSettings {
            security_listener: self.security_listener(key, "console", listener.is_some(), listeners)?,
            listener,
            is_optional: false,
            needs_login: true,
            url: self.public_url(URL)?,
            is_read_only: self.boolean("thalweg.console.read.only")?,
            name: self.optional_text("thalweg.console.name")?.filter(|name| !name.is_empty()),
            color: color(&self.optional_text(COLOR)?.unwrap_or_default())?,
            masks: masks(MASKS, &self.optional_text(MASKS)?.unwrap_or_default())?,
            allowed: masks(ALLOWED, &self.optional_text(ALLOWED)?.unwrap_or_default())?,
            connect: connect_clusters(&self.optional_text(CONNECT)?.unwrap_or_default())?,
            session: self.millis("thalweg.console.session.ms")?,
            oidc: self.oidc()?,
        };
        let (Some(address), Some(shared)) = (&settings.listener, listeners.get(settings.security_listener)) else {
            return Ok(settings);
        };
        let refuse = |why: String| Err(invalid(LISTENER, &address.to_string(), why));
        let (has_tls, has_users) = (shared.protocol.has_tls(), shared.protocol.has_sasl() || settings.oidc.is_some());
        let has_rules = self.authorizer()?.is_some();
        let is_exposed = !address.is_loopback() && !self.boolean("thalweg.console.trusted.network")?;
        let needs_login = has_users || has_rules || is_exposed;
        if needs_login && !has_users && !has_tls {
            let cause = if has_rules { "with an authorizer" } else { "on other addresses than loopback" };
            return refuse(format!(
                "{cause}, the console needs a login: name a SASL listener in {key}, or set {ISSUER}"
            ));
        }
        if is_exposed && !has_tls && !settings.url.as_ref().is_some_and(|url| url.is_secure) {
            return refuse(format!(
                "on other addresses than loopback, the console needs TLS: name a listener with TLS in {key}, or set \
                 {URL} to the https address of a proxy"
            ));
        }
        settings.needs_login = needs_login;
        Ok(settings)
    }

    fn public_url(&self, key: &'static str) -> Built<Option<PublicUrl>> {
        let Some(text) = self.optional_url(key)? else { return Ok(None) };
        let expected = "must be a URL without a user or a query, such as https://ops.example.com/kafka";
        PublicUrl::parse(&text).map(Some).ok_or_else(|| invalid(key, &text, expected.to_owned()))
    }

    fn oidc(&self) -> Built<Option<OidcSettings>> {
        let (Some(url), Some(issuer)) = (self.public_url(ISSUER)?, self.optional_text(ISSUER)?) else {
            return Ok(None);
        };
        if !url.is_private() {
            return Err(invalid(ISSUER, &issuer, "must begin with https://, unless it is on loopback".to_owned()));
        }
        let required = |key: &'static str| {
            let text = self.optional_text(key)?.filter(|text| !text.is_empty());
            text.ok_or_else(|| invalid(key, "(unset)", format!("must be set with {ISSUER}")))
        };
        let client_secret = required(CLIENT_SECRET)?;
        if client_secret.chars().count() < SECRET_CHARACTERS_MIN {
            return Err(invalid(
                CLIENT_SECRET,
                "[hidden]",
                format!("must have {SECRET_CHARACTERS_MIN} characters or more"),
            ));
        }
        Ok(Some(OidcSettings {
            issuer,
            client_id: required("thalweg.console.oidc.client.id")?,
            client_secret: Secret::new(client_secret),
            scopes: self.list("thalweg.console.oidc.scopes")?,
            user_claim: required("thalweg.console.oidc.user.claim")?,
            groups_claim: groups_claim(self.layers),
        }))
    }
}

fn color(text: &str) -> Built<Color> {
    let expected = "must be gray, red, orange, yellow, green, teal, blue, purple, or like #b42318";
    Color::parse(&text.to_ascii_lowercase()).ok_or_else(|| invalid(COLOR, text, expected.to_owned()))
}

fn connect_clusters(text: &str) -> Built<Vec<ConnectCluster>> {
    let expected = "must be like main=http://a:8083,http://b:8083;cdc=http://c:8083, with different names";
    let mut clusters = Vec::<ConnectCluster>::new();
    for entry in text.split(';').filter(|entry| !entry.trim().is_empty()) {
        let cluster =
            ConnectCluster::parse(entry).filter(|cluster| clusters.iter().all(|other| other.name != cluster.name));
        clusters.push(cluster.ok_or_else(|| invalid(CONNECT, "[hidden]", expected.to_owned()))?);
    }
    Ok(clusters)
}

/// A mistake here would show secrets, so whatever could be one is refused.
fn masks(key: &'static str, text: &str) -> Built<Vec<Mask>> {
    let mask = |entry: &str| {
        let (topics, fields) = entry.split_once(':')?;
        let (topics, fields) = (topics.trim(), fields.split(',').map(str::trim));
        let is_topic = |name: &str| name.chars().all(|it| it.is_ascii_alphanumeric() || "._-".contains(it));
        let is_valid = !topics.is_empty()
            && is_topic(topics.strip_suffix('*').unwrap_or(topics))
            && fields.clone().all(|field| !field.is_empty() && !field.contains([':', '*', '"']));
        is_valid.then(|| Mask { topics: topics.to_owned(), fields: fields.map(str::to_lowercase).collect() })
    };
    let masks = text.split(';').filter(|entry| !entry.trim().is_empty()).map(mask).collect::<Option<_>>();
    masks.ok_or_else(|| invalid(key, text, "must be like payments:card,cvv;users.*:email".to_owned()))
}

#[cfg(test)]
mod tests {
    use crate::config::{Config, ConsoleSettings, Machine};

    const SASL: &str = "listeners=SASL_PLAINTEXT://127.0.0.1:1\nsasl.enabled.mechanisms=SCRAM-SHA-512\n";
    const RULES: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n";

    fn load(address: &str, more: &str) -> Result<ConsoleSettings, String> {
        let text = format!("thalweg.console.listener={address}\n{more}");
        let loaded = Config::from_text("file", &text, &[], Machine::this());
        loaded.map(|loaded| loaded.config.console).map_err(|error| error.to_string())
    }

    #[test]
    fn only_loopback_without_users_and_rules_needs_no_login() {
        let proxied = format!("{SASL}thalweg.console.url=https://a/b/");
        for (address, more, expected) in [
            ("127.0.0.1:8080", "", Ok(false)),
            ("127.0.0.1:8080", SASL, Ok(true)),
            (":8080", "thalweg.console.trusted.network=true", Ok(false)),
            (":8080", &format!("{SASL}thalweg.console.trusted.network=true"), Ok(true)),
            ("0.0.0.0:8080", &proxied, Ok(true)),
            ("127.0.0.1:8080", RULES, Err("with an authorizer, the console needs a login")),
            (":8080", "thalweg.console.url=https://a", Err("needs a login")),
            ("10.0.0.1:8080", SASL, Err("needs TLS")),
            ("10.0.0.1:8080", &proxied.replace("https", "http"), Err("needs TLS")),
            ("127.0.0.1:8080", "thalweg.console.oidc.issuer=http://login.example", Err("https://")),
            ("127.0.0.1:8080", "thalweg.console.oidc.issuer=https://login.example", Err("client.secret")),
            ("127.0.0.1:8080", "thalweg.console.url=https://a/b?c", Err("without a user or a query")),
        ] {
            match (load(address, more), expected) {
                (Ok(settings), Ok(needs_login)) => assert_eq!(settings.needs_login, needs_login, "{address} {more}"),
                (Err(error), Err(words)) => assert!(error.contains(words), "{error}"),
                (loaded, _) => panic!("{address} {more}: {loaded:?}"),
            }
        }
    }

    #[test]
    fn masks_apply_by_name_or_prefix_and_a_doubtful_one_is_refused() {
        let masks = |text| load("localhost:1", &format!("thalweg.console.masks={text}"));
        let settings = masks("pay: Card ,cvv; p*:email;").expect("valid masks");
        assert_eq!(settings.masked_fields("pay"), ["card", "cvv", "email"]);
        assert!(settings.masked_fields("orders").is_empty());
        for text in ["pay", "pay:", ":card", "a:card,b:email", "a,b:card", "*s:card", "pay:card*"] {
            assert!(masks(text).is_err(), "{text}");
        }
    }
}
