//! A start without any settings. It uses the standard ports, so it gets a network of its own.

use thalweg_testkit::scratch_dir;

use super::*;

const NEEDS: &[Need] = &[
    Need::Mounts,
    Need::tool(&["ip", "-V"], "iproute2"),
    Need::tool(&["curl", "--version"], "curl"),
    Need::tool(&["python3", "--version"], "python3"),
];

/// Runs `before`, starts the broker, and runs `after`. Returns all their output.
fn around_a_bare_start(before: &str, after: &str) -> String {
    let script = format!(
        "ip link set lo up; export no_proxy='*'; {before}\n\"$0\" 2>&1 &\n\
         until curl -sf 127.0.0.1:9644/ready; do sleep 0.1; done\n{after}"
    );
    let dir = scratch_dir();
    // All processes of the namespace end with its first.
    let mut command = Command::new("unshare");
    command.args(["--net", "--pid", "--kill-child", "--mount-proc", "bash", "-c", &script]);
    let ended = Running::start(command.arg(Program::Broker.path()).current_dir(dir.path())).wait(2 * PATIENCE);
    let output = String::from_utf8_lossy(&ended.stdout).into_owned() + &ended.stderr;
    assert!(ended.status.is_some_and(|status| status.success()), "{output}");
    output
}

#[test]
fn the_manuals_first_steps_end_with_a_refusal() {
    if !have("registry", NEEDS) {
        return;
    }
    let steps = include_str!("../../../docs/applications/schemas.md").split("```").nth(1).unwrap();
    let output = around_a_bare_start("", steps);
    for expected in [r#""version":1"#, r#""version":2"#, "40901", "READER_FIELD_MISSING_DEFAULT_VALUE"] {
        assert!(output.contains(expected), "{expected}: {output}");
    }
}

#[test]
fn a_taken_default_port_is_only_a_warning() {
    if !have("registry", NEEDS) {
        return;
    }
    let squatter = "python3 -m http.server -b 127.0.0.1 8081 & until curl -sI 127.0.0.1:8081; do sleep 0.1; done";
    let output = around_a_bare_start(squatter, "");
    assert!(output.contains("WARN this node serves no schema registry"), "{output}");
}
