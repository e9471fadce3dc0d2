//! Kafka Streams with exactly_once_v2 over several hosts: coordinators, transactions and state move from one to the other meanwhile.

use std::time::Duration;

use thalweg_testkit::have;

use crate::changes::roll;
use crate::hosts::on_hosts;
use crate::jvm::Jars;
use crate::link::Quality;
use crate::suite::{self, Expected};
use crate::toolchain::{JAVA, MAVEN, maven};
use crate::writers::await_in_sync;

const LINES: u32 = 5000;
/// After how many written lines something happens.
const ROLLED_AT: &str = "progress 1000\n";
const KILLED_AT: &str = "progress 3500\n";
const EXPECTED: Expected = Expected { suite: "streams-hosts", checks_min: 2, timeout: Duration::from_secs(240) };

#[test]
#[ignore = "long form: .ci/full java"]
fn streams_are_exact_through_a_rolling_restart_and_a_kill() {
    if !have(EXPECTED.suite, &[JAVA, MAVEN]) {
        return;
    }
    // Before there are hosts: from there no registry is reached.
    let jars = Jars::in_folder(&maven("java"));
    on_hosts(3, |mut hosts| {
        hosts.degrade(Quality::POOR);
        let folder = thalweg_testkit::scratch_dir();
        let mut java = jars.java("thalweg.clients.StreamsExact");
        java.arg(hosts.bootstrap()).arg(folder.path()).arg(LINES.to_string()).arg("classic");
        let (mut rolled, mut killed) = (false, false);
        suite::run_beside(EXPECTED, java, &suite::log_path(EXPECTED.suite), |said| {
            if !rolled && said.contains(ROLLED_AT) {
                rolled = true;
                roll(&mut hosts);
            }
            if !killed && said.contains(KILLED_AT) {
                killed = true;
                hosts.nodes[0].kill9();
                std::thread::sleep(Duration::from_secs(1));
                hosts.nodes[0].restart();
            }
        });
        assert!(rolled && killed, "hosts were restarted and killed meanwhile");
        await_in_sync(&hosts.bootstrap());
    });
}
