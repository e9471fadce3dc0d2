//! `thalweg cluster init`: the files for a cluster with TLS, logins and ACLs. It contacts no host.

use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;
use thalweg_client::metadata::join;

use crate::cli::Global;
use crate::commands::cert::authority::{AUTHORITY_DAYS, Authority, CERTIFICATE_FILE, LEAF_DAYS, parse_host};
use crate::failure::Failure;
use crate::files::{self, Pairs};
use crate::password;
use crate::profiles::{BOOTSTRAP, Profiles, jaas, parse_name};

const CLIENT_PORT: i32 = 9092;
const RPC_PORT: i32 = 9094;
const CONSOLE_PORT: i32 = 8080;
const REGISTRY_PORT: i32 = 8081;
const PROXY_PORT: i32 = 8082;
/// All nodes have this common name, so a further node needs no change of `super.users`.
const NODE_NAME: &str = "thalweg-node";
const ADMIN: &str = "admin";
const NODE_FILE: &str = "node.pem";
const SETTINGS_DIR: &str = "/etc/thalweg";

#[derive(Debug, Args)]
#[command(after_help = "Example:\n  thalweg cluster init prod 10.0.0.11 10.0.0.12 10.0.0.13")]
pub(crate) struct Arguments {
    /// The name of the directory to create, and of the administrator's profile
    #[arg(value_parser = parse_name)]
    name: String,
    /// The hosts, as clients and other nodes reach them. On the host itself, a name must not resolve to 127.0.1.1
    #[arg(required = true, value_name = "HOST", value_parser = parse_host)]
    hosts: Vec<String>,
    /// A data directory on each host, owned by the user thalweg; may be repeated. Default: /var/lib/thalweg/NAME
    #[arg(long, value_name = "DIR")]
    data_dir: Vec<String>,
    /// Serve the schema registry on port 8081 of each host, with the cluster's TLS and users
    #[arg(long)]
    registry: bool,
    /// Serve the HTTP proxy on port 8082 of each host, with the cluster's TLS and users
    #[arg(long)]
    proxy: bool,
    /// Serve the console on port 8080 of each host, with the cluster's TLS and users
    #[arg(long)]
    console: bool,
}

#[derive(Serialize)]
struct Created<'a> {
    directory: &'a str,
    hosts: &'a [String],
    profile: &'a str,
    admin_properties: PathBuf,
    /// The value of `schema.registry.url` for clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    registry: Option<String>,
    /// The console of the first host.
    #[serde(skip_serializing_if = "Option::is_none")]
    console: Option<String>,
}

pub(super) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let (name, hosts, dir) = (&arguments.name, &arguments.hosts, Path::new(&arguments.name));
    let profiles = Profiles::find()?;
    check(arguments, &profiles)?;
    let authority = Authority::create(dir, &format!("{name} authority"), AUTHORITY_DAYS)?;
    let (password, token_key) = (password::generate(), password::generate());
    for (id, host) in (1..).zip(hosts) {
        let of_host = dir.join(host);
        files::create_private_dir(&of_host)?;
        let identity = authority.issue(NODE_NAME, std::slice::from_ref(host), LEAF_DAYS)?;
        files::create_private(&of_host.join(NODE_FILE), &identity)?;
        files::create_private(&of_host.join(CERTIFICATE_FILE), &authority.pem)?;
        let settings = server_properties(arguments, id, host, &password, &token_key);
        files::create_private(&of_host.join("server.properties"), &settings)?;
    }
    let (admin, admin_properties) = (client_properties(hosts, &authority, &password), dir.join("admin.properties"));
    files::create_private(&admin_properties, &files::render_properties(&admin))?;
    profiles.write(name, &admin)?;
    let is_current = profiles.current().is_none();
    if is_current {
        profiles.set_current(Some(name))?;
    }
    let urls = hosts.iter().map(|host| format!("https://{}", join(host, REGISTRY_PORT)));
    let registry = arguments.registry.then(|| urls.collect::<Vec<_>>().join(","));
    let console =
        hosts.first().filter(|_| arguments.console).map(|host| format!("https://{}", join(host, CONSOLE_PORT)));
    let created = Created { directory: name, hosts, profile: name, admin_properties, registry, console };
    global.output().emit(&created, |created| instructions(created, is_current))
}

fn check(Arguments { name, hosts, data_dir, .. }: &Arguments, profiles: &Profiles) -> Result<(), Failure> {
    if Path::new(name).exists() || profiles.names().contains(name) {
        return Err(Failure::new(format!("a directory or a profile `{name}` exists already"))
            .hint(format!("choose another name, or remove the directory and run `thalweg profile delete {name}`")));
    }
    if let Some(twice) = hosts.iter().find(|host| hosts.iter().filter(|other| other == host).count() > 1) {
        return Err(Failure::usage(format!("{twice} is named twice")).hint("each node needs its own host"));
    }
    match data_dir.iter().find(|dir| !dir.starts_with('/')) {
        Some(relative) => Err(Failure::usage(format!("`{relative}` is a relative path")).hint("begin it with /")),
        None => Ok(()),
    }
}

fn addresses(hosts: &[String], port: i32) -> String {
    hosts.iter().map(|host| join(host, port)).collect::<Vec<_>>().join(",")
}

fn server_properties(arguments: &Arguments, id: i32, host: &str, password: &str, token_key: &str) -> String {
    let Arguments { name, hosts, data_dir, registry, proxy, console } = arguments;
    let log_dirs = if data_dir.is_empty() { format!("/var/lib/thalweg/{name}") } else { data_dir.join(",") };
    let replicas = hosts.len().min(3);
    let mut settings = vec![
        ("node.id", id.to_string()),
        ("log.dirs", log_dirs),
        ("listeners", format!("SASL_SSL://{}", join(host, CLIENT_PORT))),
        ("thalweg.rpc.listener", join(host, RPC_PORT)),
        ("controller.quorum.bootstrap.servers", addresses(hosts, RPC_PORT)),
        ("min.insync.replicas", (replicas / 2 + 1).to_string()),
        ("security.inter.broker.protocol", "SSL".to_owned()),
        ("ssl.keystore.type", "PEM".to_owned()),
        ("ssl.keystore.location", format!("{SETTINGS_DIR}/{NODE_FILE}")),
        ("ssl.truststore.type", "PEM".to_owned()),
        ("ssl.truststore.location", format!("{SETTINGS_DIR}/{CERTIFICATE_FILE}")),
        ("sasl.enabled.mechanisms", "SCRAM-SHA-512,SCRAM-SHA-256,PLAIN".to_owned()),
        ("listener.name.sasl_ssl.plain.sasl.jaas.config", jaas("PLAIN", &[(&format!("user_{ADMIN}"), password)])),
        ("delegation.token.secret.key", token_key.to_owned()),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer".to_owned()),
        ("super.users", format!("User:{ADMIN};User:CN={NODE_NAME}")),
    ];
    settings.extend(registry.then(|| ("thalweg.registry.listener", join(host, REGISTRY_PORT))));
    settings.extend(proxy.then(|| ("thalweg.proxy.listener", join(host, PROXY_PORT))));
    settings.extend(console.then(|| ("thalweg.console.listener", join(host, CONSOLE_PORT))));
    format!(
        "# Node {id} of the cluster {name}. `man thalwegd` lists all settings.\n{}",
        files::render_properties(&settings)
    )
}

fn client_properties(hosts: &[String], authority: &Authority, password: &str) -> Pairs {
    let pairs = [
        (BOOTSTRAP, addresses(hosts, CLIENT_PORT)),
        ("security.protocol", "SASL_SSL".to_owned()),
        ("ssl.truststore.type", "PEM".to_owned()),
        ("ssl.truststore.certificates", authority.pem.trim().to_owned()),
        ("sasl.mechanism", "PLAIN".to_owned()),
        ("sasl.jaas.config", jaas("PLAIN", &[("username", ADMIN), ("password", password)])),
    ];
    pairs.map(|(key, value)| (key.to_owned(), value)).into()
}

fn instructions(Created { directory: name, registry, console, .. }: &Created<'_>, is_current: bool) -> String {
    let registry = registry.as_ref().map(|urls| format!("The schema registry will be at {urls}\n")).unwrap_or_default();
    let console = console
        .as_ref()
        .map(|url| format!("The console will be at {url}. The password is in {name}/admin.properties.\n"));
    let console = console.unwrap_or_default();
    let profile = if is_current { String::new() } else { format!("  thalweg profile use {name}\n") };
    format!(
        "created {name}/ with a folder for each host, and the profile {name} for the user {ADMIN}\n\
         Keep {name}/ private: it has the authority's key and the password. Clients need only {name}/{CERTIFICATE_FILE}.\n\
         {registry}{console}\n\
         Copy each folder to its host, and run there, inside the folder:\n  \
           sudo install --group=thalweg --mode=640 * {SETTINGS_DIR}/\n  \
           sudo systemctl restart --no-block thalweg\n\
         The hosts must reach each other on port {RPC_PORT}, and clients use port {CLIENT_PORT}. When all have started, run here:\n\
         {profile}  thalweg cluster health"
    )
}
