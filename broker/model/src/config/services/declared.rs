//! The settings that a service declares in its own crate.

use std::any::{Any, type_name};
use std::fmt::Debug;
use std::sync::Arc;

use crate::config::reader::{Built, Reader};
use crate::config::schema::UpdateMode;
use crate::config::tables::Area;
use crate::config::{Config, InvalidValue};

/// The typed settings of a service. [`Config::service`] returns them.
pub trait ServiceSettings: Any + Debug + PartialEq + Send + Sync + Sized {
    /// The service's rows. The reference page shows areas with the same title as one.
    const AREA: Area;

    /// Reads and validates the settings, at the start and for each dynamic change. `config` has those of the model.
    fn read(from: &Reader<'_>, config: &Config) -> Result<Self, InvalidValue>;
}

/// A service's rows and their reader, for a [`BrokerTable`](crate::config::BrokerTable).
#[derive(Debug)]
pub struct ServiceTable {
    pub(in crate::config) area: Area,
    read: fn(&Config) -> Built<Arc<dyn AnySettings>>,
}

impl ServiceTable {
    /// # Panics
    /// If a password is dynamic. The metadata encrypts only the passwords of the model's own rows.
    pub const fn of<S: ServiceSettings>() -> Self {
        let mut rest = S::AREA.keys;
        while let [key, later @ ..] = rest {
            let is_read_only = matches!(key.mode, UpdateMode::ReadOnly);
            assert!(is_read_only || !key.is_sensitive(), "a service's password must be read-only");
            rest = later;
        }

        Self { area: S::AREA, read: read_as::<S> }
    }
}

impl PartialEq for ServiceTable {
    fn eq(&self, other: &Self) -> bool {
        self.area.keys == other.area.keys
    }
}

impl Eq for ServiceTable {}

fn read_as<S: ServiceSettings>(config: &Config) -> Built<Arc<dyn AnySettings>> {
    let settings = S::read(&Reader { layers: &config.layers }, config)?;
    Ok(Arc::new(settings))
}

/// [`ServiceSettings`] of a type that the model cannot name.
trait AnySettings: Any + Debug + Send + Sync {
    fn equals(&self, other: &dyn Any) -> bool;
}

impl<S: ServiceSettings> AnySettings for S {
    fn equals(&self, other: &dyn Any) -> bool {
        other.downcast_ref::<S>() == Some(self)
    }
}

impl PartialEq for dyn AnySettings {
    fn eq(&self, other: &Self) -> bool {
        self.equals(other)
    }
}

/// The typed settings of each service in the broker's table.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct ServiceValues(Vec<Arc<dyn AnySettings>>);

impl ServiceValues {
    pub(in crate::config) fn read(config: &Config) -> Built<Self> {
        let services = config.layers.table.services.iter();
        services.map(|service| (service.read)(config)).collect::<Built<_>>().map(Self)
    }
}

impl Config {
    /// The settings of a service.
    ///
    /// # Panics
    /// If the loader was not given the service's table.
    pub fn service<S: ServiceSettings>(&self) -> &S {
        let found = self.services.0.iter().find_map(|settings| (&**settings as &dyn Any).downcast_ref());
        found.unwrap_or_else(|| panic!("the broker's table lacks {}", type_name::<S>()))
    }

    /// Replaces the settings of a service, without their checks. The simulation needs values below the allowed ones.
    pub fn set_service<S: ServiceSettings>(&mut self, settings: S) {
        self.services.0.retain(|other| !(&**other as &dyn Any).is::<S>());
        self.services.0.push(Arc::new(settings));
    }
}
