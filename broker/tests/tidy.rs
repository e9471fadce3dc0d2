//! The invariants of ARCHITECTURE.md that can be checked by reading the tree.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The crates from the bottom up: each folder, and the crates that it uses.
const CRATES: &[(&str, &str)] = &[
    ("version", ""),
    ("protocol", ""),
    ("messages", ""),
    ("raft/types", "protocol"),
    ("raft", "protocol raft-types"),
    ("reactor", ""),
    ("reactor/resources", ""),
    ("reactor/host", "reactor resources"),
    ("storage", "protocol raft-types reactor"),
    ("client/kerberos", "protocol"),
    ("schema", "protocol"),
    ("schema/columns", "schema"),
    ("client", "kerberos messages protocol"),
    ("client/admin", "client messages protocol"),
    ("client/text", "client protocol schema"),
    ("broker/model", "messages protocol raft-types resources"),
    ("broker/coordinator", "messages model protocol"),
    ("broker/transport", "client model protocol reactor"),
    ("broker/replica", "coordinator messages model protocol raft raft-types reactor storage"),
    ("broker/cluster", "coordinator messages model protocol raft raft-types reactor replica storage transport"),
    ("broker/decoder", "schema"),
    ("services", "admin client coordinator decoder messages model protocol raft-types replica schema storage"),
    (
        "broker/server",
        "admin cluster coordinator decoder host kerberos messages model protocol raft raft-types reactor replica service storage transport",
    ),
    ("services/console", "admin client coordinator decoder messages model protocol schema service text"),
    ("services/link", "admin client coordinator messages model protocol raft-types replica service"),
    ("services/proxy", "admin client decoder messages model protocol schema service text"),
    ("services/registry", "client decoder messages model protocol schema service"),
    ("services/remote", "client messages model protocol raft-types replica service storage text"),
    ("services/tables", "client columns decoder messages model protocol schema service"),
    (
        "broker",
        "cluster console decoder link model proxy reactor registry remote replica server service storage tables transport version",
    ),
    ("tools/base", "admin client columns messages protocol schema storage text"),
    ("tools", "admin client host messages protocol schema text tools-base version"),
    ("bench", "client host protocol version"),
    ("bench/goals", "bench client protocol"),
    ("tests/testkit", "client protocol"),
];

/// The folders of the tests that `cargo test` runs, apart from unit tests.
const OWN_TESTS: &[&str] = &[
    "bench/tests",
    "broker/tests",
    "schema/tests",
    "protocol/tests",
    "raft/tests",
    "reactor/tests",
    "tests/simulation/src",
    "tools/tests",
];
const OUTSIDE_TESTS: &[&str] = &["bench/goals/tests", "tests/broker", "tests/cli", "tests/schemas"];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_path_buf()
}

/// Every Rust file below a folder of the repository, with its text.
fn sources(folder: &str) -> Vec<(String, String)> {
    files(folder, "rs")
}

fn read(file: &str) -> String {
    fs::read_to_string(root().join(file)).unwrap()
}

fn files(folder: &str, wanted: &str) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let mut folders = vec![root().join(folder)];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == wanted) {
                let name = path.strip_prefix(root()).unwrap().display().to_string();
                found.push((name, fs::read_to_string(&path).unwrap()));
            }
        }
    }
    assert!(!found.is_empty(), "{folder} has no {wanted} files");
    found
}

/// Lines of code in which one of the words stands, by file and line; comments and tests do not count.
fn mentions(folder: &str, words: &[&str]) -> Vec<String> {
    let mut found = Vec::new();
    for (name, text) in sources(folder) {
        if name.contains("/tests") || name == "broker/coordinator/src/script.rs" {
            continue;
        }
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        for (line, content) in code.lines().enumerate() {
            let content = content.split("//").next().unwrap();
            if words.iter().any(|word| content.contains(word)) {
                found.push(format!("{name}:{}: {}", line + 1, content.trim()));
            }
        }
    }
    found
}

/// The tests that a page's tables of invariants name.
fn tests_of_invariants(page: &str) -> Vec<String> {
    let mut tests = Vec::new();
    for table in read(page).split("| invariant | test |\n|---|---|\n").skip(1) {
        for row in table.lines().take_while(|line| line.starts_with('|')) {
            let last_cell = row.rsplit('|').nth(1).unwrap();
            tests.push(last_cell.trim().replace('`', ""));
        }
    }

    assert!(!tests.is_empty(), "{page} has no table of invariants");
    tests
}

fn source_folders() -> Vec<String> {
    CRATES.iter().map(|(folder, _)| format!("{folder}/src")).collect()
}

fn all_sources() -> Vec<(String, String)> {
    let tests = OWN_TESTS.iter().chain(OUTSIDE_TESTS).map(|folder| folder.to_string());
    source_folders().into_iter().chain(tests).flat_map(|folder| sources(&folder)).collect()
}

#[test]
fn crates_use_what_the_map_says() {
    for &(folder, expected) in CRATES {
        let manifest = read(&format!("{folder}/Cargo.toml"));
        let section = manifest.lines().skip_while(|line| *line != "[dependencies]").skip(1);
        let names = section.take_while(|line| !line.starts_with('[')).filter_map(|line| line.split(['.', ' ']).next());
        let names: BTreeSet<_> = names.collect();
        let ours: Vec<_> = names.iter().filter_map(|name| name.strip_prefix("thalweg-")).collect();
        assert_eq!(ours.join(" "), expected, "{folder}");
        assert!(!names.contains("rdkafka"), "{folder}: librdkafka is for tests only");
    }
}

#[test]
fn no_crate_uses_a_higher_one() {
    let mut folders_below = BTreeMap::<String, &str>::new();
    for &(folder, uses) in CRATES {
        for name in uses.split_whitespace() {
            let used = folders_below.get(name).unwrap_or_else(|| panic!("{folder} uses {name}, which is above it"));
            let is_service = used.starts_with("services/");
            assert!(!is_service || folder == "broker", "{folder} uses the service {name}");
        }

        let manifest = read(&format!("{folder}/Cargo.toml"));
        let name = manifest.lines().find_map(|line| line.strip_prefix("name = \"thalweg-")).unwrap();
        folders_below.insert(name.trim_end_matches('"').to_owned(), folder);
    }
}

/// Each module uses only the modules before it.
#[test]
fn lower_modules_use_no_higher_ones() {
    let layers: [(_, &[_]); 2] = [
        (
            "broker/model/src",
            &[
                "limits",
                "internal_topics",
                "state_memory",
                "java_pattern",
                "security",
                "quota",
                "config",
                "selection",
                "metadata",
                "space_rules",
            ],
        ),
        ("broker/replica/src", &["errors", "settings", "orders", "partition", "shards", "replication"]),
    ];
    for (folder, modules) in layers {
        let uses = mentions(folder, &["crate::"]);
        for (height, module) in modules.iter().enumerate() {
            for line in uses.iter().filter(|line| line.starts_with(&format!("{folder}/{module}"))) {
                let is_allowed = |path: &str| modules.iter().take(height + 1).any(|lower| path.starts_with(lower));
                assert!(line.split("crate::").skip(1).all(is_allowed), "{line}");
            }
        }
    }
}

/// A build script, or the macro in a library, would compile that crate and all above it after each commit.
#[test]
fn only_the_programs_main_knows_the_commit() {
    for &(folder, _) in CRATES {
        assert!(!root().join(folder).join("build.rs").exists(), "{folder} has a build script");
        for place in mentions(&format!("{folder}/src"), &["thalweg_version::"]) {
            assert!(place.starts_with(&format!("{folder}/src/main.rs:")), "{place}");
        }
    }
}

#[test]
fn few_files_add_methods_to_core() {
    let files = mentions("broker/server/src", &["impl Core {"]);
    assert!(files.len() <= 24, "give the methods a struct of their own: {files:#?}");
}

#[test]
fn storage_reaches_the_disk_only_through_io() {
    // The last two serve `thalweg log`, which inspects files offline.
    let allowed = ["storage/src/io/", "storage/src/wal/inspect.rs", "storage/src/store/checkpoint_file.rs"];
    for place in mentions("storage/src", &["thalweg_reactor::", "std::fs"]) {
        assert!(allowed.iter().any(|at| place.starts_with(at)), "{place}");
    }
}

/// Only the type `Html` puts markup into a page.
#[test]
fn no_template_of_the_console_turns_escaping_off() {
    for (name, text) in files("services/console/templates", "html") {
        let text = text.replace(' ', "");
        assert!(["|safe", "filtersafe", "escape("].iter().all(|word| !text.contains(word)), "{name}");
    }
}

#[test]
fn every_invariant_names_a_test() {
    let sources = all_sources();
    for test in ["ARCHITECTURE.md", "docs/internals/invariants.md"].into_iter().flat_map(tests_of_invariants) {
        let head = format!("fn {test}()");
        assert!(sources.iter().any(|(_, text)| text.contains(&head)), "no test is called {test}");
    }
}

#[test]
fn no_folder_has_more_than_25_handwritten_sources() {
    let mut counts = BTreeMap::<_, usize>::new();
    for (name, _) in all_sources().iter().filter(|(name, _)| !name.contains("/generated/")) {
        *counts.entry(Path::new(name).parent().unwrap().to_owned()).or_default() += 1;
    }
    counts.retain(|_, count| *count > 25);
    assert!(counts.is_empty(), "split these by subject: {counts:?}");
}

#[test]
fn the_links_and_source_paths_of_the_docs_exist() {
    let others = [
        "README.md",
        "ARCHITECTURE.md",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "SECURITY.md",
        "bench/FEATURES.md",
        "bench/README.md",
        "bench/RESULTS.md",
        "bench/goals/README.md",
        "ansible/README.md",
        "packaging/README.md",
        "monitoring/README.md",
        "monitoring/runbooks.md",
        "tests/broker/clients/README.md",
    ];
    let folders = source_folders();
    let mut missing = Vec::new();
    for (name, text) in files("docs", "md").into_iter().chain(others.map(|name| (name.to_owned(), read(name)))) {
        let prose: String = text.lines().flat_map(|line| line.split('`').step_by(2)).collect();
        let links = prose.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next());
        let links = links.filter(|link| !link.contains("://")).map(|link| Path::new(&name).with_file_name(link));
        let paths = text.split('`').filter(|code| folders.iter().any(|folder| code.starts_with(folder)));
        let dead = links.chain(paths.map(PathBuf::from)).filter(|path| !root().join(path).exists());
        missing.extend(dead.map(|path| format!("{name}: {}", path.display())));
    }
    assert!(missing.is_empty(), "{missing:#?}");
}

#[test]
fn every_handler_is_numbered_as_kafka_numbers_it() {
    let handlers = sources("broker/server/src/handlers");
    for api in thalweg_server::dispatch::APIS {
        let number = format!("/k{:02}_", api.key as i16);
        assert!(handlers.iter().any(|(name, _)| name.contains(&number)), "{:?} has no file {number}*", api.key);
    }
}

#[test]
fn unsafe_code_is_only_where_the_kernel_or_the_allocator_is_called() {
    for folder in source_folders() {
        let elsewhere: Vec<_> = mentions(&folder, &["unsafe {", "unsafe fn", "unsafe impl"])
            .into_iter()
            .filter(|place| {
                ![
                    "reactor/src/",
                    "bench/src/probe/ring.rs:",
                    "broker/src/allocator.rs:",
                    "broker/server/src/debug/profile/sampler.rs:",
                ]
                .iter()
                .any(|at| place.starts_with(at))
            })
            .collect();
        assert_eq!(elsewhere, Vec::<String>::new());
    }
}

#[test]
fn sans_io_crates_touch_nothing_outside() {
    let outside = ["std::fs", "std::net", "new_v4", "SystemTime", "Instant::now", "thread_rng", " rand::", "(rand::"];
    for folder in ["protocol/src", "messages/src", "raft/src", "raft/types/src", "broker/coordinator/src"] {
        assert_eq!(mentions(folder, &outside), Vec::<String>::new());
    }
}

#[test]
fn every_decision_is_in_the_index() {
    let index = fs::read_to_string(root().join("docs/internals/adr/README.md")).unwrap();
    for entry in fs::read_dir(root().join("docs/internals/adr")).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        assert!(name == "README.md" || index.contains(&name), "{name} is not in docs/internals/adr/README.md");
    }
}

/// The lines that a Cargo command prints, each once.
fn cargo(arguments: &str) -> BTreeSet<String> {
    let mut cargo = std::process::Command::new(env!("CARGO"));
    let output = cargo.args(arguments.split(' ')).arg("--frozen").current_dir(root()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
fn the_report_of_skipped_suites_runs_last() {
    let packages = cargo("tree --depth 0 --format {p}");
    assert!(packages.last().unwrap().starts_with("thalweg-verdict "), "{packages:#?}");
}

#[test]
fn cargo_test_needs_no_further_tool_and_skips_nothing() {
    for package in cargo("tree --prefix none --format {p}") {
        assert!(!["rdkafka", "cmake ", "criterion "].iter().any(|name| package.starts_with(name)), "{package}");
    }

    let ways_to_skip = [" have(", "!have(", "::have(", " skip(", "::skip(", "Kdc::start", "ObjectStore::start"];
    for (name, text) in OWN_TESTS.iter().flat_map(|folder| sources(folder)) {
        let skips = ways_to_skip.iter().any(|call| text.contains(call));
        assert!(!skips || name == "broker/tests/tidy.rs", "{name} can skip a test; move that to tests/");
    }
}

#[test]
fn a_suite_runs_each_test_program_that_cargo_test_leaves_out() {
    let scripts = read(".ci/run") + &read(".ci/full");
    let selected: Vec<_> =
        scripts.split("--test ").skip(1).filter_map(|rest| rest.split([' ', ')', '\n']).next()).collect();

    for manifest in ["bench/goals/Cargo.toml", "tests/Cargo.toml", "tests/testkit/service/Cargo.toml"] {
        for target in read(manifest).split("[[test]]").skip(1) {
            let name = target.split('"').nth(1).unwrap();
            assert!(selected.contains(&name), "no suite has `--test {name}`");
        }
    }
}

#[test]
fn a_suite_runs_the_unit_tests_of_every_crate() {
    let workspace = read("Cargo.toml");
    let default_members = workspace.split("default-members = [").nth(1).unwrap().split(']').next().unwrap();

    for &(folder, _) in CRATES {
        let is_member = default_members.contains(&format!("\"{folder}\""));
        let manifest = read(&format!("{folder}/Cargo.toml"));
        let package = manifest.split("\nname = ").nth(1).unwrap().split('"').nth(1).unwrap();
        let is_in_merge_checks =
            read(".ci/run").split("--bin ").skip(1).any(|rest| rest.split_whitespace().next() == Some(package));
        let is_tested = (is_member || is_in_merge_checks) && !manifest.contains("\ntest = false");
        for (name, text) in sources(&format!("{folder}/src")) {
            assert!(is_tested || !text.contains("#[test]"), "no suite runs the tests of {name}");
        }
    }
}

/// A test that looks at these itself could leave itself out in silence.
#[test]
fn only_the_testkit_decides_that_a_test_is_skipped() {
    for (name, text) in all_sources() {
        let is_exempt = name.starts_with("tests/testkit/") || name == "broker/tests/tidy.rs";
        assert!(is_exempt || !text.contains("var(\"CI\")") && !text.contains("\"SKIPPED"), "{name}");
    }
}

/// A clone has nothing beside it. The search needs no Git, because an archive of the sources has none.
#[test]
fn only_the_checks_name_the_shared_folder() {
    // In two parts, so that this file passes.
    let outside = concat!("..", "/shared");
    let exempt = [".ci", ".git", "target", "thalweg-data", "node_modules"];

    let mut found = Vec::new();
    let mut folders = vec![root()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let entry = entry.unwrap();
            let path = entry.path();
            if exempt.iter().any(|name| path.ends_with(name)) {
                continue;
            }

            let kind = entry.file_type().unwrap();
            if kind.is_dir() {
                folders.push(path);
            } else if kind.is_file() && fs::read_to_string(&path).is_ok_and(|text| text.contains(outside)) {
                found.push(path);
            }
        }
    }
    assert!(found.is_empty(), "only .ci/ may name {outside}: {found:#?}");
}

#[test]
fn overflows_and_debug_assertions_panic_in_tests() {
    assert!(std::panic::catch_unwind(|| std::hint::black_box(u8::MAX) + 1).is_err(), "overflow-checks is off");
    assert!(
        std::panic::catch_unwind(|| debug_assert!(std::hint::black_box(false))).is_err(),
        "debug-assertions is off"
    );
}

#[test]
fn programs_share_the_builds_of_their_dependencies() {
    // The first list cannot tell a program's copy of a crate from a build script's.
    for edges in ["normal,build", "normal,no-proc-macro"] {
        let tree = format!("tree --edges {edges} --prefix none --format {{p}}:{{f}}");
        let together = cargo(&tree);
        for package in ["thalweg-broker", "thalweg-tools", "thalweg-bench"] {
            let alone = cargo(&format!("{tree} --package {package}"));
            let differing: Vec<_> = alone.difference(&together).collect();
            assert!(differing.is_empty(), "{package} builds these again; ask for their other features: {differing:#?}");
        }
    }
}

/// It would link the dependency's unoptimised copies of generic functions (docs/internals/adr/0009-release-profile.md).
#[test]
fn no_crate_at_level_s_has_an_unoptimised_dependency() {
    let manifest = read("Cargo.toml");
    let release = manifest.split("[profile.release.package]").nth(1).unwrap().split("\n[").next().unwrap();
    let levels: BTreeMap<_, _> = release.lines().filter_map(|line| line.split_once(".opt-level = ")).collect();

    let unoptimised = levels.iter().filter(|(_, level)| **level == "0");
    let roots: String = unoptimised.flat_map(|(name, _)| [" --invert ", name]).collect();
    assert!(!roots.is_empty());

    // The tree is that of all programs, because one crate's features can add a dependency to another.
    let users = cargo(&format!("tree --edges normal,no-proc-macro --prefix none{roots}"));
    for user in &users {
        let name = user.split(' ').next().unwrap();
        let is_built = CRATES.iter().any(|(folder, _)| user.ends_with(&format!("/{folder})")));
        let is_at_s = levels.get(name).is_none_or(|level| *level == "\"s\"");
        assert!(!(is_built && is_at_s), "{name} is at level \"s\", above a crate at level 0");
    }
}
