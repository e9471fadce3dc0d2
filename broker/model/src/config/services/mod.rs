//! The typed settings of the services that run in a node.

mod console;
mod declared;
mod decoders;
mod proxy;
mod registry;
mod remote;

pub use self::console::{Color, ConnectCluster, ConsoleSettings, Mask, OidcSettings, PublicUrl};
pub use self::declared::{ServiceSettings, ServiceTable, ServiceValues};
pub use self::decoders::DecoderSettings;
pub use self::proxy::ProxySettings;
pub use self::registry::{RegistrySettings, SchemaRule, SchemaRules, SubjectStrategy};
pub use self::remote::{RemoteSettings, StoreUrl};
use super::listeners::{Listener, invalid};
use super::reader::{Built, Reader};

impl Reader<'_> {
    /// The index of the Kafka listener whose TLS and users a service shares.
    fn security_listener(&self, key: &'static str, service: &str, is_on: bool, listeners: &[Listener]) -> Built<usize> {
        let named = self.optional_text(key)?.unwrap_or_default();
        let differ = listeners.iter().any(|one| listeners.iter().any(|other| one.protocol != other.protocol));
        match listeners.iter().position(|listener| listener.name.eq_ignore_ascii_case(&named)) {
            Some(index) => Ok(index),
            None if named.is_empty() && !(is_on && differ) => Ok(0),
            None => {
                let names = listeners.iter().map(|listener| listener.name.as_str()).collect::<Vec<_>>().join(", ");
                Err(invalid(
                    key,
                    if named.is_empty() { "(unset)" } else { &named },
                    format!("must name the listener whose TLS and users the {service} shares: {names}"),
                ))
            }
        }
    }
}
