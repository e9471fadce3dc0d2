//! An application that has moved repeats its commits, as Flink does. The last one here must succeed, and no later one.

use std::collections::BTreeSet;

use thalweg_coordinator::transaction::{Producer, STATE_TOPIC, TransactionVersion};
use thalweg_protocol::records::BatchHeader;
use thalweg_protocol::{ErrorCode, ProducerEpoch, ProducerId};

use super::sites::Sites;
use super::{TOPICS, operator};
use crate::model::{Records, Verdict};

const ATTEMPTS_MAX: usize = 40;
const ROUNDS_PER_ATTEMPT: usize = 10;

/// Each transaction has its own epoch.
type Transaction = (ProducerId, ProducerEpoch);

/// The transactions of an application that a topic has committed, oldest first.
fn committed(records: &Records, id: &str) -> Vec<Transaction> {
    let prefix = format!("{id} ");
    let own = records.committed().into_iter().filter(|record| record.value.starts_with(&prefix));
    let headers = own.map(|record| BatchHeader::parse(records.batch_at(record.offset).unwrap()).unwrap());
    headers.map(|header| (header.producer_id, header.producer_epoch)).collect()
}

impl Sites {
    /// After the application of the site `from` has moved to the site `to`.
    pub(super) fn check_repeated_commits(&mut self, from: usize, to: usize) -> Verdict {
        let id = operator::application_ids(from).into_iter().next().unwrap();
        let here = committed(&self.records(to, TOPICS[1]), &id);
        let Some(&(producer, epoch)) = here.last() else { return Ok(()) };

        // The next epochs are open, aborted or lost.
        let mut absent: BTreeSet<Transaction> =
            (1..=2).map(|later| (producer, ProducerEpoch(epoch.0 + later))).collect();
        absent.extend(committed(&self.records(from, TOPICS[1]), &id).into_iter().filter(|other| !here.contains(other)));

        // A coordinator that is down delays no switch, and gets its commits afterwards.
        let mut is_confirmed = false;
        for _ in 0..ATTEMPTS_MAX {
            is_confirmed = self.repeat_commit(to, &id, (producer, epoch))?;
            if is_confirmed {
                break;
            }
            self.calm_rounds(ROUNDS_PER_ATTEMPT)?;
        }

        for transaction in absent {
            if self.repeat_commit(to, &id, transaction)? {
                return Err(format!("a repeated commit succeeds without its records: {transaction:?} of {id}"));
            }
        }
        if is_confirmed { Ok(()) } else { Err(format!("a repeated commit fails: {producer:?}, {epoch:?} of {id}")) }
    }

    fn repeat_commit(&mut self, site: usize, id: &str, transaction: Transaction) -> Result<bool, String> {
        let id = id.to_owned();
        let producer = Producer { id: transaction.0, epoch: transaction.1 };
        self.on_leader(site, STATE_TOPIC, move |core| {
            let id = id.clone();
            async move {
                let group = core.internal(STATE_TOPIC).ok_or("no topic")?;
                let answer = core.ask(&core.shards.transactions, group, move |shard, token, now| {
                    shard.end(&id, producer, true, TransactionVersion::V2, token, now)
                });
                match answer.ok_or("no coordinator")?.await {
                    Ok(Ok(_)) => Ok(true),
                    Ok(Err(ErrorCode::InvalidProducerIdMapping)) => Ok(false),
                    other => Err(format!("{other:?}")),
                }
            }
        })
    }
}
