//! The typed settings of the console, and the rules on who may reach it.

mod table;

use std::time::Duration;

use thalweg_messages::link::set_aside;
use thalweg_messages::pattern::{Alphabet, NamePattern};
use thalweg_model::config::tables::Area;
use thalweg_model::config::{Config, InvalidValue, PublicUrl, Reader, ServiceSettings, invalid};
use thalweg_model::security::sasl::Secret;

const LISTENER: &str = "thalweg.console.listener";
const SECURITY_LISTENER: &str = "thalweg.console.security.listener";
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
    /// An index into `listeners`.
    pub(crate) security_listener: usize,
    /// False only on loopback or a trusted network, in a cluster without users and access rules.
    pub(crate) needs_login: bool,
    pub(crate) url: Option<PublicUrl>,
    pub(crate) is_read_only: bool,
    pub(crate) name: Option<String>,
    pub(crate) color: Color,
    pub(crate) masks: Vec<Mask>,
    /// Each has the fields that stay visible.
    pub(crate) allowed: Vec<Mask>,
    pub(crate) connect: Vec<ConnectCluster>,
    pub(crate) session: Duration,
    pub(crate) oidc: Option<OidcSettings>,
}

/// Red, green and blue.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Color(pub(crate) [u8; 3]);

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ConnectCluster {
    pub(crate) name: String,
    /// Without a login and a final slash.
    pub(crate) urls: Vec<String>,
    /// `USER:PASSWORD`, percent-encoded.
    pub(crate) login: Option<Secret>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Mask {
    /// A name, or a prefix followed by `*`.
    pub(crate) topics: NamePattern,
    pub(crate) fields: Vec<String>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct OidcSettings {
    pub(crate) issuer: String,
    pub(crate) client_id: String,
    pub(crate) client_secret: Secret,
    pub(crate) scopes: Vec<String>,
    pub(crate) user_claim: String,
    pub(crate) groups_claim: Option<String>,
}

impl ConsoleSettings {
    pub(crate) fn masked_fields(&self, topic: &str) -> Vec<String> {
        let masks = with_originals(&self.masks, topic).into_iter().flat_map(|name| matching(&self.masks, name));
        masks.flat_map(|mask| mask.fields.iter().cloned()).collect()
    }

    /// `None` if all fields are allowed. A set-aside topic shows only those that its originals show too.
    pub(crate) fn allowed_fields(&self, topic: &str) -> Option<Vec<String>> {
        common_fields(with_originals(&self.allowed, topic).into_iter().filter_map(|name| self.closest_list(name)))
    }

    pub(crate) fn fields_masked_anywhere(&self) -> Vec<String> {
        self.masks.iter().flat_map(|mask| mask.fields.iter().cloned()).collect()
    }

    /// `None` if all fields are allowed.
    pub(crate) fn fields_allowed_everywhere(&self) -> Option<Vec<String>> {
        common_fields(self.allowed.iter())
    }

    /// The list with the topic's own name, or else with its longest prefix.
    fn closest_list(&self, topic: &str) -> Option<&Mask> {
        matching(&self.allowed, topic).max_by_key(|list| (list.topics.as_str() == topic, list.topics.as_str().len()))
    }
}

/// The topic's name, and those that its originals may have if it holds records that a switch has set aside.
fn with_originals<'a>(masks: &'a [Mask], topic: &'a str) -> Vec<&'a str> {
    let mut names = vec![topic];
    for original in set_aside::originals(topic) {
        names.push(original.stem);
        if original.may_be_shortened() {
            let masked = masks.iter().map(|mask| mask.topics.as_str().trim_end_matches('*'));
            names.extend(masked.filter(|name| name.starts_with(original.stem)));
        }
    }
    names
}

/// `None` if there is no list.
fn common_fields<'a>(mut lists: impl Iterator<Item = &'a Mask>) -> Option<Vec<String>> {
    let mut fields = lists.next()?.fields.clone();
    for list in lists {
        fields.retain(|field| list.fields.contains(field));
    }
    Some(fields)
}

fn matching<'a>(masks: &'a [Mask], topic: &str) -> impl Iterator<Item = &'a Mask> {
    masks.iter().filter(move |mask| mask.topics.matches(topic))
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

impl ServiceSettings for ConsoleSettings {
    const AREA: Area = Area { title: "Console", keys: table::KEYS };

    fn read(from: &Reader<'_>, config: &Config) -> Result<Self, InvalidValue> {
        let mut settings = Self {
            security_listener: config.http.console.security_listener,
            needs_login: true,
            url: config.http.console_url.clone(),
            is_read_only: from.boolean("thalweg.console.read.only")?,
            name: from.optional_text("thalweg.console.name")?.filter(|name| !name.is_empty()),
            color: color(&from.optional_text(COLOR)?.unwrap_or_default())?,
            masks: masks(MASKS, &from.optional_text(MASKS)?.unwrap_or_default())?,
            allowed: masks(ALLOWED, &from.optional_text(ALLOWED)?.unwrap_or_default())?,
            connect: connect_clusters(&from.optional_text(CONNECT)?.unwrap_or_default())?,
            session: from.millis("thalweg.console.session.ms")?,
            oidc: oidc(from, config)?,
        };
        let Some(address) = &config.http.console.address else { return Ok(settings) };
        let Some(shared) = config.listeners.get(settings.security_listener) else { return Ok(settings) };

        if settings.oidc.is_some() {
            config.require_closed_peer_port("the console's logins")?;
        }

        let has_tls = shared.protocol.has_tls();
        let has_users = shared.protocol.has_sasl() || settings.oidc.is_some();
        let has_rules = config.authorizer.is_some();
        let is_exposed = !address.is_loopback() && !from.boolean("thalweg.console.trusted.network")?;
        let needs_login = has_users || has_rules || is_exposed;

        let refuse = |why: String| Err(invalid(LISTENER, &address.to_string(), why));
        if needs_login && !has_users && !has_tls {
            let cause = if has_rules { "with an authorizer" } else { "on other addresses than loopback" };
            return refuse(format!(
                "{cause}, the console needs a login: name a SASL listener in {SECURITY_LISTENER}, or set {ISSUER}"
            ));
        }
        if is_exposed && !has_tls && !settings.url.as_ref().is_some_and(|url| url.is_secure) {
            return refuse(format!(
                "on other addresses than loopback, the console needs TLS: name a listener with TLS in \
                 {SECURITY_LISTENER}, or set {URL} to the https address of a proxy"
            ));
        }
        settings.needs_login = needs_login;
        Ok(settings)
    }
}

fn oidc(from: &Reader<'_>, config: &Config) -> Result<Option<OidcSettings>, InvalidValue> {
    let (Some(url), Some(issuer)) = (from.public_url(ISSUER)?, from.optional_text(ISSUER)?) else {
        return Ok(None);
    };
    if !url.is_private() {
        return Err(invalid(ISSUER, &issuer, "must begin with https://, unless it is on loopback".to_owned()));
    }
    let required = |key: &'static str| {
        let text = from.optional_text(key)?.filter(|text| !text.is_empty());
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
        scopes: from.list("thalweg.console.oidc.scopes")?,
        user_claim: required("thalweg.console.oidc.user.claim")?,
        groups_claim: config.layers.groups_claim(),
    }))
}

fn color(text: &str) -> Result<Color, InvalidValue> {
    let expected = "must be gray, red, orange, yellow, green, teal, blue, purple, or like #b42318";
    Color::parse(&text.to_ascii_lowercase()).ok_or_else(|| invalid(COLOR, text, expected.to_owned()))
}

fn connect_clusters(text: &str) -> Result<Vec<ConnectCluster>, InvalidValue> {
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
fn masks(key: &'static str, text: &str) -> Result<Vec<Mask>, InvalidValue> {
    let malformed = || invalid(key, text, "must be like payments:card,cvv;users.*:email".to_owned());
    let mask = |entry: &str| {
        let (topics, fields) = entry.split_once(':').ok_or_else(malformed)?;
        let topics = NamePattern::parse_prefix(topics.trim(), Alphabet::Topics)
            .map_err(|why| invalid(key, text, format!("`{}`: {why}", topics.trim())))?;

        let fields = fields.split(',').map(str::trim);
        if fields.clone().any(|field| field.is_empty() || field.contains([':', '*', '"'])) {
            return Err(malformed());
        }
        Ok(Mask { topics, fields: fields.map(str::to_lowercase).collect() })
    };
    text.split(';').filter(|entry| !entry.trim().is_empty()).map(mask).collect()
}

#[cfg(test)]
pub(crate) mod tests {
    use thalweg_model::config::{BrokerTable, Config, Environment, ServiceTable};

    use super::{ALLOWED, ConsoleSettings, MASKS, set_aside};

    const TABLE: BrokerTable = BrokerTable::with(&[ServiceTable::of::<ConsoleSettings>()]);
    const SASL: &str = "listeners=SASL_PLAINTEXT://127.0.0.1:1\nsasl.enabled.mechanisms=SCRAM-SHA-512\n";
    const RULES: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n";

    pub(crate) fn load(address: &str, more: &str) -> Result<ConsoleSettings, String> {
        let text = format!("thalweg.console.listener={address}\n{more}");
        let overrides: Vec<_> = text.lines().map(str::to_owned).collect();
        let loaded = Config::load_in(TABLE, &Environment::default(), None, &overrides);
        loaded.map(|loaded| loaded.config.service::<ConsoleSettings>().clone()).map_err(|error| error.to_string())
    }

    #[test]
    fn only_loopback_without_users_and_rules_needs_no_login() {
        let proxied = format!("{SASL}thalweg.console.url=https://a/b/");
        let provider = "thalweg.console.oidc.issuer=https://login.example\nthalweg.console.oidc.client.id=console\n\
                        thalweg.console.oidc.client.secret=sixteen characters\n";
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
            ("127.0.0.1:8080", provider, Ok(true)),
            ("127.0.0.1:8080", &format!("{provider}thalweg.rpc.listener=:9094"), Err("thalweg.rpc.secret.file")),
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
        for text in ["pay", "pay:", ":card", "a:card,b:email", "a,b:card", "*s:card", "pay-.*:card", "pay:card*"] {
            assert!(masks(text).is_err(), "{text}");
        }
    }

    #[test]
    fn the_masks_of_all_topics_hide_what_any_of_them_hides() {
        let masked = load("localhost:1", &format!("{MASKS}=pay:card;users.*:email")).expect("valid masks");
        assert_eq!(masked.fields_masked_anywhere(), ["card", "email"]);
        assert_eq!(masked.fields_allowed_everywhere(), None);

        let listed = load("localhost:1", &format!("{ALLOWED}=pay:id,sum;users:id,name")).expect("valid lists");
        assert_eq!(listed.fields_allowed_everywhere(), Some(vec!["id".to_owned()]));
    }

    #[test]
    fn a_set_aside_topic_keeps_the_masks_of_its_original() {
        for original in ["pay".to_owned(), "p".repeat(245)] {
            let topic = set_aside::name_for(&original);
            let masked = load("localhost:1", &format!("{MASKS}={original}:card")).expect("a valid mask");
            assert_eq!(masked.masked_fields(&topic), ["card"]);

            let listed = load("localhost:1", &format!("{ALLOWED}=*:card;{original}:id")).expect("valid lists");
            assert_eq!(listed.allowed_fields(&topic), Some(Vec::new()));
        }
    }
}
