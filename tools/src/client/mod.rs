//! The configuration of `thalweg-client`, from the global flags and from `-X`.

mod configs;
mod overrides;

use thalweg_client::security::{Properties, Security};
use thalweg_client::{Cluster, Connector, text};

pub(crate) use self::overrides::Overrides;
use crate::cli::Global;
use crate::failure::Failure;

pub(crate) fn connect(global: &Global, overrides: &Overrides) -> Result<Cluster, Failure> {
    let mut properties = match &global.command_config {
        Some(file) => Properties::load(file)?,
        None => Properties::parse("-X".to_owned(), "")?,
    };
    overrides.iter().for_each(|(key, value)| properties.set(key, value));
    let mut connector = Connector::new("thalweg", Security::read(&properties)?);
    if let Some(client_id) = overrides.get("client.id") {
        connector.client_id = text(client_id);
    }
    let bootstrap = overrides.get("bootstrap.servers").unwrap_or(&global.bootstrap);
    Ok(Cluster::connect(connector, bootstrap, global.timeout())?)
}

/// `key=value`, as `-X` takes it.
pub(crate) fn property(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}
