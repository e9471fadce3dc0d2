//! The properties of GSSAPI: a keytab with a principal, or else a ticket cache.

use std::collections::BTreeMap;

use thalweg_kerberos::{Config, Contents, Error, Keytab, Name, TicketCache, TicketSource, Tickets};

use super::Properties;
use super::properties::JAAS;
use crate::Result;

/// The names under which files travel to another host.
const KEYTAB: &str = "sasl.kerberos.keytab";
const CACHE: &str = "ticket cache";
const CONFIG: &str = "krb5.conf";

const PRINCIPAL: &str = "sasl.kerberos.principal";

#[derive(PartialEq, Eq)]
pub(super) struct Kerberos {
    pub(super) service: String,
    pub(super) tickets: Tickets,
}

impl Kerberos {
    /// GSSAPI is Kafka's default mechanism, so its clients' files often leave it out.
    pub(super) fn is_implied(properties: &Properties) -> bool {
        properties.peek(&[JAAS]).is_some_and(|jaas| jaas.contains("Krb5LoginModule"))
            || properties.peek(&["sasl.kerberos.service.name", KEYTAB]).is_some()
    }

    /// Also returns the client's principal. No KDC is asked yet.
    pub(super) fn read(properties: &Properties) -> Result<(Self, String)> {
        let read = || {
            let config = Config::parse(&config_text(properties)?);
            let wanted = wanted_principal(properties, &config)?;
            let tickets = Tickets::new(source(properties, &config)?, config);
            let principal = tickets.principal()?;
            Ok((tickets, principal, wanted))
        };
        let (tickets, principal, wanted) = read().map_err(|error| invalid(properties, &error))?;

        if let Some(wanted) = wanted.filter(|wanted| *wanted != principal) {
            let problem = format!("GSSAPI: the principal is {wanted}, but the ticket cache belongs to {principal}");
            return Err(properties.invalid_with_hint(&problem, "run kinit for that principal, or name its keytab"));
        }

        // This client never prompts, and reads krb5.conf at each start. Only a server needs its key stored.
        properties.accept_option("doNotPrompt", &["true"]);
        properties.accept_option("refreshKrb5Config", &["true", "false"]);
        properties.accept_option("storeKey", &["true", "false"]);

        let service = properties.login_option("serviceName", "sasl.kerberos.service.name");
        Ok((Self { service: service.unwrap_or_else(|| "kafka".to_owned()), tickets }, principal.to_string()))
    }

    /// The files that a client on another host needs.
    pub(super) fn export(properties: &Properties) -> Result<BTreeMap<String, Vec<u8>>> {
        let export = || {
            let text = config_text(properties)?;
            let secret = match source(properties, &Config::parse(&text))? {
                TicketSource::Keytab { contents, .. } => (KEYTAB.to_owned(), contents.read()?),
                TicketSource::Cache(contents) => (CACHE.to_owned(), contents.read()?),
            };
            Ok(BTreeMap::from([secret, (CONFIG.to_owned(), text.into_bytes())]))
        };
        export().map_err(|error| invalid(properties, &error))
    }
}

fn invalid(properties: &Properties, error: &Error) -> crate::Error {
    let hint = "name a keytab with keyTab in sasl.jaas.config or with sasl.kerberos.keytab, or run kinit first";
    properties.invalid_with_hint(&format!("GSSAPI: {error}"), hint)
}

fn config_text(properties: &Properties) -> Result<String, Error> {
    match properties.sent(CONFIG) {
        Some(bytes) => Ok(thalweg_protocol::unicode::decode_lossy(bytes).into_owned()),
        None => Config::system_text(),
    }
}

fn wanted_principal(properties: &Properties, config: &Config) -> Result<Option<Name>, Error> {
    let text = properties.login_option("principal", PRINCIPAL);
    text.map(|text| Name::parse(&text, config.default_realm())).transpose()
}

/// `None` if the tickets come from a cache.
fn keytab_path(properties: &Properties) -> Option<String> {
    let is_off = match properties.sent(KEYTAB) {
        Some(bytes) => bytes.is_empty(),
        None => properties.module().options.get("useKeyTab").is_some_and(|value| value.eq_ignore_ascii_case("false")),
    };
    if is_off && !properties.is_overridden(KEYTAB) { None } else { properties.login_option("keyTab", KEYTAB) }
}

fn source(properties: &Properties, config: &Config) -> Result<TicketSource, Error> {
    let sent = |name| properties.sent(name).map(|bytes| Contents::Bytes(bytes.to_vec()));
    let Some(path) = keytab_path(properties) else {
        properties.accept_option("useKeyTab", &["false"]);
        properties.accept_option("useTicketCache", &["true"]);
        return sent(CACHE).map_or_else(|| cache(properties, config), Ok).map(TicketSource::Cache);
    };
    properties.accept_option("useKeyTab", &["true"]);
    properties.accept_option("useTicketCache", &["false"]);

    let contents = sent(KEYTAB).unwrap_or_else(|| Contents::File(path.trim_start_matches("FILE:").into()));
    let principal = match wanted_principal(properties, config)? {
        Some(principal) => principal,
        None => {
            let first = Keytab::parse(&contents.read()?)?.principals().next().cloned();
            first.ok_or_else(|| Error::NoKey("any principal".to_owned()))?
        }
    };
    Ok(TicketSource::Keytab { principal, contents })
}

fn cache(properties: &Properties, config: &Config) -> Result<Contents, Error> {
    let named = properties.module_option("ticketCache");
    let name = named.or_else(|| std::env::var("KRB5CCNAME").ok()).unwrap_or_else(|| config.default_cache().to_owned());
    TicketCache::path(&name, rustix::process::getuid().as_raw()).map(Contents::File)
}
