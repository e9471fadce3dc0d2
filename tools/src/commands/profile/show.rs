//! `thalweg profile show`

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::Serialize;
use thalweg_client::security::jaas_option;

use crate::cli::Global;
use crate::failure::Failure;
use crate::output::Table;
use crate::profiles::Profiles;
use crate::registry;

/// The endings of the keys whose values are shown. A file may have properties of any client, so all others are hidden.
const PUBLIC: [&str; 13] = [
    "kerberos.keytab",
    "kerberos.principal",
    "kerberos.service.name",
    "servers",
    "protocol",
    "protocols",
    "mechanism",
    "mechanisms",
    "location",
    "type",
    "algorithm",
    "username",
    "client.id",
];

#[derive(Serialize)]
struct Shown {
    name: String,
    file: PathBuf,
    user: Option<String>,
    /// `None` for a hidden value.
    properties: BTreeMap<String, Option<String>>,
}

pub(super) fn run(global: &Global, profiles: &Profiles, name: Option<String>) -> Result<(), Failure> {
    let name = name.or_else(|| global.profile.clone()).or_else(|| profiles.current());
    let name =
        name.ok_or_else(|| Failure::usage("no profile is in use").hint("`thalweg profile list` shows their names"))?;
    let pairs = profiles.read(&name)?;
    let user = pairs.iter().rev().find_map(|(key, value)| match key.as_str() {
        "sasl.username" => Some(value.clone()),
        "sasl.jaas.config" => jaas_option(value, "username"),
        _ => None,
    });
    let hide = |(key, value): (String, String)| {
        // A URL may have a password before its host.
        let is_public = PUBLIC.iter().any(|end| key.ends_with(end)) || key == registry::URL && !value.contains('@');
        (key, is_public.then_some(value))
    };
    let shown = Shown { file: profiles.path(&name), name, user, properties: pairs.into_iter().map(hide).collect() };
    global.output().emit(&shown, |shown| {
        let mut table = Table::new(["key", "value"]);
        shown
            .properties
            .iter()
            .for_each(|(key, value)| table.row([key.clone(), value.clone().unwrap_or("(hidden)".into())]));
        let user = shown.user.as_ref().map(|user| format!("user    {user}\n")).unwrap_or_default();
        format!("profile {}\nfile    {}\n{user}\n{}", shown.name, shown.file.display(), table.render())
    })
}
