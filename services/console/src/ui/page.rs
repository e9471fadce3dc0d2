//! A whole page: the navigation, a heading, and blocks below it.

use askama::Template;
use thalweg_model::security::acl::Operation;
use thalweg_text::encoding::hex;

use super::{Cell, Html, Link, Notice, clipped, prose};
use crate::http::cookies::{self, Cookie};
use crate::http::{Reply, assets};
use crate::limits::CELL_CHARACTERS_MAX;
use crate::login::Identity;
use crate::problem::{Problem, Result};
use crate::visit::{On, Visit};

/// The first segment of their paths, their labels, and whether they describe the cluster itself.
const SECTIONS: [(&str, &str, bool); 10] = [
    ("", "Overview", true),
    ("nodes", "Nodes", true),
    ("topics", "Topics", false),
    ("groups", "Groups", false),
    ("schemas", "Schemas", false),
    ("spaces", "Teams", false),
    ("links", "Links", true),
    ("connect", "Connect", true),
    ("store", "Store", true),
    ("access", "Access", true),
];

#[derive(Default)]
pub(crate) struct Page {
    title: String,
    parents: Vec<Link>,
    badges: Vec<Html>,
    actions: Vec<Link>,
    tabs: Vec<Link>,
    blocks: Vec<Html>,
    /// The interval at which a script loads it again.
    refresh_seconds: Option<u8>,
}

impl Page {
    pub(crate) fn new(title: &str) -> Self {
        Self { title: clipped(title, CELL_CHARACTERS_MAX), ..Self::default() }
    }

    pub(crate) fn under(mut self, parent: Link) -> Self {
        self.parents.push(parent);
        self
    }

    pub(crate) fn badge(mut self, badge: Option<Cell>) -> Self {
        self.badges.extend(badge.map(Cell::html));
        self
    }

    pub(crate) fn action(mut self, is_offered: bool, link: Link) -> Self {
        self.actions.extend(is_offered.then_some(link));
        self
    }

    pub(crate) fn tab(mut self, is_offered: bool, link: Link) -> Self {
        self.tabs.extend(is_offered.then_some(link));
        self
    }

    pub(crate) fn block(self, block: Html) -> Self {
        self.blocks(Some(block))
    }

    pub(crate) fn blocks(mut self, blocks: impl IntoIterator<Item = Html>) -> Self {
        self.blocks.extend(blocks);
        self
    }

    pub(crate) fn notices(self, notices: impl IntoIterator<Item = Notice>) -> Self {
        self.blocks(notices.into_iter().map(|notice| notice.html()))
    }

    /// A part that failed is explained in its place.
    pub(crate) fn attempt(self, block: Result<Html>) -> Self {
        self.block(block.unwrap_or_else(|problem| Notice::from(&problem).html()))
    }

    /// It keeps itself up to date, sooner while figures are missing.
    pub(crate) fn live(mut self, is_complete: bool) -> Self {
        self.refresh_seconds = Some(if is_complete { 5 } else { 1 });
        self
    }

    pub(crate) fn reply(self, visit: &Visit) -> Reply {
        let sees_cluster = visit.may(Operation::Describe, On::Cluster);
        let current = section_of(&visit.path);
        let sections = SECTIONS.iter().filter(|(.., is_of_cluster)| sees_cluster || !is_of_cluster);
        let sections = sections.filter(|(path, ..)| *path != "connect" || !visit.console.settings.connect.is_empty());
        self.frame(visit, sections.map(|(path, label, _)| (*path, *label, *path == current)).collect())
    }

    /// Without the navigation, for strangers.
    pub(crate) fn bare(self, visit: &Visit) -> Reply {
        self.frame(visit, Vec::new())
    }

    /// A failure of the cluster may pass, so its page tries again.
    pub(crate) fn problem(visit: &Visit, problem: &Problem) -> Reply {
        let title = match problem.status.as_u16() {
            403 => "Not allowed",
            404 => "Not found",
            500.. => "Not available",
            _ => "Not possible",
        };
        let mut page = Self::new(title).notices([problem.into()]);
        if problem.status.is_server_error() && !visit.is_post {
            page = page.live(true);
        }
        if visit.identity.is_admitted() { page.reply(visit) } else { page.bare(visit) }.status(problem.status)
    }

    fn frame(self, visit: &Visit, sections: Vec<(&'static str, &'static str, bool)>) -> Reply {
        let console = &visit.console;
        let has_name = matches!(visit.identity, Identity::Session(_) | Identity::Certificate);
        Reply::html(Html::of(&Frame {
            is_cut_off: !sections.is_empty() && !console.broker.host().has_controller(),
            page: self,
            visit,
            sections,
            assets: &assets::FOLDER,
            cluster: clipped(console.settings.name.as_deref().unwrap_or(console.broker.host().cluster_id()), 80),
            color: hex(&console.settings.color.0),
            theme: cookies::theme(&visit.headers),
            here: visit.query.at(&visit.path),
            outcome: Cookie::Outcome.get(console, &visit.headers).map(|outcome| prose(&outcome)),
            user: has_name.then(|| clipped(&visit.caller.principal.name, 80)),
            may_log_out: matches!(visit.identity, Identity::Session(_)),
            origin: format!("Node {} · {}", console.broker.node(), env!("CARGO_PKG_VERSION")),
        }))
    }
}

fn section_of(path: &str) -> &str {
    match path.split('/').next().unwrap_or_default() {
        "partitions" => "",
        "balance" => "nodes",
        "create-topic" | "tables" => "topics",
        "create-space" | "usage" | "flow" => "spaces",
        "register-schema" | "set-compatibility" => "schemas",
        section => section,
    }
}

#[derive(Template)]
#[template(path = "page.html")]
struct Frame<'a> {
    page: Page,
    visit: &'a Visit,
    /// Path, label, and whether the page is in it.
    sections: Vec<(&'static str, &'static str, bool)>,
    /// All that this node knows of the others may be stale.
    is_cut_off: bool,
    assets: &'a str,
    cluster: String,
    color: String,
    theme: Option<&'a str>,
    here: String,
    outcome: Option<Html>,
    user: Option<String>,
    may_log_out: bool,
    origin: String,
}

#[derive(Template)]
#[template(path = "facts.html")]
struct Facts<'a> {
    facts: Vec<(&'a str, Html)>,
}

/// A row of labelled values.
pub(crate) fn facts<'a>(facts: impl IntoIterator<Item = (&'a str, Cell)>) -> Html {
    Html::of(&Facts { facts: facts.into_iter().map(|(label, cell)| (label, cell.html())).collect() })
}
