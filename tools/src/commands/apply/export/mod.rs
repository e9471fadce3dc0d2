//! `thalweg export`

mod schemas;

use clap::{Args, ValueEnum};
use thalweg_admin::access::roles::{self, Roles};
use thalweg_admin::access::{quotas, users};
use thalweg_client::To;
use thalweg_protocol::ErrorCode;

use super::Result;
use super::file::{self, Map, Tree};
use super::site::{Site, unless_denied};
use crate::cli::Global;
use crate::cluster::wait;
use crate::commands::config::{self, Resource};
use crate::failure::Failure;
use crate::progress;
use crate::registry::Address;

#[derive(Debug, Args)]
#[command(after_help = "The file has no passwords, and no ids of schemas: `thalweg schema export` has those ids.")]
pub(crate) struct Arguments {
    /// Only these sections, separated by commas; `rules` includes the roles
    #[arg(long, value_name = "SECTION", value_delimiter = ',')]
    only: Vec<Section>,
    /// Only the topics, groups and subjects of this space, as a file that changes and prunes only there
    #[arg(long)]
    space: Option<String>,
    #[command(flatten)]
    address: Address,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Section {
    Spaces,
    Topics,
    Groups,
    Users,
    Rules,
    Quotas,
    Schemas,
}

impl Section {
    const fn is_of_space(&self) -> bool {
        matches!(self, Self::Topics | Self::Groups | Self::Schemas)
    }
}

pub(crate) fn run(global: &Global, arguments: &Arguments) -> Result<()> {
    let site = &mut Site::connect(global, &arguments.address)?;
    let is_whole = arguments.only.is_empty();

    let mut document = Map::default();
    if let Some(name) = &arguments.space {
        if !arguments.only.iter().all(Section::is_of_space) {
            return Err(Failure::usage("a space has only the sections topics, groups and schemas"));
        }
        site.confine_to(name)?;
        document.put("space", name.as_str());
    }

    let fits_scope = |section: &Section| arguments.space.is_none() || section.is_of_space();
    let is_wanted = |section: &&Section| is_whole && fits_scope(section) || arguments.only.contains(section);
    for section in Section::value_variants().iter().filter(is_wanted) {
        let added = match section {
            Section::Spaces => add_spaces(site, &mut document, is_whole),
            Section::Topics => add_topics(site, &mut document),
            Section::Groups => match add_groups(site, &mut document) {
                // Without the section, the file leaves all groups alone.
                Err(failure) if is_whole && failure.code().is_some_and(is_denial) => {
                    progress::note(format!("warning: the file has no section `groups`: {failure}"));
                    Ok(())
                }
                added => added,
            },
            Section::Users => add_users(site, &mut document),
            Section::Rules => add_rules(site, &mut document),
            Section::Quotas => add_quotas(site, &mut document),
            Section::Schemas if is_whole && !has_registry(site)? => Ok(()),
            Section::Schemas => add_schemas(site, &mut document),
        };
        added.map_err(|failure| failure.and_hint("--only exports other sections alone"))?;
    }
    global.output().emit(&document, Map::yaml)
}

/// The whole file of a cluster without spaces lacks the section, and so suits Kafka too.
fn add_spaces(site: &mut Site, document: &mut Map, is_whole: bool) -> Result<()> {
    let spaces = site.spaces()?;
    let mut section = Map::default();
    spaces.iter().for_each(|space| section.nest(&space.name, file::spaces::write(space)));
    if !(is_whole && spaces.is_empty()) {
        document.nest("spaces", Tree::Map(section));
    }
    Ok(())
}

fn add_topics(site: &mut Site, document: &mut Map) -> Result<()> {
    let mut topics = site.topics()?;
    let linked = unless_denied(site.linked(&[]))?;
    topics.retain(|_, topic| !linked.is_reserved(topic));
    let settings = site.own_settings(&topics.keys().cloned().collect::<Vec<_>>())?;

    let mut section = Map::default();
    for (name, topic) in &topics {
        if let Some(own) = settings.get(name) {
            section.nest(name, file::topics::write(topic, own));
        }
    }
    document.nest("topics", Tree::Map(section));
    Ok(())
}

fn add_groups(site: &mut Site, document: &mut Map) -> Result<()> {
    let names = site.configured_groups()?;
    let names: Vec<&str> = names.iter().map(String::as_str).collect();

    let mut section = Map::default();
    for (name, own) in names.iter().zip(site.own_settings_of_groups(&names)) {
        let own = own?;
        if !own.is_empty() {
            section.nest(name, file::groups::write(name, &own));
        }
    }
    document.nest("groups", Tree::Map(section));
    Ok(())
}

const fn is_denial(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::ClusterAuthorizationFailed | ErrorCode::GroupAuthorizationFailed)
}

fn add_users(site: &mut Site, document: &mut Map) -> Result<()> {
    let mut section = Map::default();
    for (name, mechanisms) in wait(users::list(site.cluster.brokers(), To::Any))? {
        section.nest(&name, file::users::write(&name, &mechanisms));
    }
    document.nest("users", Tree::Map(section));
    Ok(())
}

fn add_rules(site: &mut Site, document: &mut Map) -> Result<()> {
    let Some(rules) = site.rules()? else { return Ok(()) };
    let roles = Roles::of(&rules);
    let of_roles = roles.acls();
    document.nest("rules", file::rules::write(rules.difference(&of_roles).filter(|rule| !roles::is_record(rule))));
    document.nest("roles", file::rules::write_roles(&roles));
    Ok(())
}

fn add_quotas(site: &mut Site, document: &mut Map) -> Result<()> {
    let all = wait(quotas::list(site.cluster.brokers(), To::Any))?;
    document.nest("quotas", Tree::List(all.iter().map(file::quotas::write).collect()));
    Ok(())
}

/// Whether the user names a registry, or a node serves one.
fn has_registry(site: &mut Site) -> Result<bool> {
    if site.is_registry_named {
        return Ok(true);
    }
    for node in site.cluster.running_nodes()? {
        let entries = match config::describe(
            &mut site.cluster,
            &Resource::Broker(node),
            &["thalweg.registry.listener".to_owned()],
        ) {
            Err(failure) if site.scope.is_some() && failure.code().is_some_and(is_denial) => {
                progress::note("warning: the file has no section `schemas`: name the registry with --registry URL");
                return Ok(false);
            }
            entries => entries?,
        };
        if entries.iter().any(|entry| entry.value.as_ref().is_some_and(|address| !address.is_empty())) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn add_schemas(site: &mut Site, document: &mut Map) -> Result<()> {
    site.require_own_registry()?;
    document.nest("schemas", schemas::section(site)?);
    Ok(())
}
