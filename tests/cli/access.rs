//! Passwords, also typed on a terminal.

use serde_json::json;

use crate::support::{add_user, may_write, secured, utf16};
use crate::terminal::Terminal;

#[test]
fn a_user_logs_in_with_the_latest_password_only() {
    let (operator, _broker) = secured();
    let run = |line: &str| operator.run(line);
    add_user(&operator, "alice");
    run("topic list --profile alice").ok();
    assert!(run("user list --profile alice").failed().contains("administrator's --profile"));
    assert!(operator.pipe("x", "user create alice").failed().contains("thalweg user password alice"));
    assert!(run("user create bob").refused().contains("--password-file"));
    assert!(run("user password alcie --generate").failed().contains("did you mean `alice`"));
    assert_eq!(run("user create alice --generate --if-not-exists --json").json()["changed"], false);

    let changed = run("user password alice --generate --mechanism scram-sha-256 --json").json();
    assert_eq!(run("user list --json").json(), json!({"users": [{"name": "alice", "mechanisms": ["SCRAM-SHA-256"]}]}));
    assert!(run("topic list --profile alice").failed().contains("check the name, the password"));
    operator.save("password", utf16(&format!("{}\n", changed["generated_password"].as_str().unwrap())));
    run("profile create alice --replace --from site --user alice --mechanism SCRAM-SHA-256 --password-file password")
        .ok();
    run("topic list --profile alice").ok();

    let mut terminal = Terminal::start(&operator, "user create bob");
    terminal.press("", "password for bob: ");
    terminal.press("unseen\r", "again: ");
    terminal.press("unseen\r", "created user bob");
    assert!(!terminal.finish().contains("unseen"));
    operator.pipe("unseen", "profile create bob --from site --user bob").ok();
    run("acl grant bob --topic orders --produce").ok();
    assert!(may_write(&operator, "bob", "orders"));
    assert!(run("user delete bob").stderr.contains("would inherit 1 rule"));
    run("topic list --profile bob").failed();
}
