//! `thalweg link drill`

use thalweg_messages::link::{Drill, LinkReply, LinkRequest};
use thalweg_tools_base::consent::render;

use super::{ask, connect, lines, time, unexpected};
use crate::cli::Global;
use crate::failure::Failure;
use crate::output::count;
use crate::progress;

pub(super) fn run(global: &Global, name: &str) -> Result<(), Failure> {
    let mut cluster = connect(global)?;
    progress::show("failing over a topic of the drill's own");
    let LinkReply::Drill(drill) = ask(&mut cluster, LinkRequest::Drill { name: name.to_owned() })? else {
        return Err(unexpected());
    };
    global.output().emit(&drill, text_of)
}

fn text_of(drill: &Drill) -> String {
    let records = format!("{} of {} had not arrived", drill.lost, count(drill.written, "record"));
    let behind = time(drill.link_behind_ms);
    [
        format!("recovery time:  {}\n", time(drill.recovery_time_ms)),
        format!("recovery point: {}; {records}\n", time(drill.recovery_point_ms)),
        format!("the link itself is {behind} behind its source\n"),
        lines("! ", &drill.problems),
        render(&drill.losses),
        "the drill's link and topic are deleted\n".to_owned(),
    ]
    .concat()
}
