//! The schema registry of real processes. Its rules have tests in `services/registry/`.

mod bodies;
mod cluster;
mod decoders;
mod http;
mod topic;
mod validation;

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use thalweg_testkit::requests::registry::{PATIENCE, ask, get, options, record, register, try_ask};
use thalweg_testkit::{Broker, Cluster, Options, operate, soon};
