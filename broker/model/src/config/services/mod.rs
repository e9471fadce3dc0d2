//! The settings of the services that run in a node.
//!
//! A service declares its own in its crate, as [`ServiceSettings`]. Those that the node itself acts on are here.

mod declared;
mod decoders;
mod http;
mod remote;
mod schema_rules;

pub use self::declared::{ServiceSettings, ServiceTable, ServiceValues};
pub use self::decoders::DecoderSettings;
pub use self::http::{HttpListener, HttpSettings, PublicUrl};
pub use self::remote::RemoteUse;
pub use self::schema_rules::{SchemaRule, SchemaRules, SubjectStrategy};
