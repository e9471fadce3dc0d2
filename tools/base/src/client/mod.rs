//! The configuration of `thalweg-client`, from the global flags and from `-X`.

mod configs;
mod overrides;

use thalweg_client::security::{Properties, Security};
use thalweg_client::{Cluster, Connector, text};

pub use self::overrides::Overrides;
use crate::failure::Failure;
use crate::global::Global;
use crate::progress;

pub fn connect(global: &Global, overrides: &Overrides) -> Result<Cluster, Failure> {
    progress::show_by_default("waiting for the cluster");
    let mut properties = match &global.command_config {
        Some(file) => Properties::load(file)?,
        None => Properties::parse("-X".to_owned(), "")?,
    };
    overrides.iter().for_each(|(key, value)| properties.set(key, value));
    // Scripts expect exit code 1 if valid values of -X cannot be used together, or name a missing file.
    let is_overridden =
        overrides.iter().any(|(key, _)| ["security.", "ssl.", "sasl.", "https."].iter().any(|it| key.contains(it)));
    let security = Security::read(&properties).map_err(Failure::from);
    let security = security.map_err(|failure| if is_overridden { failure.into_failed() } else { failure })?;
    name_unused(&security);
    let mut connector = Connector::new("thalweg", security);
    if let Some(client_id) = overrides.get("client.id") {
        connector.client_id = text(client_id);
    }
    let bootstrap = overrides.get("bootstrap.servers").map(|list| addresses(list, &connector.security));
    let bootstrap = bootstrap.transpose()?.unwrap_or_else(|| global.bootstrap.clone());
    Ok(Cluster::connect(connector, &bootstrap, global.timeout())?)
}

/// Warns of each line about security that has no effect.
pub fn name_unused(security: &Security) {
    for unused in security.unused() {
        progress::note(format!("warning: {unused}"));
    }
}

/// librdkafka also takes spaces between addresses, and `PROTOCOL://` before each.
fn addresses(list: &str, security: &Security) -> Result<String, Failure> {
    let sasl = if security.login().is_some() { "sasl_" } else { "" };
    let protocol = format!("{sasl}{}", if security.tls().is_some() { "ssl" } else { "plaintext" });
    let bare = list.split([',', ' ']).map(|address| match address.split_once("://") {
        None => Ok(address),
        Some((prefix, rest)) if prefix.eq_ignore_ascii_case(&protocol) => Ok(rest.trim_end_matches('/')),
        Some(_) => Err(Failure::new(format!("`{address}` does not match security.protocol={protocol}"))),
    });
    Ok(bare.collect::<Result<Vec<_>, _>>()?.join(","))
}

/// `key=value`, as `-X` takes it.
pub fn property(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}
