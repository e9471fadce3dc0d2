//! What operators and failures do to a cluster, over poor links between its hosts, while `thalweg-bench verify` writes and reads.

use std::process::Command;
use std::time::{Duration, Instant};

use thalweg_testkit::{Program, Signal, Target, Verifier, send};

use crate::hosts::{Hosts, on_hosts, on_some_hosts};
use crate::link::Quality;
use crate::writers::{PATIENCE, TOPIC, await_in_sync, await_records, create_topic, leader};

/// How long a host is away where nobody tells it to come back.
const AWAY: Duration = Duration::from_secs(2);

/// One host after the other is stopped and started, each when all replicas are in sync.
pub(crate) fn roll(hosts: &mut Hosts) {
    for host in hosts.ids() {
        hosts.nodes[host - 1].stop();
        hosts.nodes[host - 1].restart();
        await_in_sync(&hosts.bootstrap());
    }
}

/// Returns after its first records, so that the faults happen under load.
fn verify(bootstrap: &str) -> Verifier {
    let verifier = Verifier::start(bootstrap, TOPIC);
    await_records(bootstrap);
    verifier
}

#[test]
fn hosts_are_restarted_killed_paused_and_cut_off_over_poor_links() {
    on_hosts(3, |mut hosts| {
        create_topic(&hosts.bootstrap(), 3);
        hosts.degrade(Quality::POOR);
        let verifier = verify(&hosts.bootstrap());
        roll(&mut hosts);
        for _ in 0..2 {
            let old = leader(&hosts.bootstrap(), 0, None);
            hosts.nodes[old - 1].kill9();
            std::thread::sleep(AWAY);
            hosts.nodes[old - 1].restart();
            await_in_sync(&hosts.bootstrap());
        }
        let paused = leader(&hosts.bootstrap(), 1, None);
        let process = Target::Process(hosts.node(paused).pid());
        send(Signal::Stop, process);
        std::thread::sleep(AWAY);
        send(Signal::Continue, process);
        await_in_sync(&hosts.bootstrap());
        hosts.isolate(&[leader(&hosts.bootstrap(), 2, None)]);
        std::thread::sleep(AWAY);
        hosts.heal();
        await_in_sync(&hosts.bootstrap());
        verifier.verdict();
    });
}

#[test]
fn a_host_is_added_and_another_emptied_and_taken_away() {
    let thalweg = Program::CommandLine.path();
    on_some_hosts(4, 3, |mut hosts| {
        let bootstrap = hosts.bootstrap();
        create_topic(&bootstrap, 3);
        hosts.degrade(Quality::POOR);
        let verifier = verify(&bootstrap);
        hosts.nodes[3].spawn();
        hosts.nodes[3].await_ready().unwrap_or_else(|error| panic!("{error}"));
        let gone = leader(&bootstrap, 0, None);
        let emptied = Command::new(thalweg)
            .args(["node", "decommission", &gone.to_string(), "--timeout", "60", "--bootstrap", &bootstrap])
            .output()
            .unwrap();
        assert!(emptied.status.success(), "{emptied:?}");
        hosts.nodes[gone - 1].stop();
        // It is not missed, and neither is one more of those that stay.
        await_in_sync(&bootstrap);
        let killed = leader(&bootstrap, 0, None);
        assert_ne!(killed, gone);
        hosts.nodes[killed - 1].kill9();
        let until = Instant::now() + PATIENCE;
        while leader(&bootstrap, 0, Some(killed)) == gone {
            assert!(Instant::now() < until, "a host that is gone leads");
        }
        hosts.nodes[killed - 1].restart();
        verifier.verdict();
    });
}
