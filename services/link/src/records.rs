//! The state of a link that changes too often for the metadata. Format: `docs/internals/formats/links.md`.

use serde::Serialize;
use serde::de::DeserializeOwned;
use thalweg_model::metadata::CUTS_TOPIC;
use uuid::Uuid;

use crate::{Error, Result, Site};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Record {
    Cut,
    Positions,
    Entries,
    Commits,
    /// The rules and quotas that a link of release 0.3.0 has added.
    Access,
}

impl Record {
    pub(crate) const ALL: [Self; 5] = [Self::Cut, Self::Positions, Self::Entries, Self::Access, Self::Commits];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Cut => "cut",
            Self::Positions => "positions",
            Self::Entries => "entries",
            Self::Commits => "commits",
            Self::Access => "access",
        }
    }

    pub(crate) async fn load<T: DeserializeOwned>(self, site: &impl Site, link: Uuid) -> Result<Option<T>> {
        let value = site.load(link, self).await?;
        value.map(|value| serde_json::from_slice(&value)).transpose().map_err(unreadable)
    }

    pub(crate) async fn store(self, site: &impl Site, link: Uuid, value: &impl Serialize) -> Result<()> {
        site.store(link, self, Some(serde_json::to_vec(value).map_err(unreadable)?)).await
    }
}

pub(crate) fn unreadable(error: impl std::fmt::Display) -> Error {
    Error::Unavailable(format!("a record of {CUTS_TOPIC}: {error}"))
}
