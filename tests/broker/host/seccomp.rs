//! Hosts whose seccomp filter denies io_uring, as container runtimes do by default.

use std::process::Command;

use thalweg_testkit::{Broker, Cluster, Options, Program, Verifier, operate, scratch_dir, soon};

const ON_EPOLL: &str = "thalweg_io_backend_info{backend=\"epoll\"}";

/// Runs `work` on a thread where a system call fails. The processes that it starts inherit that.
pub(super) fn with_failing_call<T: Send>(call: libc::c_long, error: libc::c_int, work: impl FnOnce() -> T + Send) -> T {
    let filtered = || {
        fail_on_this_thread(call, error);
        work()
    };
    std::thread::scope(|scope| scope.spawn(filtered).join().unwrap())
}

/// The latest filter decides the error.
#[expect(unsafe_code, reason = "seccomp has no safe interface")]
fn fail_on_this_thread(call: libc::c_long, error: libc::c_int) {
    let step = |code: u32, jf, k| libc::sock_filter { code: code as u16, jt: 0, jf, k };
    let mut steps = [
        step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0),
        step(libc::BPF_JMP | libc::BPF_JEQ, 1, call as u32),
        step(libc::BPF_RET, 0, libc::SECCOMP_RET_ERRNO | error as u32),
        step(libc::BPF_RET, 0, libc::SECCOMP_RET_ALLOW),
    ];
    let filter = libc::sock_fprog { len: steps.len() as u16, filter: steps.as_mut_ptr() };

    rustix::thread::set_no_new_privs(true).unwrap();
    // SAFETY: the filter and its steps outlive the call.
    let result = unsafe { libc::prctl(libc::PR_SET_SECCOMP, libc::SECCOMP_MODE_FILTER, &raw const filter) };
    assert_eq!(result, 0, "{}", std::io::Error::last_os_error());
}

/// Runs a command that must exit with `code`, and returns both of its outputs.
pub(super) fn output_with_code(command: &mut Command, code: i32) -> String {
    let output = command.output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{command:?}: {text}");
    text
}

fn host_check(broker: &Broker, backend: &str) -> Command {
    let settings = broker.dir().join("host.properties");
    std::fs::write(&settings, format!("thalweg.io.backend={backend}\n")).unwrap();

    let mut command = Command::new(Program::CommandLine.path());
    command.args(["host", "check", "--settings"]).arg(settings).arg(broker.dir());
    command
}

#[track_caller]
fn assert_explains_the_denial(text: &str) {
    // A kernel that forbids io_uring altogether is named first.
    let policy = std::fs::read_to_string("/proc/sys/kernel/io_uring_disabled").unwrap_or_default();
    if policy.trim() == "2" {
        assert!(text.contains("sysctl kernel.io_uring_disabled=0"), "{text}");
    } else {
        assert!(text.contains("has a seccomp filter") && text.contains("allow io_uring_setup"), "{text}");
    }
}

#[test]
fn the_start_and_both_checks_fail_under_a_seccomp_filter_if_io_uring_is_demanded() {
    for call in [libc::SYS_io_uring_setup, libc::SYS_io_uring_enter] {
        with_failing_call(call, libc::EPERM, || {
            let broker = Broker::prepare(Options::default().property("thalweg.io.backend", "io_uring"));
            assert_explains_the_denial(&output_with_code(&mut broker.command(), 1));
            assert_explains_the_denial(&output_with_code(broker.command().arg("--check"), 1));
            assert_explains_the_denial(&output_with_code(&mut host_check(&broker, "io_uring"), 1));
        });
    }
}

#[test]
fn the_log_the_metric_and_the_host_check_tell_of_the_fallback() {
    with_failing_call(libc::SYS_io_uring_enter, libc::EACCES, || {
        let mut broker = Broker::start(Options::default());
        broker.await_log("the I/O back end is epoll, because");
        assert_explains_the_denial(&broker.log());
        assert_eq!(broker.metric(ON_EPOLL), 1);

        let report = output_with_code(&mut host_check(&broker, "auto"), 0);
        assert!(report.contains("the broker uses epoll"), "{report}");
        assert_explains_the_denial(&report);
        output_with_code(broker.command().arg("--check"), 0);
        broker.stop();
    });
}

#[test]
fn a_shortage_is_no_reason_for_epoll_but_the_setting_is() {
    with_failing_call(libc::SYS_io_uring_setup, libc::EMFILE, || {
        let error = Broker::try_start(Options::default()).err().unwrap().to_string();
        assert!(error.contains("os error 24"), "{error}");

        let broker = Broker::start(Options::default().property("thalweg.io.backend", "epoll"));
        assert_eq!(broker.metric(ON_EPOLL), 1);
    });
}

#[test]
fn a_cluster_without_io_uring_keeps_every_acknowledged_record_through_kill_9() {
    let await_writes = |cluster: &Cluster| {
        soon(|| cluster.nodes.iter().find(|node| node.metric("thalweg_produced_batches_total") > 50));
        cluster.nodes.iter().for_each(|node| assert_eq!(node.metric(ON_EPOLL), 1));
    };
    with_failing_call(libc::SYS_io_uring_setup, libc::EPERM, || {
        let mut cluster = Cluster::start::<3>(Options::default());
        operate(&cluster.bootstrap(), "topic create verified -p 6 -r 3");
        let verifier = Verifier::start(&cluster.bootstrap(), "verified");
        await_writes(&cluster);

        for error in [libc::ENOSYS, libc::EINVAL] {
            cluster.nodes.iter_mut().for_each(Broker::kill9);
            fail_on_this_thread(libc::SYS_io_uring_setup, error);
            cluster.nodes.iter_mut().for_each(Broker::spawn);
            cluster.await_ready();
            await_writes(&cluster);
        }
        verifier.verdict();
    });
}

#[test]
#[ignore = "long form: .ci/full slow"]
fn the_probe_measures_without_io_uring() {
    with_failing_call(libc::SYS_io_uring_setup, libc::EPERM, || {
        let dir = scratch_dir();
        let report =
            output_with_code(Command::new(Program::Bench.path()).args(["probe", "--quick"]).arg(dir.path()), 0);
        assert!(report.contains("measuring with threads"), "{report}");
    });
}
