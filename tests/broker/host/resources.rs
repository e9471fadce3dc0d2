//! Starts under resource limits and control groups.

use std::process::Command;

use thalweg_testkit::{Broker, ControlGroup, Need, Options, Program, have, skip};

use super::seccomp::with_failing_call;

fn with_small_logs() -> Options {
    Options::default().property("thalweg.wal.file.bytes", 4 << 20).property("thalweg.wal.files.max", 3)
}

/// Root may lock any amount, unless it gives up that capability.
fn with_locked_kib(kib: u32, options: Options) -> Options {
    let mut options = options.after_shell(&format!("ulimit -l {kib}"));
    if rustix::process::geteuid().is_root() {
        options.wrapper.extend(["setpriv", "--bounding-set=-ipc_lock", "--inh-caps=-ipc_lock"].map(str::to_owned));
    }
    options
}

#[test]
fn many_cores_start_with_the_usual_locked_memory() {
    if have("locked-memory", &[Need::tool(&["bash", "-c", "ulimit -l 8192"], "bash, with 8 MiB of locked memory")]) {
        Broker::start(with_locked_kib(8192, with_small_logs().cores(24))).stop();
    }
}

/// Many kernels do not count rings as locked memory, so a filter supplies the error of those that do.
#[test]
fn a_lack_of_locked_memory_is_explained() {
    let broker = Broker::prepare(with_locked_kib(64, Options::default()));
    let mut command = broker.command();
    let output = with_failing_call(libc::SYS_io_uring_setup, libc::ENOMEM, || command.output().unwrap());
    let log = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{log}");
    assert!(log.contains("locked memory is 64 KiB, and 2 core(s) need 192; raise it with `ulimit -l`"), "{log}");
}

#[test]
fn a_node_on_epoll_serves_when_it_can_start_no_further_thread() {
    let Ok(group) = ControlGroup::create(("pids.max", "1"), ("pids.max", "1")) else {
        return skip("control-groups", "without the right to make control groups");
    };
    let mut broker = Broker::start(with_small_logs().property("thalweg.io.backend", "epoll"));
    let write_to = |topic: &str| {
        let mut bench = Command::new(Program::Bench.path());
        bench.args("run --partitions 32 --size 70000 --rate 100 --warmup 0 --duration 1".split(' '));
        let output = bench.args(["--topic", topic, "--bootstrap", broker.bootstrap()]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    write_to("before");

    std::fs::write(group.members_file(), broker.pid().to_string()).unwrap();
    let has_met_the_limit = (0..20).any(|round| {
        write_to(&format!("after-{round}"));
        broker.log().contains("cannot start a thread")
    });
    assert!(has_met_the_limit);
    broker.stop();
}

#[test]
fn the_default_budgets_hold_under_a_limit_on_memory() {
    let limit = &(512_u32 << 20).to_string();
    let Ok(group) = ControlGroup::create(("memory.limit_in_bytes", limit), ("memory.max", limit)) else {
        return skip("control-groups", "without the right to make control groups");
    };
    let join = format!("echo $$ > '{}'", group.members_file().display());
    let mut broker = Broker::start(Options::default().cores(8).after_shell(&join));
    broker.await_log("available_mib=512 available_set_by=\"memory.");
    broker.await_log("cores=8 memory_mib=128 state_memory_mib=64 read_cache_mib=64");
    // The records are more than the limit, and the budgets of a host would keep all of them in memory.
    let load = "run --partitions 32 --producers 2 --size 65536 --batch-bytes 262144 --tail 1 --warmup 0 --duration 2";
    let has_produced_enough = (0..60).any(|_| {
        let mut bench = Command::new(Program::Bench.path());
        let output = bench.args(load.split(' ')).args(["--bootstrap", broker.bootstrap()]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        broker.metric("thalweg_produced_bytes_total") > 700 << 20
    });
    assert!(has_produced_enough);
    broker.stop();
}

#[test]
fn ordinary_clients_stay_within_1_3_times_the_budgets() {
    let budgets = [
        ("thalweg.memory.bytes", 128_u64 << 20),
        ("thalweg.state.memory.bytes", 16 << 20),
        ("thalweg.read.cache.bytes", 32 << 20),
    ];
    let limit = &(budgets.iter().map(|(_, bytes)| bytes).sum::<u64>() * 13 / 10).to_string();
    let Ok(group) = ControlGroup::create(("memory.limit_in_bytes", limit), ("memory.max", limit)) else {
        return skip("control-groups", "without the right to make control groups");
    };
    let join = format!("echo $$ > '{}'", group.members_file().display());
    for is_caching in [false, true] {
        let options = Options::default().cores(2).after_shell(&join).property("thalweg.write.caching", is_caching);
        let mut broker =
            Broker::start(budgets.iter().fold(options, |options, (key, bytes)| options.property(key, bytes)));
        // No partition of the first load fills a flush of its own, and the second load never waits for a response.
        let loads = [
            "--topic many --partitions 500 --size 16000 --catch-up 8",
            "--topic large --size 500000 --batch-bytes 600000 --acks 0",
        ];
        for (load, total_mib) in loads.into_iter().zip([300, 600]) {
            let has_produced_enough = (0..60).any(|_| {
                let mut bench = Command::new(Program::Bench.path());
                bench.args("run --producers 4 --buffer-mib 8 --warmup 0 --duration 2".split(' ')).args(load.split(' '));
                let output = bench.args(["--bootstrap", broker.bootstrap()]).output().unwrap();
                assert!(output.status.success(), "{load}: {output:?}\n{}", broker.log_tail());
                broker.metric("thalweg_produced_bytes_total") > total_mib << 20
            });
            assert!(has_produced_enough, "{load}");
        }
        broker.stop();
    }
}

#[test]
fn a_quota_of_cpu_time_sets_the_number_of_cores() {
    let Ok(group) = ControlGroup::create(("cpu.cfs_quota_us", "150000"), ("cpu.max", "150000 100000")) else {
        return skip("control-groups", "without the right to make control groups");
    };
    let join = format!("echo $$ > '{}'", group.members_file().display());
    let broker = Broker::start(Options { cores: None, ..Options::default().after_shell(&join) });
    broker.await_log("cpus=1 ");
    broker.await_log("cores=1 memory_mib=256 ");
}
