//! Client quotas: their kinds, their lookup, and the accounts of usage. The server applies them to requests.

pub mod accounts;
pub mod connections;
pub mod fetch;
pub mod find;
mod kind;
pub mod rate;
#[cfg(test)]
mod tests;
pub mod tokens;

use std::sync::Arc;

use thalweg_protocol::StrBytes;

use self::accounts::{Account, Accounts};
use self::fetch::FetchGate;
use self::find::QuotaTable;
pub use self::kind::{Kind, Unit, Usage};
use crate::security::Principal;

/// One quota and its usage.
pub struct Quota {
    pub per_second: f64,
    pub account: Arc<Account>,
}

/// The quotas that apply to a client, cached per connection until the quotas, principal or client id change.
pub struct ClientQuotas {
    pub generation: u64,
    principal: Arc<Principal>,
    client_id: Option<StrBytes>,
    /// By kind, in the order of [`Kind::ALL`].
    quotas: [Option<Quota>; Kind::COUNT],
    pub fetch_gate: FetchGate,
}

impl ClientQuotas {
    pub fn find(
        accounts: &Accounts,
        table: &QuotaTable,
        generation: u64,
        principal: Arc<Principal>,
        client_id: Option<StrBytes>,
    ) -> Self {
        let now = accounts.now();
        // Copied, so that the cached id does not pin the request's frame.
        let client_id = client_id.map(|id| StrBytes::from_string(id.to_string()));
        let quotas = Kind::ALL.map(|kind| {
            let found = find::find(table, kind, &principal.name, client_id.as_deref().unwrap_or_default())?;
            Some(Quota { per_second: found.per_second, account: accounts.of(now, &found) })
        });
        Self { generation, principal, client_id, quotas, fetch_gate: FetchGate::default() }
    }

    pub fn is_for(&self, generation: u64, principal: &Principal, client_id: Option<&StrBytes>) -> bool {
        self.generation == generation && *self.principal == *principal && self.client_id.as_ref() == client_id
    }

    pub fn of(&self, kind: Kind) -> Option<&Quota> {
        self.quotas.get(kind as usize)?.as_ref()
    }

    /// The quotas that `usage` counts against, each with its cost.
    pub fn charged_for(&self, usage: Usage) -> impl Iterator<Item = (Kind, &Quota, u64)> {
        Kind::ALL.into_iter().filter_map(move |kind| Some((kind, self.of(kind)?, kind.cost(usage)?)))
    }

    /// Whether any quota applies.
    pub fn any(&self) -> bool {
        self.quotas.iter().any(Option::is_some)
    }
}
