//! `thalweg user …`: SCRAM users (KIP-554). Only a salted hash of the password leaves this process.

use std::path::PathBuf;

use clap::builder::{NonEmptyStringValueParser, PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use serde::Serialize;
use thalweg_admin::access::users::{self, Change, Hashes, MECHANISMS, Users};
use thalweg_client::To;
use thalweg_protocol::ErrorCode;
use thalweg_protocol::scram::Mechanism;

use super::{import, rules};
use crate::cli::Global;
use crate::cluster::{Cluster, wait, wait_all};
use crate::failure::Failure;
use crate::near::suggestion;
use crate::output::{Table, count};
use crate::{password, progress};

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create a user who logs in with a password
    #[command(after_help = "Rights come from `thalweg acl grant` or `thalweg role assign`, and limits from \
                            `thalweg quota set`.\n`thalweg profile create NAME --from PROFILE --user USER` saves the login.")]
    Create {
        #[command(flatten)]
        credential: Credential,
        /// Leave an existing user unchanged
        #[arg(long)]
        if_not_exists: bool,
    },
    /// Change a user's password
    Password(Credential),
    /// Copy users with their SCRAM keys from a dump of Kafka's metadata
    Import(import::Import),
    /// List users
    #[command(visible_alias = "ls")]
    List,
    /// Delete a user's password and tokens, and close its connections
    #[command(visible_alias = "rm")]
    Delete { name: String },
}

/// The password comes from a prompt, from stdin, or from one of the options.
#[derive(Debug, Args)]
pub(crate) struct Credential {
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    name: String,
    /// A file whose only line is the password. Without it, the password comes from a prompt or from stdin
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Generate a password and print it
    #[arg(long, conflicts_with = "password_file")]
    generate: bool,
    /// Mechanisms, separated by commas. Default: those that the user has, or SCRAM-SHA-512
    #[arg(long, value_delimiter = ',', ignore_case = true, value_parser = mechanism())]
    mechanism: Vec<Mechanism>,
}

fn mechanism() -> impl TypedValueParser<Value = Mechanism> {
    let names = PossibleValuesParser::new(MECHANISMS.map(|(mechanism, _)| mechanism.name()));
    names.try_map(|name| Mechanism::parse(&name.to_ascii_uppercase()).ok_or("unknown mechanism"))
}

#[derive(Serialize)]
struct User<'a> {
    name: &'a str,
    mechanisms: Vec<&'static str>,
}

impl<'a> User<'a> {
    fn new(name: &'a str, mechanisms: &[Mechanism]) -> Self {
        Self { name, mechanisms: mechanisms.iter().map(|mechanism| mechanism.name()).collect() }
    }
}

#[derive(Serialize)]
struct Changed<'a> {
    #[serde(flatten)]
    user: User<'a>,
    changed: bool,
    generated_password: Option<&'a str>,
}

#[derive(Serialize)]
struct List<'a> {
    users: Vec<User<'a>>,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let users = list(&mut cluster)?;
    match command {
        Command::Create { credential, if_not_exists } => match (&credential.name, users.get(&credential.name)) {
            (_, None) => set_password(global, &mut cluster, credential, &[]),
            (name, Some(has)) if *if_not_exists => {
                let kept = Changed { user: User::new(name, has), changed: false, generated_password: None };
                global.output().emit(&kept, |_| format!("user {name} exists already"))
            }
            (name, Some(_)) => Err(Failure::new(format!("user `{name}` exists already"))
                .hint(format!("`thalweg user password {name}` changes the password; --if-not-exists keeps it"))),
        },
        Command::Password(credential) => {
            set_password(global, &mut cluster, credential, find(&users, &credential.name)?)
        }
        Command::Import(arguments) => import::run(global, &mut cluster, &users, arguments),
        Command::Delete { name } => delete(global, &mut cluster, name, find(&users, name)?),
        Command::List => {
            let list = List { users: users.iter().map(|(name, has)| User::new(name, has)).collect() };
            global.output().emit(&list, |list| {
                let mut table = Table::new(["name", "mechanisms"]);
                list.users.iter().for_each(|user| table.row([user.name.to_owned(), user.mechanisms.join(",")]));
                table.render()
            })
        }
    }
}

fn find<'a>(users: &'a Users, name: &str) -> Result<&'a [Mechanism], Failure> {
    users.get(name).map(Vec::as_slice).ok_or_else(|| {
        let hint = suggestion(name, users.keys().map(String::as_str)).unwrap_or_else(|| {
            "`thalweg user list` shows all SCRAM users; PLAIN users are in the brokers' settings".to_owned()
        });
        Failure::new(format!("there is no user `{name}`")).with_code(ErrorCode::ResourceNotFound).hint(hint)
    })
}

fn set_password(global: &Global, cluster: &mut Cluster, given: &Credential, has: &[Mechanism]) -> Result<(), Failure> {
    let name = &given.name;
    progress::finish();
    let password =
        if given.generate { password::generate() } else { password::read(given.password_file.as_deref(), name, true)? };
    let wanted = [&given.mechanism[..], has].into_iter().find(|list| !list.is_empty()).unwrap_or(&[Mechanism::Sha512]);
    wait_all(users::alter(cluster.brokers(), &[Change::password(name, Hashes::of(&password, wanted), has)]))?;
    let generated_password = given.generate.then_some(password.as_str());
    global.output().emit(&Changed { user: User::new(name, wanted), changed: true, generated_password }, |done| {
        let verb = if has.is_empty() { "created" } else { "changed the password of" };
        let shown = generated_password.map(|password| format!("password: {password}")).unwrap_or_default();
        format!("{verb} user {name} ({})\n{shown}", done.user.mechanisms.join(", "))
    })
}

fn delete(global: &Global, cluster: &mut Cluster, name: &str, has: &[Mechanism]) -> Result<(), Failure> {
    wait_all(users::alter(cluster.brokers(), &[Change::removal(name, has)]))?;
    let principal = format!("User:{name}");
    let rules = rules::of_principals(cluster, std::slice::from_ref(&principal)).unwrap_or_default();
    let left = rules.iter().filter(|rule| rule.principal == principal).count();
    if left > 0 {
        let rules = count(left as u64, "rule");
        progress::note(format!("note: a later user of this name would inherit {rules}: thalweg acl list {name}"));
    }
    let deleted = Changed { user: User::new(name, &[]), changed: true, generated_password: None };
    global.output().emit(&deleted, |_| format!("deleted user {name}"))
}

pub(super) fn list(cluster: &mut Cluster) -> Result<Users, Failure> {
    wait(users::list(cluster.brokers(), To::Any))
}
