//! The command line of `thalwegd`.

use std::path::PathBuf;

use thalweg_model::config::{Config, ConfigError, Environment, Loaded, manual};

use crate::settings::TABLE;

pub(crate) const USAGE: &str = "\
usage: thalwegd [--check | --accept-data-loss] [--environment] [server.properties] [--override key=value]...

Without a file: one node, data in ./thalweg-data, Kafka on 127.0.0.1:9092, admin HTTP on 127.0.0.1:9644.
Without any settings, also the console on 127.0.0.1:8080, the schema registry on 8081, the HTTP proxy on 8082
and the catalog of tables on 8181.
The keys are Kafka's; --manual prints a man page with all of them. `thalweg cluster init` writes a cluster's files.
--environment also takes settings from KAFKA_*, KAFKA_CFG_* and CLUSTER_ID, as Kafka's images do.
--health exits with 0 if the node with the same THALWEG_HEALTH_SOCKET serves clients.
--check validates the settings and certificates, then exits. It does not disturb a running broker.
--accept-data-loss lets the next start continue without records that only this node had, then exits.";

#[derive(Default)]
pub(crate) struct Arguments {
    /// Validate the settings and exit.
    pub(crate) check: bool,
    /// Record that the operator accepts a loss, and exit.
    pub(crate) accepts_loss: bool,
    pub(crate) reads_environment: bool,
    file: Option<PathBuf>,
    overrides: Vec<String>,
}

pub(crate) enum Parsed {
    Health,
    Run(Arguments),
    Say(String),
    Version,
}

impl Arguments {
    pub(crate) fn load(&self, further_overrides: &[String]) -> Result<Loaded, ConfigError> {
        let environment = if self.reads_environment { Environment::of_process() } else { Environment::default() };
        Config::load_in(TABLE, &environment, self.file.as_deref(), &[&self.overrides, further_overrides].concat())
    }

    pub(crate) fn parse(mut given: impl Iterator<Item = String>) -> Result<Parsed, String> {
        let mut arguments = Self::default();
        while let Some(argument) = given.next() {
            match argument.as_str() {
                "-h" | "--help" => return Ok(Parsed::Say(USAGE.to_owned())),
                "-V" | "--version" => return Ok(Parsed::Version),
                "--manual" => return Ok(Parsed::Say(manual::page(TABLE, USAGE))),
                "--health" => return Ok(Parsed::Health),
                "--environment" => arguments.reads_environment = true,
                "--check" => arguments.check = true,
                "--accept-data-loss" => arguments.accepts_loss = true,
                "--override" => {
                    let setting = given.next().ok_or("--override must be followed by key=value")?;
                    arguments.overrides.push(setting);
                }
                other if other.starts_with("--override=") => {
                    arguments.overrides.push(other.trim_start_matches("--override=").to_owned());
                }
                "sh" | "bash" | "/bin/sh" | "/bin/bash" if arguments.file.is_some() => {
                    return Err("this image has no shell: use the image thalweg-compat".to_owned());
                }
                other if other.starts_with('-') => return Err(format!("there is no option {other}")),
                other if arguments.file.is_some() => {
                    return Err(format!("only one properties file can be given; {other} is the second"));
                }
                other => arguments.file = Some(PathBuf::from(other)),
            }
        }
        if arguments.check && arguments.accepts_loss {
            return Err("--check changes nothing, so it excludes --accept-data-loss".to_owned());
        }
        Ok(Parsed::Run(arguments))
    }
}
