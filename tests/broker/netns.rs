//! Several hosts on one machine: each a network namespace with a link of its own to a bridge. Links are cut in one direction or in both,
//! flap, and processes are paused. What was acknowledged must be at its offset on every host afterwards.
//!
//! Each test runs itself again in a namespace of its own, where its clients and the bridge are, so that nothing of it is seen outside.
//! It needs root, `ip` and `nft`, and is skipped without them or with `THALWEG_NETNS=skip`. With `CI=true` a skip is a failure.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

#[path = "netns/changes.rs"]
mod changes;
#[path = "netns/checks.rs"]
mod checks;
#[path = "netns/disk.rs"]
mod disk;
#[path = "netns/five.rs"]
mod five;
#[path = "netns/hosts.rs"]
mod hosts;
#[path = "clients/jvm.rs"]
#[allow(dead_code, unreachable_pub, reason = "another program's, which uses all of it")]
mod jvm;
#[path = "netns/link.rs"]
mod link;
#[path = "netns/outage.rs"]
mod outage;
#[path = "netns/sites.rs"]
mod sites;
#[path = "netns/streams.rs"]
mod streams;
#[path = "clients/suite.rs"]
#[allow(dead_code, unreachable_pub, reason = "another program's, which uses all of it")]
mod suite;
#[path = "netns/three.rs"]
mod three;
#[path = "clients/toolchain.rs"]
#[allow(dead_code, unreachable_pub, reason = "another program's, which uses all of it")]
mod toolchain;
#[path = "netns/writers.rs"]
mod writers;

use thalweg_testkit::requests::wire;
