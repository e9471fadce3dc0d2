//! The phases, one per file. This module decides which phases share a broker.

mod catch_up;
pub mod cluster;
pub mod dedicated;
mod fan_out;
pub mod first_read;
mod idle;
mod java;
mod java_defaults;
mod kcat;
pub(super) mod latency;
mod partitions;
pub mod rates;
mod recovery;
mod retention;
pub mod sessions;
pub mod small;
mod start;
pub(super) mod sustained;
pub(super) mod tail;
pub mod throughput;
pub(super) mod tls;
pub mod transactions;
pub mod writes;

use anyhow::Result;

use super::launch::Setup;
use super::schedule::{Measurement, flag_value};
use super::session::{Bench, Session};
use super::systems::{Kind, System, SystemOrigin};

/// The phases, in running order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, clap::ValueEnum)]
pub(crate) enum Phase {
    /// Process start to readiness on an empty directory
    Start,
    /// Memory and CPU time without any client
    Idle,
    /// Latency of one record at a time, compared with the device and loopback
    Latency,
    /// Bytes and requests to the device, with small requests and with large batches
    Writes,
    /// Maximum throughput with records of 1 KiB and 100 B
    Throughput,
    /// Produce latency at fixed rates
    Rates,
    /// Maximum throughput with small keyed batches
    Small,
    /// End-to-end latency at a fixed rate
    Tail,
    /// End-to-end latency while another consumer reads from the beginning
    CatchUp,
    /// Transactions at a fixed rate, with a read_committed consumer
    Transactions,
    /// Several groups that read the same records
    FanOut,
    /// The first read of data just written to 100 partitions
    FirstRead,
    /// CPU time with a consumer of thousands of partitions, and of one
    Sessions,
    /// Throughput and latency with the Java producer's defaults: idempotence and a linger of 5 ms
    JavaDefaults,
    /// kcat, on librdkafka, as producer and consumer
    Kcat,
    /// Kafka's own performance tools as clients
    Java,
    /// Maximum throughput with the broker on one CPU and the load on the others
    Dedicated,
    /// CPU time with TLS and with plain text
    Tls,
    /// A run longer than the page cache, with retention, under a memory limit
    Sustained,
    /// Scaling from 1 to 10 000 partitions
    Partitions,
    /// Retention on a file system that is 80 % full
    Retention,
    /// Start with data, after a stop and after kill -9 under load
    Recovery,
    /// Three brokers, 100 partitions, four producers, four consumers and a backlog
    #[value(name = "openmessaging")]
    OpenMessaging,
    /// Three brokers, three replicas: throughput, latency, failover, idle partitions
    Cluster,
}

impl Phase {
    const fn stage(self) -> Stage {
        match self {
            Self::Dedicated => Stage::Dedicated,
            Self::Tls => Stage::Tls,
            Self::Sustained => Stage::Sustained,
            Self::Partitions => Stage::Partitions,
            Self::Retention => Stage::Retention,
            Self::Recovery => Stage::Recovery,
            Self::OpenMessaging | Self::Cluster => Stage::Cluster,
            _ => Stage::Shared,
        }
    }
}

impl Measurement for Phase {
    fn phase(self) -> String {
        flag_value(&self)
    }

    fn applies_to(self, system: &System) -> bool {
        let needs_start =
            matches!(self, Self::Start | Self::Idle) || !matches!(self.stage(), Stage::Shared | Stage::Partitions);
        // `flush.messages` does not change what these phases measure.
        let same_as_kafka = matches!(
            self,
            Self::Start
                | Self::Idle
                | Self::FirstRead
                | Self::Sessions
                | Self::Tls
                | Self::Partitions
                | Self::Retention
                | Self::Recovery
        );
        match &system.source {
            SystemOrigin::Address { pid, .. } => !needs_start && (pid.is_some() || self != Self::Sessions),
            SystemOrigin::Start(kind) => *kind != Kind::KafkaDurable || !same_as_kafka,
        }
    }

    fn setup(self, bench: &Bench) -> Result<Setup> {
        self.stage().setup(bench)
    }

    fn shares_brokers_with(self, next: Self) -> bool {
        self.stage() == next.stage()
    }

    fn take(self, session: &mut Session<'_>) -> Result<()> {
        if !matches!(self, Self::Start | Self::Idle | Self::Retention | Self::Recovery) {
            session.warm_up()?;
        }
        match self {
            Self::Start => start::run(session),
            Self::Idle => idle::run(session),
            Self::Latency => latency::run(session),
            Self::Throughput => throughput::run(session),
            Self::Writes => writes::run(session),
            Self::Rates => rates::run(session),
            Self::Small => small::run(session),
            Self::Tail => tail::run(session),
            Self::CatchUp => catch_up::run(session),
            Self::Transactions => transactions::run(session),
            Self::FanOut => fan_out::run(session),
            Self::FirstRead => first_read::measure(session).and_then(|case| session.record("first-read", case)),
            Self::Sessions => sessions::measure(session).and_then(|case| session.record("sessions", case)),
            Self::JavaDefaults => java_defaults::run(session),
            Self::Kcat => kcat::run(session),
            Self::Java => java::run(session),
            Self::Dedicated => dedicated::measure(session).and_then(|case| session.record("dedicated", case)),
            Self::Tls => tls::run(session),
            Self::Sustained => sustained::run(session),
            Self::Partitions => partitions::run(session),
            Self::Retention => retention::run(session),
            Self::Recovery => recovery::run(session),
            Self::OpenMessaging => cluster::open_messaging::run(session),
            Self::Cluster => cluster::run(session),
        }
    }
}

/// The phases of a stage share their brokers. A phase has its own stage if it needs other brokers, or changes them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    Shared,
    Dedicated,
    Tls,
    Sustained,
    Partitions,
    Retention,
    Recovery,
    Cluster,
}

impl Stage {
    /// Fails if the host lacks something that the stage needs.
    fn setup(self, bench: &Bench) -> Result<Setup> {
        match self {
            Self::Shared => Ok(Setup::single("one broker")),
            Self::Dedicated => dedicated::setup(bench),
            Self::Tls => tls::setup(bench),
            Self::Sustained => sustained::setup(bench),
            Self::Partitions => Ok(Setup::single("one broker, for partitions")),
            Self::Retention => retention::setup(bench),
            Self::Recovery => Ok(Setup::single("one broker, for recovery")),
            Self::Cluster => Ok(cluster::setup()),
        }
    }
}
