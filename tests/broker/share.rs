//! Share groups (KIP-932), at the wire: members that say exactly what the tests want.

mod checker;
mod ends;
mod histories;
mod letters;
mod progress;
mod readers;

#[test]
fn a_session_ends_with_its_connection() {
    ends::with_its_connection();
}

#[test]
fn a_session_that_ends_ends_the_wait_of_another_member() {
    ends::while_another_waits();
}

#[test]
fn dead_letters_wait_for_an_upgrade_of_all_nodes() {
    letters::wait_for_an_upgrade();
}

#[test]
fn histories_survive_kill_9() {
    histories::survive_kill_9();
}
