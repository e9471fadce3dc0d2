//! The pages for many teams on one cluster: spaces, their usage, a topic's accounts, and the flow of records.

mod accounts;
mod changes;
mod flow;
mod spaces;
mod usage;

use thalweg_messages::usage::UsageReply;

pub(crate) use self::accounts::{accounts, writer_cell};
pub(crate) use self::changes::{alter, create, delete};
pub(crate) use self::flow::flow;
pub(crate) use self::spaces::{list, show};
pub(crate) use self::usage::usage;
use crate::params;
use crate::ui::{Link, Notice, Page, Tone};

fn path(space: &str, rest: &str) -> String {
    params::path("spaces", space) + rest
}

/// The heading and the tabs that the section's pages share.
fn page() -> Page {
    Page::new("Teams")
        .tab(true, Link::new("Spaces", "spaces"))
        .tab(true, Link::new("Usage", "usage"))
        .tab(true, Link::new("Flow", "flow"))
}

fn caveats(reply: &UsageReply) -> Option<Notice> {
    let sentences: Vec<String> = thalweg_admin::usage::caveats(reply).collect();
    (!sentences.is_empty()).then(|| Notice::new(Tone::Warn, "The figures may be too low.").says(&sentences.join("\n")))
}
