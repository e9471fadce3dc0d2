//! `thalweg-bench` with a broker that requires TLS and SCRAM.

use thalweg_testkit::Broker;
use thalweg_testkit::Secured;

use crate::harness::{small_files, start};

#[test]
fn every_load_runs_over_tls_with_scram() {
    let secured = Secured::new();
    let broker = Broker::start(small_files().protocol("SASL_SSL").settings(&secured.settings));
    let login = secured.scram_login(broker.bootstrap());
    let run = |line: &str| {
        let arguments: Vec<&str> =
            line.split(' ').chain(["--bootstrap", broker.bootstrap(), "--command-config", &login]).collect();
        let outcome = start(&arguments).wait();
        assert_eq!(outcome.code, Some(0), "{line}: {outcome}");
        outcome
    };
    run("topic --topic t");
    run("latency --topic t --warmup 0 --records 20");
    run("groups --groups 2 --members 2 --rounds 0 --commits 0");
    assert_eq!(run("verify --topic v --records 500 --json").json()["passed"], true);

    // Each record is larger than the buffers of TLS.
    let outcome = run("run --topic t --warmup 0 --duration 1 --rate 20 --size 200000 --idempotent --tail 1 --json");
    let result = outcome.json();
    let flows = result["steps"][0]["flows"].as_array().unwrap();
    assert_eq!(flows.iter().map(|flow| flow["records"].as_u64().unwrap()).collect::<Vec<_>>(), [20, 20], "{outcome}");
    assert!(!outcome.stdout.contains("secret"), "{outcome}");
}

#[test]
fn runs_outlast_their_sasl_sessions() {
    let secured = Secured::new();
    let options = small_files().protocol("SASL_SSL").settings(&secured.settings);
    let broker = Broker::start(options.property("connections.max.reauth.ms", 10_000));
    let login = secured.scram_login(broker.bootstrap());
    let begin = |line: &str| {
        start(
            &line.split(' ').chain(["--bootstrap", broker.bootstrap(), "--command-config", &login]).collect::<Vec<_>>(),
        )
    };
    assert_eq!(begin("topic --topic t").wait().code, Some(0));
    let lines = [
        "run --topic t --warmup 0 --duration 20 --rate 50",
        "verify --topic v --duration 20",
        "groups --groups 1 --members 2 --rounds 0 --commits 50 --duration 20",
    ];
    for outcome in lines.map(begin).map(|running| running.wait()) {
        assert_eq!(outcome.code, Some(0), "{outcome}");
    }
    assert!(!broker.log().contains("closing the connection"), "{}", broker.log_tail());
}
