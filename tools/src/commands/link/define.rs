//! `thalweg link create`, `alter`, `failback` and `follow`, which print a plan.

use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use thalweg_client::security::{Properties, Security};
use thalweg_messages::link::{self, Alteration, Follows, LinkReply, LinkRequest, LinkSpec, Login, Plan, set_aside};
use thalweg_text::escape::printable;
use thalweg_text::rate;
use thalweg_tools_base::consent::{Accept, render};

use super::{FORKS_HINT, ask, connect, lines, status, unexpected};
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::output::{Table, count};
use crate::progress;

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// A name for the link, such as that of the source's site
    name: String,
    /// The source's bootstrap brokers, as this cluster's nodes reach them
    #[arg(long, value_name = "HOST:PORT")]
    from: String,
    /// The source's topics: a regular expression for whole names, such as '.*'; commas separate alternatives
    #[arg(long, value_name = "EXPRESSION", value_parser = crate::expression::parse)]
    topics: String,
    /// The groups whose offsets are followed
    #[arg(long, value_name = "EXPRESSION", value_parser = crate::expression::parse, default_value = ".*")]
    groups: String,
    /// Goes before the name of each mirror, for links in both directions
    #[arg(long, default_value = "", hide_default_value = true)]
    prefix: String,
    /// Replicas of each partition [default: the source's or this cluster's default, whichever is more]
    #[arg(short, long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..))]
    replication_factor: Option<u16>,
    #[command(flatten)]
    options: Options,
    /// Show the plan, and change nothing
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Alter {
    /// The link's name
    name: String,
    /// Other addresses of the same source
    #[arg(long, value_name = "HOST:PORT")]
    from: Option<String>,
    /// Another expression for topics; existing mirrors stay
    #[arg(long, value_name = "EXPRESSION", value_parser = crate::expression::parse)]
    topics: Option<String>,
    /// Another expression for groups
    #[arg(long, value_name = "EXPRESSION", value_parser = crate::expression::parse)]
    groups: Option<String>,
    #[command(flatten)]
    options: Options,
    #[command(flatten)]
    accept: Accept,
}

#[derive(Debug, Args)]
pub(crate) struct Failback {
    /// The link's name
    name: String,
    /// This cluster's bootstrap brokers, as the old site reaches them [default: those of this command]
    #[arg(long, value_name = "HOST:PORT")]
    from: Option<String>,
    /// The TLS and SASL settings with which the old site logs in to this cluster
    #[arg(long, value_name = "FILE")]
    from_config: Option<PathBuf>,
    #[command(flatten)]
    accept: Accept,
    /// Show the plan, and change nothing
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Follow {
    /// The link's name
    name: String,
    /// The bootstrap brokers of the cluster to follow [default: the link's source]
    #[arg(long, value_name = "HOST:PORT")]
    from: Option<String>,
    /// The TLS and SASL settings for that cluster [default: the link's]
    #[arg(long, value_name = "FILE")]
    from_config: Option<PathBuf>,
    /// Only these topics of this cluster
    #[arg(long, value_name = "EXPRESSION", value_parser = crate::expression::parse)]
    topics: Option<String>,
    /// Set records aside that producers have written to this cluster
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    accept: Accept,
    /// Show the plan, and change nothing
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Args)]
struct Options {
    /// A client properties file with TLS and SASL settings for the source; the cluster keeps them encrypted
    #[arg(long, value_name = "FILE")]
    from_config: Option<PathBuf>,
    /// Also copy these; rules, quotas and schemas are off by default
    #[arg(long, value_name = "WHAT", value_delimiter = ',')]
    follow: Vec<Subject>,
    /// Do not copy these
    #[arg(long, value_name = "WHAT", value_delimiter = ',')]
    ignore: Vec<Subject>,
    /// The most to fetch per second, for all nodes together, such as 50MB; `none` for no limit
    #[arg(long, value_name = "RATE", value_parser = bandwidth)]
    bandwidth: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Subject {
    Settings,
    Partitions,
    NewTopics,
    LogStart,
    Offsets,
    #[value(alias = "acls")]
    Rules,
    Quotas,
    Schemas,
}

fn bandwidth(text: &str) -> Result<u64, &'static str> {
    if text == "none" { Ok(0) } else { rate::parse(text) }
}

impl Options {
    fn follows(&self, mut follows: Follows) -> Result<Follows, Failure> {
        if self.follow.iter().any(|subject| self.ignore.contains(subject)) {
            return Err(Failure::usage("--follow and --ignore name the same thing"));
        }
        for subject in self.follow.iter().chain(&self.ignore) {
            *match subject {
                Subject::Settings => &mut follows.settings,
                Subject::Partitions => &mut follows.partitions,
                Subject::NewTopics => &mut follows.topics,
                Subject::LogStart => &mut follows.log_start,
                Subject::Offsets => &mut follows.offsets,
                Subject::Rules => &mut follows.rules,
                Subject::Quotas => &mut follows.quotas,
                Subject::Schemas => &mut follows.schemas,
            } = self.follow.contains(subject);
        }
        Ok(follows)
    }
}

fn login(file: Option<&Path>) -> Result<Option<Login>, Failure> {
    let Some(file) = file else { return Ok(None) };
    let properties = Properties::load(file)?;
    // A mistake is reported with the file's name.
    let security = Security::read(&properties)?;
    for unused in security.unused() {
        progress::note(format!("warning: {}: {unused}", file.display()));
    }
    Ok(Some(properties.export()?))
}

pub(super) fn create(global: &Global, arguments: &Create) -> Result<(), Failure> {
    let Create { name, from, topics, groups, prefix, replication_factor, options, dry_run } = arguments;
    let spec = LinkSpec {
        name: name.clone(),
        from: from.clone(),
        topics: topics.clone(),
        groups: groups.clone(),
        prefix: prefix.clone(),
        follows: options.follows(Follows::default())?,
        bandwidth: options.bandwidth.filter(|rate| *rate > 0),
        replication_factor: *replication_factor,
    };
    let login = login(options.from_config.as_deref())?.unwrap_or_default();
    let done = format!("created link `{name}`; `thalweg link status {name}` shows its progress");
    show(
        global,
        &mut connect(global)?,
        LinkRequest::Create { spec, login, is_dry: *dry_run },
        (!dry_run).then_some(done),
    )
}

pub(super) fn alter(
    global: &Global,
    Alter { name, from, topics, groups, options, accept }: &Alter,
) -> Result<(), Failure> {
    let mut cluster = connect(global)?;
    let before = status::of(&mut cluster, name)?.spec.follows;
    let alteration = Alteration {
        from: from.clone(),
        login: login(options.from_config.as_deref())?,
        topics: topics.clone(),
        groups: groups.clone(),
        follows: Some(options.follows(before)?).filter(|after| *after != before),
        bandwidth: options.bandwidth,
        accept: accept.consent(),
    };
    let request = LinkRequest::Alter { name: name.clone(), alteration };
    show(global, &mut cluster, request, Some(format!("changed link `{name}`")))
}

pub(super) fn fail_back(
    global: &Global,
    Failback { name, from, from_config, accept, dry_run }: &Failback,
) -> Result<(), Failure> {
    let mut cluster = connect(global)?;
    let old_site = status::of(&mut cluster, name)?.spec.from;
    let (from, login) = (from.clone().unwrap_or_else(|| global.bootstrap.clone()), login(from_config.as_deref())?);
    let request = LinkRequest::Failback {
        name: name.clone(),
        from,
        login: login.unwrap_or_default(),
        accept: accept.consent(),
        is_dry: *dry_run,
    };
    let done = format!(
        "{FORKS_HINT} at the old site\nthe old site now mirrors this cluster; to move the clients back: thalweg -b {} link promote {name}",
        printable(&old_site)
    );
    show(global, &mut cluster, request, (!dry_run).then_some(done))
}

pub(super) fn follow(global: &Global, arguments: &Follow) -> Result<(), Failure> {
    let Follow { name, from, from_config, topics, force, accept, dry_run } = arguments;
    let request = LinkRequest::Follow(link::Follow {
        name: name.clone(),
        from: from.clone(),
        login: login(from_config.as_deref())?,
        topics: topics.clone(),
        is_forced: *force,
        accept: accept.consent(),
        is_dry: *dry_run,
    });
    let done =
        format!("{FORKS_HINT}\nthis cluster follows its source; `thalweg link status {name}` shows the progress");
    show(global, &mut connect(global)?, request, (!dry_run).then_some(done))
}

fn show(global: &Global, cluster: &mut Cluster, request: LinkRequest, done: Option<String>) -> Result<(), Failure> {
    let follower = if matches!(request, LinkRequest::Failback { .. }) { "the old site" } else { "this cluster" };
    let is_turning = matches!(request, LinkRequest::Failback { is_dry: false, .. });
    let LinkReply::Plan(plan) = ask(cluster, request)? else { return Err(unexpected()) };
    let last = done.unwrap_or_else(|| "this is only the plan: nothing was changed".to_owned());
    global.output().emit(&plan, |plan| format!("{}{last}\n", text_of(plan, follower)))?;

    match plan.skipped.keys().next().filter(|_| is_turning) {
        Some(topic) => {
            Err(Failure::new(format!("the old site does not follow `{topic}`")).hint("the plan gives the reason"))
        }
        None => Ok(()),
    }
}

fn text_of(plan: &Plan, follower: &str) -> String {
    let (mut table, mut remarks) =
        (Table::new(["MIRROR", "PARTITIONS", "REPLICAS", "OFFSETS TO COPY", "SETTINGS"]), Vec::new());
    for topic in &plan.topics {
        let settings: Vec<_> = topic.settings.iter().map(|(key, value)| format!("{key}={value}")).collect();
        let numbers =
            [topic.partitions as i64, topic.replication_factor as i64, topic.offsets].map(|it| it.to_string());
        table.row([topic.name.clone()].into_iter().chain(numbers).chain([settings.join(" ")]));
        let name = &topic.name;
        let set_aside = set_aside::name_for(name);
        if !topic.dropped_settings.is_empty() {
            remarks.push(format!("`{name}`: this cluster does not take {}", topic.dropped_settings.join(", ")));
        }
        remarks.extend(topic.beyond.iter().map(|(partition, from, end)| {
            let offsets = count((end - from).unsigned_abs(), "offset");
            format!("{name}-{partition}: only {follower} has {offsets} from {from} on; their records go to `{set_aside}` there")
        }));
    }
    remarks.extend(plan.skipped.iter().map(|(topic, reason)| format!("`{topic}` is not mirrored: {reason}")));
    let table = if plan.topics.is_empty() { String::new() } else { table.render() + "\n" };
    table + &lines("", remarks.iter().chain(&plan.notes)) + &render(&plan.losses)
}
