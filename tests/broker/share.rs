//! Share groups (KIP-932), at the wire: members that say exactly what the tests want.

mod checker;
mod histories;
mod letters;
mod readers;

#[test]
fn dead_letters_outlast_a_late_acceptance() {
    letters::outlast_a_late_acceptance();
}

#[test]
fn histories_survive_kill_9() {
    histories::survive_kill_9();
}
