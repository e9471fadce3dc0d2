//! The cores of a node, and the way of a client's request through them.
//!
//! | module | job |
//! |---|---|
//! | [`node`] | starts and stops the cores, and takes their input from peers |
//! | [`net`] | accepts connections, reads frames and sends responses |
//! | [`dispatch`] | the table of APIs |
//! | [`handlers`] | one file for each API |
//! | [`request`] | a request's context: rights, quota, memory and answer |
//!
//! **Invariant:** each of these is used only by those before it. The other modules lie below them:
//!
//! | module | job |
//! |---|---|
//! | [`admin`], [`debug`], [`services`], `audit_topic` | users of the cores other than clients |
//! | `host` | a core as the host of the lower crates |
//! | `scrape` | samples the cores for the metrics |
//! | `accounting` | asks all nodes for their accounts, and holds spaces to their budgets of bytes |
//! | [`coordination`], [`creation`] | the coordinators, and the creation of topics |
//! | [`reads`], [`append`] | the work on a partition's core |
//! | [`replicas`] | Raft's turns, migrations and throttles |
//! | [`cores`] | a core's state, and the mesh |
//!
//! **Invariant:** the rest knows neither `Core` nor `Shared`.
//!
//! | module | job |
//! |---|---|
//! | [`clients`], [`security`], [`quota`] | the state of connections: sessions, logins and pauses |
//! | [`metrics`], [`audit`], `usage`, [`timeline`], `traces`, [`logging`], [`telemetry`] | receive events |
//! | [`preflight`], [`drives`], [`probe`] | check the host and the data directories |

// The compiler needs this depth to lay out the nested futures of a core's start.
#![recursion_limit = "256"]

mod accounting;
pub mod admin;
pub mod append;
pub mod audit;
mod audit_topic;
pub mod clients;
pub mod coordination;
pub mod cores;
pub mod creation;
pub mod debug;
pub mod dispatch;
pub mod drives;
pub mod handlers;
mod host;
pub mod logging;
pub mod metrics;
pub mod net;
pub mod node;
pub mod preflight;
pub mod probe;
pub mod quota;
pub mod reads;
pub mod refused;
pub mod replicas;
pub mod request;
mod scrape;
pub mod security;
pub mod service_manager;
pub mod services;
mod startup_io;
pub mod telemetry;
pub mod timeline;
mod traces;
mod usage;
