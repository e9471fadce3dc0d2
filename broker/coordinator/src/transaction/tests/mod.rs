//! Text scripts against a shard with a hand-turned clock: a command, `----`, what comes of it. The scripts are in
//! `../testdata`; `THALWEG_REWRITE=1` writes what came out into them: commit that only if you know why it changed.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

mod bench;
mod codec;
mod golden;
mod memory;
mod print;
mod walk;

use std::path::PathBuf;

use bench::Bench;

use crate::script;

fn testdata() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("src/transaction/testdata")
}

/// Runs a script and gives it back with the results in place.
fn run(text: &str) -> String {
    let mut bench = Bench::new();
    script::map_blocks(text, |command| bench.command(command))
}

#[test]
fn scripts_give_what_they_say() {
    script::run_all(&testdata(), 10, run);
}

#[test]
fn a_transaction_ends_after_max_message_bytes_was_lowered() {
    let bench = &mut Bench::new();
    let mut run = |line: &str| script::map_blocks(line, |command| bench.command(command));
    run("init");
    run("add producer=1000:0");
    run("config batch=10");
    assert!(run("commit producer=1000:0").contains("CompleteCommit"));
}

#[test]
fn ids_whose_tombstones_exceed_one_batch_expire() {
    let bench = &mut Bench::new();
    let mut run = |line: &str| script::map_blocks(line, |command| bench.command(command));
    run("config batch=1000 expiration=60000 expiry=10000");
    for number in 0..2 {
        run(&format!("init id={number:0600}"));
    }
    run("restart");
    assert_eq!(run("advance ms=100000").matches(" gone").count(), 2);
}
