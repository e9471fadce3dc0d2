//! Creates and deletes a session's topics.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::admin;
use super::broker::Broker;
use super::session::Session;

const LIMIT: Duration = Duration::from_secs(300);
const POLL: Duration = Duration::from_millis(50);

impl Session<'_> {
    /// The topic's name on the broker. An `--address` broker may have other users, so its topics get a prefix.
    pub fn topic(&self, name: &str) -> String {
        let generation = self.deployment.generation;
        let system = &self.deployment.system.name;
        match self.deployment.system.kind() {
            Some(_) => format!("{name}-g{generation}"),
            None => format!("thalweg-bench-{}-{system}-{}-{name}-g{generation}", std::process::id(), self.rep),
        }
    }

    /// Creates a measured topic, with the system's topic setting. Returns the time until every partition has a leader.
    pub fn create(&mut self, name: &str, partitions: u64, config: &[(&str, &str)]) -> Result<Duration> {
        let config = config.iter().map(|(key, value)| format!("{key}={value}"));
        let config = self.deployment.system.topic_config().map(str::to_owned).into_iter().chain(config).collect();
        self.create_with(name, partitions, config)
    }

    /// Creates a measured topic unless it exists.
    pub(super) fn create_once(&mut self, name: &str, partitions: u64) -> Result<()> {
        if !self.deployment.topics.contains(&self.topic(name)) {
            self.create(name, partitions, &[])?;
        }
        Ok(())
    }

    /// Creates a topic with only these `key=value` settings, and a replica on every started broker.
    pub(super) fn create_with(&mut self, name: &str, partitions: u64, config: Vec<String>) -> Result<Duration> {
        let topic = self.topic(name);
        let bootstrap = self.deployment.broker.bootstrap.clone();
        let replication = match self.deployment.system.kind() {
            Some(_) => i16::try_from(1 + self.deployment.others.len())?,
            None => self.bench.replication,
        };
        let began = Instant::now();
        let created = admin::create_topic(&bootstrap, &topic, partitions, replication, config, LIMIT);
        self.explain(created)?;
        self.deployment.topics.push(topic.clone());
        let led = admin::brokers(&bootstrap)
            .and_then(|brokers| admin::await_led(&brokers, &topic, partitions, LIMIT, &self.bench.interrupt));
        self.explain(led)?;
        Ok(began.elapsed())
    }

    /// Deletes the session's topics. This bounds the disk usage, and spares the drive Kafka's unwritten pages.
    pub fn delete_topics(&mut self) -> Result<()> {
        let topics = std::mem::take(&mut self.deployment.topics);
        if topics.is_empty() {
            return Ok(());
        }
        self.deployment.generation += 1;
        let deleted = admin::delete_topics(&self.deployment.broker.bootstrap, &topics);
        self.explain(deleted)?;
        // Kafka responds first and removes the partitions' directories later.
        let deadline = Instant::now() + LIMIT;
        while self.brokers().filter_map(Broker::dir).any(|dir| has_partition_of(&dir.join("data"), &topics)) {
            ensure!(Instant::now() < deadline, "deleted topics still have files after {} s", LIMIT.as_secs());
            self.bench.interrupt.sleep(POLL)?;
            self.deployment.broker.check()?;
        }
        Ok(())
    }
}

fn has_partition_of(data: &Path, topics: &[String]) -> bool {
    let mut names = std::fs::read_dir(data).into_iter().flatten().flatten().map(|entry| entry.file_name());
    names.any(|name| topics.iter().any(|topic| name.as_encoded_bytes().starts_with(topic.as_bytes())))
}
