//! A script written for a release keeps working: its commands, options, exit codes, JSON fields, settings and metrics.

use std::collections::BTreeSet;

use serde_json::Value;
use thalweg_testkit::{Broker, eventually, scratch_dir};

use super::{Ran, Release, for_each_release, is_previous, releases};

/// Deprecated metrics that 0.5.0 removed. Its changelog names their successors.
const REMOVED_METRICS: [&str; 3] = [
    "thalweg_throttled_milliseconds_total",
    "thalweg_compaction_milliseconds_total",
    "thalweg_compaction_max_dirty_percent",
];
/// These have samples only after a stall, which depends on the host.
const STALL_METRICS: [&str; 2] = ["thalweg_core_stalls_total", "thalweg_core_longest_stall_seconds"];

/// A line of `script.txt`.
struct Step {
    code: i32,
    comparison: &'static str,
    line: &'static str,
}

/// The steps that a release has the commands for.
fn steps(release: &Release) -> Vec<Step> {
    let lines = include_str!("script.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let is_later = |line: &str| line.strip_prefix("from ").is_some_and(|from| !release.is_at_least(from));
    let steps = lines.take_while(|line| !is_later(line)).filter(|line| !line.starts_with("from ")).map(|line| {
        let [code, comparison, line] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        Step { code: code.parse().unwrap(), comparison, line }
    });
    steps.collect()
}

/// The outputs of a script's steps, and the names that its broker has afterwards.
struct Played {
    results: Vec<Ran>,
    metrics: BTreeSet<String>,
    settings: BTreeSet<String>,
}

/// Runs the steps of `script` with one release's command line against a fresh broker of another. The broker must
/// then have `metrics`.
fn play(script: &Release, commands: &Release, server: &Release, metrics: &BTreeSet<String>) -> Played {
    let store = scratch_dir();
    let options = if script.has_services() { server.options_with_services(store.path()) } else { server.options() };
    let options = options.property("super.users", "User:ANONYMOUS");
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let broker = Broker::start(options.property("authorizer.class.name", authorizer));

    // An older release forms no link with this checkout.
    let of_source = if is_previous(script) { script } else { server };
    let source = script.has_services().then(|| Broker::start(of_source.options().cores(1)));

    let mut results = Vec::new();
    for Step { code, line, .. } in steps(script) {
        let line = line.replace("SOURCE", source.as_ref().map_or("", Broker::bootstrap));
        let ran = commands.run_at(&broker, &line);
        assert_eq!(ran.code, Some(code), "thalweg {}, thalwegd {}: {line}: {ran:?}", commands.version, server.version);
        results.push(ran);
    }

    // A scrape reuses a measurement of the groups for up to 10 s.
    let metrics = eventually(|| {
        let found = metric_names(&broker);
        if found.is_superset(metrics) { Ok(found) } else { Err(format!("metrics are gone: {:?}", metrics - &found)) }
    });
    Played { results, metrics, settings: setting_names(&broker) }
}

/// Each field's path and type, over all JSON documents of an output.
fn fields(output: &str) -> BTreeSet<String> {
    fn walk(path: &str, value: &Value, found: &mut BTreeSet<String>) {
        let kind = match value {
            Value::Object(fields) => {
                return fields.iter().for_each(|(key, it)| walk(&format!("{path}.{}", name_of(key)), it, found));
            }
            Value::Array(items) => return items.iter().for_each(|item| walk(&format!("{path}[]"), item, found)),
            Value::Null => return,
            Value::Bool(_) => "boolean",
            Value::Number(_) => "number",
            Value::String(_) => "string",
        };
        found.insert(format!("{path}: {kind}"));
    }
    let mut found = BTreeSet::new();
    serde_json::Deserializer::from_str(output).into_iter().for_each(|value| walk("", &value.unwrap(), &mut found));
    found
}

/// A key that is a directory or a version is a value, and differs between two runs.
fn name_of(key: &str) -> &str {
    let is_version = key.split('.').count() == 3 && key.split('.').all(|part| part.parse::<u32>().is_ok());
    if key.starts_with('/') || is_version { "*" } else { key }
}

fn assert_kept(what: &str, before: &BTreeSet<String>, now: &BTreeSet<String>) {
    assert!(!before.is_empty(), "{what}: the release has none");
    assert_eq!(before.difference(now).collect::<Vec<_>>(), [""; 0], "{what}: these are gone");
}

fn metric_names(broker: &Broker) -> BTreeSet<String> {
    let page = broker.admin_get("/metrics").unwrap().1;
    page.lines()
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| line.split(['{', ' ']).next())
        .filter(|name| !REMOVED_METRICS.contains(name) && !STALL_METRICS.contains(name))
        .map(str::to_owned)
        .collect()
}

fn setting_names(broker: &Broker) -> BTreeSet<String> {
    let tables =
        Release::current().ok(broker, "thalweg config get broker 1 --all && thalweg config get topic orders --all");
    tables.lines().filter_map(|row| row.split(' ').next()).map(str::to_owned).collect()
}

#[test]
#[ignore = "long form: .ci/full upgrades"]
fn an_old_script_gets_the_same_results() {
    // A script mostly waits.
    std::thread::scope(|scope| {
        for release in releases() {
            scope.spawn(|| compare_scripts(release));
        }
    });
}

fn compare_scripts(release: &Release) {
    let steps = steps(release);
    let current = Release::current();
    let before = play(release, release, release, &BTreeSet::new());
    assert!(!before.metrics.is_empty(), "the release has no metrics");

    // Only the previous release's programs are used together with this checkout's.
    let mut pairs = vec![(&current, &current)];
    if is_previous(release) {
        pairs.extend([(release, &current), (&current, release)]);
    }

    for (commands, server) in pairs {
        let now = play(release, commands, server, &before.metrics);
        for ((step, expected), found) in steps.iter().zip(&before.results).zip(now.results) {
            let what = format!("thalweg {}, thalwegd {}: {}", commands.version, server.version, step.line);
            match step.comparison {
                "text" => assert_eq!(found.stdout, expected.stdout, "{what}"),
                "json" => assert_kept(&what, &fields(&expected.stdout), &fields(&found.stdout)),
                other => assert_eq!(other, "code", "{what}"),
            }
        }
        assert_kept("settings", &before.settings, &now.settings);
    }
}

/// Each command and each of its options, as `--help` lists them.
fn usage(release: &Release, command: &str) -> BTreeSet<String> {
    let help = release.run(&release.folder, "", &format!("{command} --help")).stdout;
    let option_lines = help.lines().filter(|line| line.trim_start().starts_with('-') && !line.starts_with("        "));
    let options = option_lines.flat_map(|line| line.split_whitespace().take_while(|word| word.starts_with('-')));
    let mut found: BTreeSet<_> = options.map(|option| format!("{command} {}", option.trim_end_matches(','))).collect();
    let commands = help.lines().skip_while(|line| *line != "Commands:").skip(1).take_while(|line| !line.is_empty());
    for name in commands.filter_map(|line| line.split_whitespace().next()).filter(|name| *name != "help") {
        found.extend(usage(release, &format!("{command} {name}")));
    }
    found
}

#[test]
#[ignore = "long form: .ci/full upgrades"]
fn every_released_command_and_option_exists() {
    for_each_release(|release| {
        assert_kept("options", &usage(release, "thalweg"), &usage(&Release::current(), "thalweg"))
    });
}
