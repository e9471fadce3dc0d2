//! The connectors of Kafka Connect, with their tasks and errors.
//!
//! The workers know only the console's own login, so the console checks the visitor's rights to the cluster itself.

mod calls;
mod changes;
mod quotes;
mod secrets;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::join_all;
use serde::Deserialize;
use thalweg_model::security::acl::Operation;

pub(crate) use self::calls::Calls;
use self::calls::Cluster;
pub(crate) use self::changes::{pause, restart, resume};
use self::secrets::{Declared, Screened};
use crate::http::Reply;
use crate::params::{self, address, escaped};
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Code, Html, Link, Notice, Page, Syntax, Table, Tone, facts};
use crate::visit::{On, Visit};

/// The tasks of a connector mostly fail alike.
const ERRORS_MAX: usize = 4;
const MESSAGES_HIDDEN: &str =
    "The messages are hidden, because they can quote masked fields. The worker's log has them.";

#[derive(Deserialize)]
struct Expanded {
    status: Status,
}

#[derive(Deserialize)]
struct Status {
    connector: Instance,
    tasks: Vec<Instance>,
    /// `source` or `sink`
    #[serde(rename = "type", default)]
    kind: Option<String>,
}

/// A connector or a task on its worker.
#[derive(Deserialize)]
struct Instance {
    /// Of a task.
    id: Option<u32>,
    state: String,
    worker_id: Option<String>,
    trace: Option<String>,
}

impl Instance {
    fn state(&self) -> Cell {
        let tone = match self.state.as_str() {
            "RUNNING" => Tone::Good,
            "FAILED" => Tone::Bad,
            _ => Tone::Warn,
        };
        Cell::badge(&self.state, tone)
    }

    fn worker(&self) -> Cell {
        Cell::text(self.worker_id.clone().unwrap_or_default())
    }
}

impl Status {
    /// A connector stays RUNNING when all its tasks have failed.
    fn tasks(&self) -> Cell {
        let count = |state| self.tasks.iter().filter(|task| task.state == state).count();
        match (count("FAILED"), count("RUNNING"), self.tasks.len()) {
            (_, _, 0) => Cell::badge("No tasks", Tone::Warn),
            (failed @ 1.., _, all) => Cell::badge(format!("{failed} of {all} failed"), Tone::Bad),
            (_, running, all) => {
                Cell::badge(format!("{running} of {all} running"), if running == all { Tone::Good } else { Tone::Warn })
            }
        }
    }

    fn kind(&self) -> Cell {
        Cell::text(self.kind.clone().unwrap_or_default())
    }
}

#[derive(Clone, Copy)]
struct Connector<'a> {
    cluster: &'a Arc<Cluster>,
    name: &'a str,
}

impl<'a> Connector<'a> {
    /// The one in the path.
    fn named(visit: &'a Visit) -> Result<Self> {
        visit.require(Operation::Describe, On::Cluster)?;
        let cluster = visit.console.connect.0.iter().find(|cluster| cluster.settings.name == visit.name());
        // A worker would take these names for steps in the path.
        let name = visit.names.get(1).filter(|name| name.split('/').all(|step| !matches!(step, "" | "." | "..")));
        cluster
            .zip(name)
            .map(|(cluster, name)| Self { cluster, name })
            .ok_or_else(|| Problem::missing("There is no such connector."))
    }

    fn page(&self, rest: &str) -> String {
        params::path(&params::path("connect", &self.cluster.settings.name), self.name) + rest
    }

    /// In the worker's API.
    fn resource(&self, rest: &str) -> String {
        format!("connectors/{}/{rest}", escaped(self.name))
    }

    async fn status(&self) -> Result<Status> {
        self.cluster.get(self.resource("status")).await
    }

    async fn details(&self, visit: &Visit, status: &Status) -> Result<Html> {
        let settings: BTreeMap<String, Option<String>> = self.cluster.get(self.resource("config")).await?;
        let is_sink = status.kind.as_deref() == Some("sink");
        let hides_messages = quotes::may_quote_masked_fields(&visit.console.settings, is_sink, &settings, |topic| {
            crate::records::may_hold_dead_letters(&visit.console.broker.host().config(), &visit.image(), topic)
        });

        let class = settings.get("connector.class").cloned().flatten().unwrap_or_default();
        // Workers before Kafka 3.2 do not tell, and all settings of the plugin are then hidden.
        let declared: Vec<Declared> =
            self.cluster.get(format!("connector-plugins/{}/config", escaped(&class))).await.unwrap_or_default();
        Ok(details(visit, status, &Screened::of(settings, &declared), hides_messages))
    }
}

pub(crate) async fn list(visit: &Visit) -> Result<Reply> {
    visit.require(Operation::Describe, On::Cluster)?;
    let clusters = &visit.console.connect.0;
    let answers = join_all(
        clusters.iter().map(|cluster| cluster.get::<BTreeMap<String, Expanded>>("connectors?expand=status".to_owned())),
    )
    .await;
    let mut rows = Vec::new();
    for (cluster, answer) in clusters.iter().zip(&answers) {
        rows.extend(answer.iter().flatten().map(|(name, expanded)| (Connector { cluster, name }, &expanded.status)));
    }

    let failures: Vec<_> = answers.iter().filter_map(|answer| answer.as_ref().err().map(Notice::from)).collect();
    let (title, advice) = match (clusters.as_slice(), failures.as_slice()) {
        ([], _) => ("This console knows no workers", "Set `thalweg.console.connect.urls`."),
        (_, []) => ("No connectors yet", "Create them through a worker's REST API."),
        _ => ("Unknown", "The workers have not answered."),
    };
    let table = Table::new("Connectors", &rows)
        .text("Connector", |(connector, _)| Cell::link(connector.name, connector.page("")))
        .text("Connect cluster", |(connector, _)| Cell::text(&connector.cluster.settings.name))
        .text("Type", |(_, status)| status.kind())
        .text("State", |(_, status)| status.connector.state())
        .text("Tasks", |(_, status)| status.tasks())
        .searchable()
        .sorted("connector")
        .empty(title, advice);
    Ok(Page::new("Connect").notices(failures).block(table.html(visit)).live(true).reply(visit))
}

pub(crate) async fn show(visit: &Visit) -> Result<Reply> {
    let connector = Connector::named(visit)?;
    let status = connector.status().await?;
    let details = if visit.may(Operation::DescribeConfigs, On::Cluster) {
        connector.details(visit, &status).await
    } else {
        Ok(Notice::new(Tone::Plain, "Its errors and settings need the right `DescribeConfigs` on the cluster.").html())
    };

    let may_change = visit.may_change(Operation::Alter, On::Cluster);
    let restart =
        |task: u32| Link::new("Restart", address(&connector.page("/restart"), &[("task", &task.to_string())]));
    let tasks = Table::new("Tasks", &status.tasks)
        .text("Task", |task| Cell::id(task.id))
        .text("State", Instance::state)
        .text("Worker", Instance::worker)
        .actions(|task| [if may_change { task.id.map(restart) } else { None }])
        .section()
        .empty("No tasks", "A connector that is stopped, or has nothing to do, has none.");
    let summary = facts([
        ("Connect cluster", Cell::text(&connector.cluster.settings.name)),
        ("Type", status.kind()),
        ("Worker", status.connector.worker()),
        ("Tasks", status.tasks()),
    ]);
    let is_halted = matches!(status.connector.state.as_str(), "PAUSED" | "STOPPED");
    let page = Page::new(connector.name)
        .under(Link::new("Connect", "connect"))
        .badge(Some(status.connector.state()))
        .action(may_change && !is_halted, Link::new("Pause", connector.page("/pause")))
        .action(may_change && is_halted, Link::new("Resume", connector.page("/resume")).primary())
        .action(may_change, Link::new("Restart all", connector.page("/restart")))
        .blocks([summary, tasks.html(visit)])
        .attempt(details);
    Ok(page.live(true).reply(visit))
}

/// The errors and the settings.
fn details(visit: &Visit, status: &Status, screened: &Screened, hides_messages: bool) -> Html {
    let errors = [&status.connector].into_iter().chain(&status.tasks).filter_map(|instance| {
        let title = instance.id.map_or_else(|| "Error of the connector".to_owned(), |id| format!("Error of task {id}"));
        let trace = instance.trace.as_ref()?;
        let shown =
            if hides_messages { quotes::exception_classes(trace) + MESSAGES_HIDDEN } else { screened.error(trace) };
        Some(Code::new(&title, &shown, Syntax::Plain).html())
    });
    let settings = Table::new("Configuration", &screened.settings)
        .text("Setting", |(name, _)| Cell::code(name))
        .text("Value", |(_, value)| value.as_ref().map_or_else(|| Cell::badge("Hidden", Tone::Plain), Cell::code))
        .section();
    let omitted = status
        .tasks
        .iter()
        .chain([&status.connector])
        .filter(|instance| instance.trace.is_some())
        .skip(ERRORS_MAX)
        .count();
    let rest =
        (omitted > 0).then(|| Notice::new(Tone::Plain, &format!("Further errors, not shown: {omitted}.")).html());
    Html::joined(errors.take(ERRORS_MAX).chain(rest).chain([settings.html(visit)]))
}
