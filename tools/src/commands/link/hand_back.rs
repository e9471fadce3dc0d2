//! `thalweg link hand-back`

use clap::Args;
use serde::Serialize;
use thalweg_messages::link::{LinkReply, LinkRequest, MovedPosition};

use super::{ask, connect, unexpected};
use crate::cli::Global;
use crate::failure::Failure;
use crate::output::{Table, count};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The link's name
    name: String,
    /// A regular expression for whole group names; commas separate alternatives
    #[arg(long, value_name = "EXPRESSION", value_parser = crate::expression::parse)]
    groups: String,
    /// Only in the mirrors that match this expression
    #[arg(long, value_name = "EXPRESSION", default_value = ".*", value_parser = crate::expression::parse)]
    topics: String,
}

#[derive(Serialize)]
struct HandedBack {
    positions: Vec<MovedPosition>,
}

pub(super) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let Arguments { name, groups, topics } = arguments;
    let request = LinkRequest::HandBack { name: name.clone(), groups: groups.clone(), topics: topics.clone() };
    let LinkReply::Positions(positions) = ask(&mut connect(global)?, request)? else { return Err(unexpected()) };
    global.output().emit(&HandedBack { positions }, text)
}

fn text(handed_back: &HandedBack) -> String {
    if handed_back.positions.is_empty() {
        return "no matching group has a position that belongs to this site\n".to_owned();
    }

    let mut table = Table::new(["GROUP", "TOPIC", "PARTITION", "EARLIER OFFSET"]);
    for MovedPosition { group, topic, partition, offset, .. } in &handed_back.positions {
        table.row([group.clone(), topic.clone(), partition.to_string(), offset.to_string()]);
    }
    let positions = count(handed_back.positions.len() as u64, "position");
    format!("{}handed back {positions}; a commit at this site takes a position over again\n", table.render())
}
