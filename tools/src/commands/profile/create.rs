//! `thalweg profile create`

use std::path::{self, Path, PathBuf};

use clap::Args;
use thalweg_client::security::{Properties, Security};

use crate::cli::{Global, OptionSource};
use crate::failure::Failure;
use crate::files::{self, Pairs, value_of};
use crate::profiles::{BOOTSTRAP, Profiles, jaas, parse_name};
use crate::{client, password, registry};

const PROTOCOL: &str = "security.protocol";

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  thalweg profile create test -b 10.0.0.1:9092
  thalweg profile create prod --command-config admin.properties
  thalweg profile create alice --from prod --user alice")]
pub(crate) struct Arguments {
    #[arg(value_parser = parse_name)]
    name: String,
    /// Start from a copy of this profile; without it, from the file of --command-config
    #[arg(long, value_name = "PROFILE", value_parser = parse_name)]
    from: Option<String>,
    /// Use TLS, and trust the system's certificates
    #[arg(long)]
    tls: bool,
    /// Use TLS, and trust the certificates in this PEM file
    #[arg(long, value_name = "FILE", conflicts_with = "tls")]
    tls_ca: Option<PathBuf>,
    /// Present the key and certificate in this PEM file
    #[arg(long, value_name = "FILE")]
    tls_identity: Option<PathBuf>,
    /// Log in as this user. The password comes from a prompt, stdin or --password-file
    #[arg(long)]
    user: Option<String>,
    /// A file whose only line is the password
    #[arg(long, value_name = "FILE", requires = "user")]
    password_file: Option<PathBuf>,
    /// The SASL mechanism
    #[arg(long, requires = "user", default_value = "SCRAM-SHA-512", ignore_case = true,
          value_parser = ["SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"])]
    mechanism: String,
    /// The schema registry, if it is not on port 8081 of the first bootstrap host
    #[arg(long, value_name = "URL")]
    registry: Option<String>,
    /// Overwrite a profile of this name
    #[arg(long)]
    replace: bool,
}

pub(super) fn run(global: &Global, profiles: &Profiles, arguments: &Arguments) -> Result<String, Failure> {
    let name = &arguments.name;
    if !arguments.replace && profiles.names().contains(name) {
        return Err(Failure::new(format!("profile `{name}` exists already")).hint("--replace overwrites it"));
    }
    let mut pairs = match (&arguments.from, &global.command_config) {
        (Some(from), _) => profiles.read(from)?,
        // The variable may hold the login of another cluster.
        (None, Some(file)) if global.sources.command_config == OptionSource::Flag => files::read_properties(file)?,
        (None, _) => Pairs::new(),
    };
    let has_bootstrap = value_of(&pairs, BOOTSTRAP).is_some();
    match global.sources.bootstrap {
        OptionSource::Default | OptionSource::Environment if has_bootstrap => {}
        OptionSource::Default => return Err(Failure::usage("a profile needs an address").hint("add -b HOST:PORT")),
        OptionSource::Environment | OptionSource::Flag => {
            set(&mut pairs, &[BOOTSTRAP], &[(BOOTSTRAP, &global.bootstrap)])
        }
    }
    add_security(&mut pairs, arguments)?;
    if let Some(url) = &arguments.registry {
        registry::check_urls(url)?;
        set(&mut pairs, &[registry::URL], &[(registry::URL, url)]);
    }
    // A profile is used from any directory.
    for (_, value) in pairs.iter_mut().filter(|(key, value)| is_path(key) && Path::new(value).exists()) {
        *value = path::absolute(&*value).map_or_else(|_| value.clone(), |path| path.display().to_string());
    }
    let properties = Properties::parse(format!("profile {name}"), &files::render_properties(&pairs))?;
    client::name_unused(&Security::read(&properties)?);
    profiles.write(name, &pairs)?;
    if profiles.current().is_some_and(|current| current != *name) {
        return Ok(format!("created profile {name}; use it with --profile {name}, or `thalweg profile use {name}`"));
    }
    profiles.set_current(Some(name))?;
    Ok(format!("created profile {name}; it is now in use"))
}

fn add_security(pairs: &mut Pairs, arguments: &Arguments) -> Result<(), Failure> {
    const TRUST: [&str; 2] = ["ssl.truststore.", "ssl.ca."];
    let protocol = value_of(pairs, PROTOCOL).unwrap_or_default().to_ascii_uppercase();
    if arguments.tls {
        set(pairs, &TRUST, &[("ssl.ca.location", "probe")]);
    }
    if let Some(file) = &arguments.tls_ca {
        let pem = files::read_lossy(file)?;
        set(pairs, &TRUST, &[("ssl.truststore.type", "PEM"), ("ssl.truststore.certificates", pem.trim())]);
    }
    if let Some(file) = &arguments.tls_identity {
        let identity = [("ssl.keystore.type", "PEM"), ("ssl.keystore.location", &file.to_string_lossy())];
        set(pairs, &["ssl.key", "ssl.certificate."], &identity);
    }
    if let Some(user) = &arguments.user {
        let password = password::read(arguments.password_file.as_deref(), user, false)?;
        let mechanism = arguments.mechanism.to_ascii_uppercase();
        let login = jaas(&mechanism, &[("username", user), ("password", &password)]);
        set(pairs, &["sasl."], &[("sasl.mechanism", &mechanism), ("sasl.jaas.config", &login)]);
    }
    let has_tls =
        protocol.ends_with("SSL") || arguments.tls || arguments.tls_ca.is_some() || arguments.tls_identity.is_some();
    let sasl = if protocol.starts_with("SASL") || arguments.user.is_some() { "SASL_" } else { "" };
    set(pairs, &[PROTOCOL], &[(PROTOCOL, &format!("{sasl}{}", if has_tls { "SSL" } else { "PLAINTEXT" }))]);
    Ok(())
}

/// Replaces the properties that begin with one of `prefixes`.
fn set(pairs: &mut Pairs, prefixes: &[&str], new: &[(&str, &str)]) {
    pairs.retain(|(key, _)| !prefixes.iter().any(|prefix| key.starts_with(prefix)));
    pairs.extend(new.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
}

fn is_path(key: &str) -> bool {
    key.ends_with(".location") || key == "sasl.kerberos.keytab"
}
