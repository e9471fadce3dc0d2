//! Idempotent and transactional producers.

use super::reasons;
use crate::config::schema::Check::{Any, AtLeast};
use crate::config::schema::DefaultValue::Is;
use crate::config::schema::Use::{NoEffect, Used};
use crate::config::schema::{ConfigKey, keys};

pub(super) const KEYS: &[ConfigKey] = keys! {
    "producer.id.expiration.ms": Int = Is("86400000"), AtLeast(1), Low, ClusterWide, Used;
        "How long a partition keeps the state of an inactive idempotent producer."
    "transactional.id.expiration.ms": Int = Is("604800000"), AtLeast(1), High, ReadOnly, Used;
        "How long a transactional id without transactions is kept."
    "transaction.max.timeout.ms": Int = Is("900000"), AtLeast(1), High, ReadOnly, Used;
        "Maximum transaction timeout that a producer may request."
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": Int = Is("10000"), AtLeast(1), Low, ReadOnly, Used;
        "Interval between checks for timed-out transactions."
    "transaction.remove.expired.transaction.cleanup.interval.ms": Int = Is("3600000"), AtLeast(1), Low, ReadOnly, Used;
        "Interval between checks for expired transactional ids."
    "transaction.partition.verification.enable": Boolean = Is("true"), Any, Low, ClusterWide, Used;
        "Whether a leader verifies with the coordinator that a partition belongs to the transaction."
    "transaction.two.phase.commit.enable": Boolean = Is("false"), Any, Low, ReadOnly, NoEffect(reasons::NOT_YET);
        "Whether transactions may take part in an external two-phase commit (KIP-939)."
    "transaction.state.log.load.buffer.size": Int = Is("5242880"), AtLeast(1), High, ReadOnly, NoEffect(reasons::NOT_YET);
        "Bytes read at once when transaction state is loaded."
    "transaction.state.log.min.isr": Int = Is("2"), AtLeast(1), High, ReadOnly, Used;
        "`min.insync.replicas` of `__transaction_state`."
    "transaction.state.log.num.partitions": Int = Is("50"), AtLeast(1), High, ReadOnly, Used;
        "Partition count of `__transaction_state`. Do not change it after the topic is created."
    "transaction.state.log.replication.factor": Short = Is("3"), AtLeast(1), High, ReadOnly, Used;
        "Replication factor of `__transaction_state`. If unset, it is 1 until the cluster has three nodes."
    "transaction.state.log.segment.bytes": Int = Is("104857600"), AtLeast(1), High, ReadOnly, Used;
        "Segment size of `__transaction_state`."
    "add.partitions.to.txn.retry.backoff.ms": Int = Is("20"), AtLeast(1), High, ReadOnly, Used;
        "Longest pause before a leader retries adding a partition to a transaction."
    "add.partitions.to.txn.retry.backoff.max.ms": Int = Is("100"), AtLeast(0), High, ReadOnly, Used;
        "Longest time for which a transaction's first request waits until the producer's previous transaction has ended."
};
