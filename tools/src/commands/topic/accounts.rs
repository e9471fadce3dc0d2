//! The writers and readers of topics, for `thalweg topic describe`.

use std::collections::BTreeMap;

use serde::Serialize;
use thalweg_admin::usage;
use thalweg_client::block_on;
use thalweg_client::metadata::{Topic, known};
use thalweg_messages::usage::{Account, TopicAccount};
use thalweg_text::time::format_ms;

use crate::cluster::{Cluster, wait};
use crate::failure::Failure;
use crate::output::{Table, bytes, or_dash};
use crate::progress;

/// A table names this many clients of an account. The JSON has all.
const CLIENTS_SHOWN_MAX: usize = 3;

#[derive(Serialize)]
pub(super) struct UserAccount {
    user: String,
    #[serde(flatten)]
    account: Account,
}

/// The place of a record: `PARTITION:OFFSET`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Position {
    partition: i32,
    offset: i64,
}

#[derive(Serialize)]
pub(super) struct Batch {
    partition: i32,
    first_offset: i64,
    last_offset: i64,
    /// Absent for a producer without idempotence.
    producer_id: Option<i64>,
    /// The users whose accounts have that id.
    writers: Vec<String>,
}

pub(super) fn position_of(text: &str) -> Result<Position, &'static str> {
    let parse = |(partition, offset): (&str, &str)| {
        Some(Position { partition: partition.parse().ok()?, offset: offset.parse().ok()? })
    };
    text.split_once(':').and_then(parse).ok_or("expected PARTITION:OFFSET, such as 0:1200")
}

/// By topic. A failure is a warning, because the rest of a description does not depend on the accounts.
pub(super) fn accounts_of(cluster: &mut Cluster, topics: &[&str]) -> BTreeMap<String, Vec<TopicAccount>> {
    let mut by_topic = BTreeMap::<String, Vec<TopicAccount>>::new();
    match block_on(usage::accounts(cluster.brokers(), topics)) {
        Ok(reply) => {
            usage::caveats(&reply).for_each(|caveat| progress::note(format!("warning: writers and readers: {caveat}")));
            reply.accounts.into_iter().for_each(|entry| by_topic.entry(entry.topic.clone()).or_default().push(entry));
        }
        Err(error) if usage::is_unkept(&error) => {}
        Err(error) => progress::note(format!("warning: the writers and readers are unknown: {error}")),
    }
    by_topic
}

pub(super) fn by_user(accounts: Vec<TopicAccount>) -> Vec<UserAccount> {
    accounts.into_iter().map(|TopicAccount { user, account, .. }| UserAccount { user, account }).collect()
}

pub(super) fn batch_at(
    cluster: &mut Cluster,
    topic: &Topic,
    at: Position,
    accounts: &[TopicAccount],
) -> Result<Batch, Failure> {
    let header = wait(usage::batch_at(cluster.brokers(), topic, at.partition, at.offset))?;
    let producer_id = known(header.producer_id.0);
    let writers = producer_id.map(|id| usage::writers_with(accounts, id)).unwrap_or_default();
    Ok(Batch {
        partition: at.partition,
        first_offset: header.base_offset.0,
        last_offset: header.next_offset().0 - 1,
        producer_id,
        writers: writers.into_iter().map(str::to_owned).collect(),
    })
}

/// Empty without accounts.
pub(super) fn text_of(accounts: &[UserAccount]) -> String {
    if accounts.is_empty() {
        return String::new();
    }

    let mut table = Table::new(["user", "written", "last write", "read", "last read", "recent clients"]);
    let mut refusals = Table::new(["user", "last refusal", "error", "reason"]);
    for UserAccount { user, account } in accounts {
        let clients = account.clients.iter().take(CLIENTS_SHOWN_MAX);
        let clients: Vec<String> = clients.map(|client| format!("{}@{}", client.id, client.address)).collect();
        table.row([
            user.clone(),
            bytes(account.written_bytes),
            or_dash(account.last_write_ms.map(format_ms)),
            bytes(account.read_bytes),
            or_dash(account.last_read_ms.map(format_ms)),
            clients.join(", "),
        ]);
        if let Some(refusal) = &account.last_refusal {
            let remark = if refusal.is_only_reported { " (only reported)" } else { "" };
            refusals.row([
                user.clone(),
                format_ms(refusal.at_ms),
                format!("{}{remark}", refusal.error),
                refusal.reason.clone(),
            ]);
        }
    }

    let has_refusals = accounts.iter().any(|entry| entry.account.last_refusal.is_some());
    let refusals = if has_refusals { format!("\n{}", refusals.render()) } else { String::new() };
    format!("\n{}{refusals}", table.render())
}

impl Batch {
    pub(super) fn text(&self) -> String {
        let writer = match (self.producer_id, self.writers.as_slice()) {
            (None, _) => "has no producer id, so its writer is unknown".to_owned(),
            (Some(id), []) => format!("has producer id {id}, which no account that you may see remembers"),
            (Some(id), users) => format!("has producer id {id}, and was written by {}", users.join(" or ")),
        };
        format!(
            "\nThe batch at offsets {} to {} of partition {} {writer}.\n",
            self.first_offset, self.last_offset, self.partition
        )
    }
}
