//! What clients have groups hold counts against the node's memory for state, is refused beyond it, and gives it back.

use std::sync::Arc;

use thalweg_model::state_memory::{Kind, StateMemory};

use super::bench::Bench;
use crate::group::{GroupConfig, GroupShard};
use crate::script;

/// One group gets a quarter, and all of them together three.
const MEMORY_BYTES: usize = 800_000;

struct Limited {
    bench: Bench,
    memory: Arc<StateMemory>,
}

impl Limited {
    fn new() -> Self {
        let (mut bench, memory) = (Bench::new(), StateMemory::new(MEMORY_BYTES));
        bench.shard = GroupShard::new(GroupConfig::default(), 1).with_memory(Arc::clone(&memory));
        bench.shard.loaded(bench.now);
        let mut limited = Self { bench, memory };
        limited.tell("config delay=0 interval=0");
        limited
    }

    /// The result of one command.
    fn tell(&mut self, command: &str) -> String {
        script::map_blocks(command, |command| self.bench.command(command))
    }

    /// Repeats a command, with a number in the place of `#`, until its answer has this error; how often that went well.
    fn until(&mut self, error: &str, command: &str) -> usize {
        let refused = |number: &usize| self.tell(&command.replace('#', &number.to_string())).contains(error);
        (0..1000).find(refused).expect("there is a limit")
    }

    fn used_bytes(&self) -> usize {
        self.memory.used_bytes(Kind::Groups)
    }
}

#[test]
fn a_group_that_takes_too_much_takes_nobody_new() {
    let mut limited = Limited::new();
    let topic = "t".repeat(20_000);
    let joined = limited.until("GROUP_MAX_SIZE_REACHED", &format!("join instance=i# protocols=range:{topic}"));
    assert_eq!(joined, 9, "a quarter of the memory");
    assert!((180_000..200_000).contains(&limited.used_bytes()), "{}", limited.used_bytes());
    // Its members may come back, and others may have groups of their own.
    assert!(!limited.tell(&format!("join instance=i0 protocols=range:{topic}")).contains("GROUP_MAX_SIZE"));
    assert!(!limited.tell("join group=other instance=i0").contains("MAX_SIZE"));
    for member in 0..joined {
        limited.tell(&format!("leave members=:i{member}"));
    }
    limited.tell("advance ms=60000");
    assert!(limited.used_bytes() < 10_000, "{}", limited.used_bytes());
}

#[test]
fn members_that_leave_in_one_request_give_their_memory_back() {
    let mut limited = Limited::new();
    let topic = "t".repeat(5000);
    let joined = limited.until("GROUP_MAX_SIZE_REACHED", &format!("join instance=i# protocols=range:{topic}"));
    assert!(joined > 16, "{joined}");

    let members: Vec<_> = (0..joined).map(|member| format!(":i{member}")).collect();
    limited.tell(&format!("leave members={}", members.join(",")));
    assert!(limited.used_bytes() < 20_000, "{}", limited.used_bytes());
}

#[test]
fn groups_leave_memory_for_others() {
    let mut limited = Limited::new();
    let join = format!("join group=g# instance=i protocols=range:{}", "t".repeat(20_000));
    let joined = limited.until("GROUP_MAX_SIZE_REACHED", &join);
    assert!((25..30).contains(&joined), "{joined}: three quarters of the memory");
    assert_eq!(limited.memory.refusals(), 1);
    assert!(limited.memory.has_room(Kind::Transactions, MEMORY_BYTES / 5));
    // Who wants little is not to blame, and comes again.
    limited.until("COORDINATOR_NOT_AVAILABLE", "join group=small# instance=i");
    limited.tell("unload");
    assert_eq!(limited.used_bytes(), 0);
}

#[test]
fn offsets_are_updated_however_many_there_are() {
    let mut limited = Limited::new();
    let metadata = "m".repeat(4_000);
    let kept = limited.until("INVALID_COMMIT_OFFSET_SIZE", &format!("commit offsets=#:1 metadata={metadata}"));
    assert!((40..50).contains(&kept), "{kept}");
    assert!(limited.tell(&format!("commit offsets=0:2 metadata={metadata}")).contains("NONE"));
    assert!(limited.tell("commit offsets=0:2 metadata=m").contains("NONE"));
    let before = limited.used_bytes();
    limited.tell("delete-offsets partitions=1");
    assert!(limited.used_bytes() < before - 4_000);
    // What a transaction commits counts as soon as it is here.
    limited.tell(&format!("txn-commit group=h offsets=0:1 metadata={metadata}"));
    let with_transaction = limited.used_bytes();
    limited.tell("end commit=no");
    assert!(limited.used_bytes() < with_transaction - 4_000);
}

#[test]
fn members_of_the_newer_kinds_count_too() {
    for beat in ["beat", "share-beat"] {
        let mut limited = Limited::new();
        let names = (0..200).map(|number| format!("{}{number}", "t".repeat(97))).collect::<Vec<_>>().join(",");
        let joined = limited.until("GROUP_MAX_SIZE_REACHED", &format!("{beat} member=A# topics={names}"));
        assert!((3..10).contains(&joined), "{beat}: {joined}");
        assert!(limited.used_bytes() < MEMORY_BYTES / 4 + 50_000, "{}", limited.used_bytes());
        assert!(!limited.tell(&format!("{beat} member=A0 epoch=0 topics={names}")).contains("MAX_SIZE"));
        for member in 0..joined {
            limited.tell(&format!("{beat} member=A{member} epoch=-1"));
        }
        assert!(limited.used_bytes() < 10_000, "{beat}: {}", limited.used_bytes());
    }
    let mut limited = Limited::new();
    let joined = limited.until(
        "GROUP_MAX_SIZE_REACHED",
        &format!("streams-beat member=A# process={} topology=0/src:t", "p".repeat(30_000)),
    );
    assert!((4..7).contains(&joined), "{joined}");
}

#[test]
fn each_offset_counts_the_id_of_its_group() {
    let mut limited = Limited::new();
    limited.tell("topics t=100");
    let id = "g".repeat(20_000);
    assert_eq!(limited.until("INVALID_COMMIT_OFFSET_SIZE", &format!("commit group={id} offsets=#:1")), 8);
}

#[test]
fn an_assignment_counts_although_its_subscription_has_not_grown() {
    for beat in ["beat", "share-beat"] {
        let mut limited = Limited::new();
        limited.tell("topics t=200");
        for group in 0..20 {
            limited.tell(&format!("{beat} group=g{group} member=A topics=u"));
        }
        let assigned = limited.until("GROUP_MAX_SIZE_REACHED", &format!("{beat} group=g# member=A epoch=0 topics=t"));
        assert!((3..7).contains(&assigned), "{beat}: {assigned}");
        assert!(limited.used_bytes() < MEMORY_BYTES, "{beat}: {}", limited.used_bytes());
    }
}

#[test]
fn a_share_groups_partitions_count_after_its_members_have_left() {
    let mut limited = Limited::new();
    limited.tell("topics t=300");
    limited.tell("share-beat member=A topics=t");
    limited.tell("share-beat member=A epoch=-1");
    assert!((7_000..15_000).contains(&limited.used_bytes()), "{}", limited.used_bytes());
}

#[test]
fn partitions_count_until_they_are_given_up() {
    let mut limited = Limited::new();
    limited.tell(&format!("topics {}", (0..10).map(|number| format!("t{number}=100")).collect::<Vec<_>>().join(" ")));
    let mut holders = 0..10;
    let refused = holders.find(|number| {
        let joined = limited.tell(&format!("beat member=A{number} topics=t{number}"));
        // Each join and each change of a subscription raises the epoch.
        limited.tell(&format!("beat member=A{number} epoch={} topics=", 2 + 2 * number));
        joined.contains("GROUP_MAX_SIZE_REACHED")
    });
    assert_eq!(refused, Some(3));
}
