//! Starts under resource limits, control groups and a seccomp filter.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use thalweg_testkit::{Broker, ControlGroup, Need, Options, Program, have, skip};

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
    let output = fail_call(&mut broker.command(), libc::SYS_io_uring_setup, libc::ENOMEM).output().unwrap();
    let log = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{log}");
    assert!(log.contains("locked memory is 64 KiB, and 2 core(s) need 192; raise it with `ulimit -l`"), "{log}");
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

/// Makes a system call of the command fail, as the default profiles of Docker and Podman do.
#[expect(unsafe_code, reason = "seccomp has no safe interface")]
fn fail_call(command: &mut Command, call: libc::c_long, error: libc::c_int) -> &mut Command {
    let step = |code: u32, jf, k| libc::sock_filter { code: code as u16, jt: 0, jf, k };
    let mut steps = [
        step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0),
        step(libc::BPF_JMP | libc::BPF_JEQ, 1, call as u32),
        step(libc::BPF_RET, 0, libc::SECCOMP_RET_ERRNO | error as u32),
        step(libc::BPF_RET, 0, libc::SECCOMP_RET_ALLOW),
    ];
    let install = move || {
        rustix::thread::set_no_new_privs(true)?;
        let filter = libc::sock_fprog { len: steps.len() as u16, filter: steps.as_mut_ptr() };
        // SAFETY: the filter and its steps outlive the call.
        let result = unsafe { libc::prctl(libc::PR_SET_SECCOMP, libc::SECCOMP_MODE_FILTER, &raw const filter) };
        if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
    };
    // SAFETY: the closure makes two system calls, and allocates nothing.
    unsafe { command.pre_exec(install) }
}

#[test]
fn the_start_and_both_checks_fail_under_a_seccomp_filter() {
    let broker = Broker::prepare(Options::default());
    for call in [libc::SYS_io_uring_setup, libc::SYS_io_uring_enter] {
        let (start, mut check, mut host) =
            (broker.command(), broker.command(), Command::new(Program::CommandLine.path()));
        check.arg("--check");
        host.args(["host", "check"]).arg(broker.dir());
        for mut command in [start, check, host] {
            let output = fail_call(&mut command, call, libc::EPERM).output().unwrap();
            let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            assert_eq!(output.status.code(), Some(1), "{command:?}: {text}");
            assert!(text.contains("has a seccomp filter") && text.contains("allow io_uring_setup"), "{text}");
        }
    }
}
