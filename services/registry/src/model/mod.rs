//! The registry's data, and its form in `_schemas`.

mod association;
mod contract;
mod definition;
mod id_gap;
mod kept_names;
pub(crate) mod lenient;
mod record;
mod settings;
mod state;
mod subject;
mod texts;

pub(crate) use self::association::{Association, AssociationKey, Lifecycle};
pub(crate) use self::contract::{Contract, Metadata, RuleSet};
pub(crate) use self::definition::{Definition, Reference, Version};
pub(crate) use self::id_gap::IdGap;
pub(crate) use self::kept_names::KeptNames;
pub(crate) use self::record::{Encoded, Record};
pub(crate) use self::settings::{Config, Level, Mode};
pub(crate) use self::state::{Deleted, State, VersionKey, Wanted};
pub(crate) use self::subject::Subject;
