//! `thalweg group describe`

use clap::Args;
use serde::Serialize;
use thalweg_admin::groups::members::{self, Assigned, Described};

use super::find;
use crate::cli::Global;
use crate::cluster::{Cluster, wait_all};
use crate::escape::printable;
use crate::failure::Failure;
use crate::output::{Table, commas, count, or_dash};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    #[arg(required = true, value_name = "GROUP")]
    groups: Vec<String>,
}

#[derive(Serialize)]
struct Groups {
    groups: Vec<Described>,
}

pub(crate) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let known = find::Known::with(&mut cluster, &arguments.groups)?;
    let wanted: Vec<_> = arguments.groups.iter().map(|name| known.named(name)).collect::<Result<_, _>>()?;
    let groups = wait_all(members::describe(cluster.brokers(), &wanted))?;
    global.output().emit(&Groups { groups }, |groups| groups.groups.iter().map(text_of).collect::<Vec<_>>().join("\n"))
}

fn text_of(group: &Described) -> String {
    let mut text = format!(
        "group {}\n{}, {}, {}, coordinator {}\n",
        printable(&group.group),
        group.kind,
        group.state,
        count(group.members.len() as u64, "member"),
        group.coordinator
    );
    if let Some(assignor) = &group.assignor {
        text.push_str(&format!("assignor {}\n", printable(assignor)));
    }
    if let (Some(epoch), Some(assignment)) = (group.epoch, group.assignment_epoch) {
        text.push_str(&format!("epoch {epoch}, of the assignment {assignment}\n"));
    }
    if group.members.is_empty() {
        return text;
    }
    let mut table = Table::new(["member", "instance", "client", "host", "epoch", "reads"]);
    for member in &group.members {
        table.row([
            member.member.clone(),
            or_dash(member.instance_id.as_ref()),
            member.client_id.clone(),
            member.host.clone(),
            or_dash(member.epoch),
            or_dash((!member.assigned.is_empty()).then(|| reads(&member.assigned))),
        ]);
    }
    text + &table.render()
}

/// `orders:0,2 payments:1`.
fn reads(assigned: &[Assigned]) -> String {
    let topics = assigned.iter().map(|assigned| format!("{}:{}", assigned.topic, commas(&assigned.partitions)));
    topics.collect::<Vec<_>>().join(" ")
}
