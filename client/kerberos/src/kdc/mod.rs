//! A client's tickets. They come from a KDC with the help of a keytab or of a ticket cache, and are kept in memory.

mod exchange;
mod transport;

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::cipher::{Key, Usage};
use crate::messages::{
    AP_REQUEST, ApRequest, ApRequestFields, AuthenticatorFields, EncryptedData, PrincipalName, Tagged, Text, Ticket,
    TypedBytes, VERSION, flags, time,
};
use crate::{Config, Error, Keytab, Name, Result, TicketCache, read_file, wall_clock};

/// A ticket is replaced this long before its end.
const REPLACED_BEFORE: Duration = Duration::from_secs(30);
const REALMS_CROSSED_MAX: usize = 8;
const TICKETS_KEPT_MAX: usize = 1024;

/// A ticket with its session key.
#[derive(Clone, Debug)]
pub struct Credential {
    pub(crate) client: Name,
    pub(crate) service: Name,
    pub(crate) key: Key,
    pub(crate) ticket: Ticket,
    pub(crate) ends: Duration,
}

impl Credential {
    /// An authenticator without a subkey and a sequence number.
    pub(crate) fn authenticator(&self, checksum: TypedBytes, now: Duration) -> AuthenticatorFields {
        AuthenticatorFields {
            version: VERSION,
            realm: Text(self.client.realm.clone()),
            client: PrincipalName::of_client(&self.client),
            checksum: Some(checksum),
            microseconds: now.subsec_micros(),
            time: time(now),
            subkey: None,
            sequence: None,
            authorization: None,
        }
    }

    pub(crate) fn request(&self, options: &[usize], usage: Usage, authenticator: AuthenticatorFields) -> ApRequest {
        Tagged(ApRequestFields {
            version: VERSION,
            kind: AP_REQUEST,
            options: flags(options),
            ticket: self.ticket.clone(),
            authenticator: EncryptedData::seal(&self.key, usage, &Tagged::<2, _>(authenticator)),
        })
    }
}

/// The origin of a client's first ticket. A file is read again whenever a ticket is needed from it.
#[derive(Clone, PartialEq, Eq)]
pub enum TicketSource {
    Keytab { principal: Name, contents: Contents },
    Cache(Contents),
}

#[derive(Clone, PartialEq, Eq)]
pub enum Contents {
    File(PathBuf),
    Bytes(Vec<u8>),
}

impl Contents {
    pub fn read(&self) -> Result<Vec<u8>> {
        match self {
            Self::File(path) => read_file(path),
            Self::Bytes(bytes) => Ok(bytes.clone()),
        }
    }
}

/// One client's tickets, for all its connections.
pub struct Tickets {
    source: TicketSource,
    config: Config,
    /// By the requested service. The lock is held during a request, so many connections cause only one.
    kept: Mutex<HashMap<Name, Credential>>,
}

impl PartialEq for Tickets {
    fn eq(&self, other: &Self) -> bool {
        self.source == other.source && self.config == other.config
    }
}

impl Eq for Tickets {}

impl Tickets {
    pub fn new(source: TicketSource, config: Config) -> Self {
        Self { source, config, kept: Mutex::default() }
    }

    /// The client's principal. It fails if the source could give no ticket. Blocks, but asks no KDC.
    pub fn principal(&self) -> Result<Name> {
        match &self.source {
            TicketSource::Cache(contents) => Ok(TicketCache::parse(&contents.read()?)?.principal),
            TicketSource::Keytab { principal, contents } => {
                let has_key = Keytab::parse(&contents.read()?)?.keys_of(principal).next().is_some();
                if has_key { Ok(principal.clone()) } else { Err(Error::NoKey(principal.to_string())) }
            }
        }
    }

    /// A ticket for `service/host`. The host's name is not resolved, because DNS is not authenticated. Blocks.
    pub fn for_service(&self, service: &str, host: &str) -> Result<Credential> {
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        let realm = self.config.realm_of(&host).unwrap_or_default().to_owned();
        let service = Name { components: vec![service.to_owned(), host], realm };
        let mut kept = self.lock();
        kept.retain(|_, credential| credential.ends > wall_clock() + REPLACED_BEFORE);
        if let Some(credential) = kept.get(&service) {
            return Ok(credential.clone());
        }
        if kept.len() >= TICKETS_KEPT_MAX {
            kept.clear();
        }
        let granting = self.first_ticket(&mut kept)?;
        let credential = self.follow_realms(granting, &service).inspect_err(|_| kept.clear())?;
        kept.insert(service, credential.clone());
        Ok(credential)
    }

    /// Drops all tickets, after a service has refused one.
    pub fn forget(&self) {
        if let Ok(mut kept) = self.kept.try_lock() {
            kept.clear();
        }
    }

    /// The ticket for the ticket-granting service of the client's realm.
    fn first_ticket(&self, kept: &mut HashMap<Name, Credential>) -> Result<Credential> {
        match &self.source {
            TicketSource::Cache(contents) => {
                let TicketCache { principal, credentials } = TicketCache::parse(&contents.read()?)?;
                let granting = Name::granting(&principal.realm, &principal.realm);
                let valid = credentials.into_iter().filter(|it| it.service == granting && it.ends > wall_clock());
                valid.max_by_key(|credential| credential.ends).ok_or(Error::NoTicket(principal))
            }
            TicketSource::Keytab { principal, contents } => {
                let granting = Name::granting(&principal.realm, &principal.realm);
                if let Some(credential) = kept.get(&granting) {
                    return Ok(credential.clone());
                }
                let credential = exchange::log_in(&self.config, principal, &Keytab::parse(&contents.read()?)?)?;
                kept.insert(granting, credential.clone());
                Ok(credential)
            }
        }
    }

    /// Asks one realm after another. For a service without a realm, the KDCs' referrals lead the way (RFC 6806).
    fn follow_realms(&self, mut granting: Credential, service: &Name) -> Result<Credential> {
        for _ in 0..REALMS_CROSSED_MAX {
            let Some(realm) = granting.service.granted_realm() else { return Ok(granting) };
            let wanted = if service.realm.is_empty() || service.realm == realm {
                Name { realm: realm.to_owned(), ..service.clone() }
            } else {
                Name::granting(&service.realm, realm)
            };
            granting = exchange::ticket(&self.config, &granting, &wanted)?;
        }
        Err(Error::NoPath(service.clone()))
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Name, Credential>> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
