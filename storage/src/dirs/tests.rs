//! The decisions and the format. `store/tests/life/directories.rs` runs them on a disk.

use std::path::{Path, PathBuf};

use super::wal_choice::{Candidate, Owner, choose};
use super::{Renames, path_file};

#[test]
fn a_recorded_path_has_golden_bytes_and_any_changed_byte_voids_it() {
    let golden = b"thalweg-path 1 e3069283\n123456789\n";
    assert_eq!(path_file::encode(Path::new("123456789")), golden.as_slice());
    assert_eq!(path_file::decode(golden), Some("123456789".into()));

    for position in 0..golden.len() {
        let changed: Vec<u8> = golden.iter().zip(0..).map(|(byte, at)| byte ^ u8::from(at == position)).collect();
        assert_eq!(path_file::decode(&changed), None, "byte {position}");
    }
}

#[test]
fn stored_paths_follow_their_directories_and_stay_distinct() {
    // Each move is `former>present`. The result is for the stored paths a, b and c.
    for (moves, expected) in [
        ("a>a b>b", ["a", "b", "c"]),
        ("a>x b>y", ["x", "y", "c"]),
        ("a>b b>c c>a", ["b", "c", "a"]),
        // The first drive is gone, and the others have moved up.
        ("b>a c>b", ["c", "a", "b"]),
        // It returns at the free path, after the others have recorded theirs.
        ("a>a b>b a>c", ["a", "b", "c"]),
    ] {
        let pairs = moves.split(' ').filter_map(|pair| pair.split_once('>'));
        let renames = Renames::new(&pairs.map(|(former, present)| (present.into(), former.into())).collect());
        assert_eq!(["a", "b", "c"].map(|stored| renames.follow(Path::new(stored))), expected.map(Path::new), "{moves}");
    }
}

#[test]
fn a_core_writes_only_a_named_log_that_no_other_core_links_to() {
    let owners = [Some(Owner::ThisCore), Some(Owner::Other(PathBuf::new())), Some(Owner::Nobody), None];
    // Rows: the owner of the link's target, which is outside `thalweg.wal.dir`. Columns: the namesake's.
    let table = [
        ["read linked", "read linked", "read linked", "read linked"],
        ["write namesake", "read linked", "write namesake", "read linked"],
        ["write namesake", "read linked", "write namesake", "read linked"],
        ["write namesake", "refuse", "write namesake", "refuse"],
    ];

    for (of_linked, row) in owners.iter().zip(table) {
        for (of_namesake, expected) in owners.iter().zip(row) {
            let linked = of_linked.clone().map(|owner| Candidate { dir: "linked".into(), owner, is_named: false });
            let namesake = of_namesake.clone().map(|owner| Candidate { dir: "namesake".into(), owner, is_named: true });
            let decided = match choose(linked, namesake) {
                Some(log) if log.is_writable() => format!("write {}", log.dir.display()),
                Some(log) => format!("read {}", log.dir.display()),
                None => "refuse".to_owned(),
            };
            assert_eq!(decided, expected, "{of_linked:?}, {of_namesake:?}");
        }
    }
}
