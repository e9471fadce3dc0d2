//! The config and the mode of a subject or context.

use serde::{Deserialize, Serialize};
use thalweg_schema::Policy;

use super::lenient::{self, named};
use super::{Contract, Metadata, RuleSet};

named!(#[derive(Default)] Level {
    None = "NONE", #[default] Backward = "BACKWARD", BackwardTransitive = "BACKWARD_TRANSITIVE",
    Forward = "FORWARD", ForwardTransitive = "FORWARD_TRANSITIVE", Full = "FULL", FullTransitive = "FULL_TRANSITIVE",
});

impl Level {
    /// A new schema must read old data.
    pub(crate) const fn is_backward(self) -> bool {
        matches!(self, Self::Backward | Self::BackwardTransitive | Self::Full | Self::FullTransitive)
    }

    /// Old schemas must read new data.
    pub(crate) const fn is_forward(self) -> bool {
        matches!(self, Self::Forward | Self::ForwardTransitive | Self::Full | Self::FullTransitive)
    }

    pub(crate) const fn is_transitive(self) -> bool {
        matches!(self, Self::BackwardTransitive | Self::ForwardTransitive | Self::FullTransitive)
    }
}

named!(#[derive(Default)] Mode {
    #[default] ReadWrite = "READWRITE", ReadOnly = "READONLY", ReadOnlyOverride = "READONLY_OVERRIDE",
    Import = "IMPORT", Forward = "FORWARD",
});

impl Mode {
    pub(crate) const fn is_read_only(self) -> bool {
        matches!(self, Self::ReadOnly | Self::ReadOnlyOverride)
    }

    /// Schemas come with their ids, and are not checked against earlier versions.
    pub(crate) const fn takes_ids(self) -> bool {
        matches!(self, Self::Import | Self::Forward)
    }
}

named!(PolicyName { Strict = "STRICT", Lenient = "LENIENT" });

macro_rules! config {
    ($($(#[$attribute:meta])* $field:ident: $type:ty,)*) => {
        #[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
        #[serde(default, rename_all = "camelCase")]
        pub(crate) struct Config {
            $($(#[$attribute])* #[serde(skip_serializing_if = "Option::is_none")] pub(crate) $field: Option<$type>,)*
        }
    };
}

config! {
    alias: String,
    alias_for_deks: String,
    #[serde(deserialize_with = "lenient::scalar")]
    normalize: bool,
    #[serde(deserialize_with = "lenient::scalar")]
    validate_fields: bool,
    #[serde(deserialize_with = "lenient::scalar")]
    validate_new_schemas: bool,
    #[serde(deserialize_with = "lenient::scalar")]
    validate_rules: bool,
    #[serde(deserialize_with = "lenient::scalar")]
    compatibility_level: Level,
    #[serde(deserialize_with = "lenient::scalar")]
    compatibility_policy: PolicyName,
    compatibility_group: String,
    default_metadata: Box<Metadata>,
    override_metadata: Box<Metadata>,
    default_rule_set: Box<RuleSet>,
    override_rule_set: Box<RuleSet>,
}

impl Config {
    pub(crate) fn level(&self) -> Level {
        self.compatibility_level.unwrap_or_default()
    }

    pub(crate) fn policy(&self) -> Policy {
        if self.compatibility_policy == Some(PolicyName::Lenient) { Policy::Lenient } else { Policy::Strict }
    }

    fn defaults(&self) -> Contract {
        Contract { metadata: self.default_metadata.clone(), rule_set: self.default_rule_set.clone() }
    }

    fn overrides(&self) -> Contract {
        Contract { metadata: self.override_metadata.clone(), rule_set: self.override_rule_set.clone() }
    }

    pub(crate) fn shapes_contracts(&self) -> bool {
        self.shape(Contract::default()) != Contract::default()
    }

    /// The contract with the defaults and the overrides.
    pub(crate) fn shape(&self, contract: Contract) -> Contract {
        self.defaults().merged(contract).merged(self.overrides())
    }

    /// An estimate of its memory.
    pub(crate) fn size_bytes(&self) -> usize {
        let texts = [&self.alias, &self.alias_for_deks, &self.compatibility_group].into_iter().flatten();
        texts.map(String::len).sum::<usize>() + self.defaults().size_bytes() + self.overrides().size_bytes()
    }
}
