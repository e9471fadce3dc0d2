//! Protobuf's parsing, printing, descriptors and payloads, against `protoc`.

mod compiler;
mod generate;
mod values;

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::PathBuf;
use std::{env, fs};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use compiler::Compiled;
use prost_reflect::MessageDescriptor;
use thalweg_schema::wire::Framed;
use thalweg_schema::{Format, Import, Rigor, Schema};
use thalweg_testkit::{Need, have, repository};

use crate::choices::Choices;

const NEEDS: &[Need] = &[
    Need::tool(&["protoc", "--version"], "protobuf-compiler"),
    Need::tool(&["protoc", "--descriptor_set_out=/dev/null", "google/protobuf/any.proto"], "libprotobuf-dev"),
];
const IMPORTS: &[Import<'_>] = &[Import { name: "shared.proto", text: generate::SHARED }];

/// The first difference from `protoc`.
type Outcome<T = ()> = Result<T, String>;

#[test]
fn generated_files_mean_what_protoc_says() {
    generated(0..40);
}

#[test]
#[ignore = "long form: .ci/full slow"]
fn many_generated_files_mean_what_protoc_says() {
    generated(40..600);
}

fn generated(seeds: Range<u64>) {
    if have("protoc", NEEDS) {
        compare_all(seeds.map(|seed| (format!("seed {seed}"), generate::file(seed))));
    }
}

#[test]
fn unusual_files_mean_what_protoc_says() {
    if have("protoc", NEEDS) {
        compare_all(cases("agreed.txt").into_iter());
    }
}

/// A serializer registers such a file if a record's value is one of its types.
#[test]
fn googles_files_mean_what_protoc_says() {
    if !have("protoc", NEEDS) {
        return;
    }
    let on_path =
        env::split_paths(&env::var_os("PATH").unwrap()).find_map(|dir| dir.join("protoc").canonicalize().ok());
    let folder: PathBuf = on_path.unwrap().ancestors().nth(2).unwrap().join("include/google/protobuf");
    let names = ["any", "api", "duration", "field_mask", "struct", "timestamp", "type", "wrappers"];
    let read = |name: &str| (name.to_owned(), fs::read_to_string(folder.join(name).with_extension("proto")).unwrap());
    compare_all(names.into_iter().map(read));
}

/// Each of these files is valid for `protoc`. Its title begins with the step at which Confluent's reading differs.
#[test]
fn the_known_departures_from_protoc_remain() {
    if !have("protoc", NEEDS) {
        return;
    }
    for (title, text) in cases("departures.txt") {
        let (step, difference) = (title.split_once(": ").unwrap().0, compare(&text).expect_err(&title));
        assert!(difference.starts_with(&format!("{step}: ")), "{title}: {difference}");
    }
}

/// The titles and texts in a file. A line that begins with `# ` is a title.
fn cases(name: &str) -> Vec<(String, String)> {
    let all = fs::read_to_string(repository().join("tests/schemas/protoc").join(name)).unwrap();
    let cases = all.split("\n# ").skip(1).map(|case| case.split_once('\n').unwrap());
    cases.map(|(title, text)| (title.to_owned(), text.to_owned())).collect()
}

fn compare_all(files: impl Iterator<Item = (String, String)>) {
    let failures: Vec<_> = files.filter_map(|(title, text)| Some((compare(&text).err()?, title, text))).collect();
    if let Some((_, title, text)) = failures.iter().min_by_key(|(.., text)| text.len()) {
        let list: String = failures.iter().map(|(difference, title, _)| format!("{title}: {difference}\n")).collect();
        panic!("{list}The shortest of these {} files is {title}:\n{text}", failures.len());
    }
}

fn step<T>(name: &str, outcome: Result<T, impl std::fmt::Display>) -> Outcome<T> {
    outcome.map_err(|error| format!("{name}: {error}"))
}

fn parse(text: &str) -> thalweg_schema::Result<Schema> {
    Schema::parse(Format::Protobuf, text, IMPORTS, Rigor::New)
}

fn compare(text: &str) -> Outcome {
    let original = step("invalid", Compiled::of_text(text, IMPORTS))?;
    let facts = original.facts();
    let schema = step("parsing", parse(text))?;
    step("stored text", same(&facts, Compiled::of_text(schema.text(), IMPORTS)))?;
    let normal = step("normal form", schema.normalized().and_then(|text| parse(&text)))?;
    step("normal form", same(&facts, Compiled::of_text(normal.text(), IMPORTS)))?;

    // Confluent keeps no custom option in a descriptor, except its own.
    let standard = facts.iter().filter(|fact| !fact.contains(": option [")).cloned().collect();
    let serialized = BASE64_STANDARD.decode(step("our descriptor", schema.formatted("serialized"))?.as_bytes());
    step("our descriptor", same(&standard, original.relinked(&serialized.unwrap())))?;

    let mut forms = vec![schema, normal];
    // Confluent reads a descriptor's group as a message.
    if !facts.iter().any(|fact| fact.contains(", Group, ")) {
        let sent = step("protoc's descriptor", parse(&BASE64_STANDARD.encode(original.file.encode_to_vec())))?;
        let text = step("protoc's descriptor", sent.normalized())?;
        step("protoc's descriptor", same(&standard, Compiled::of_text(&text, IMPORTS)))?;
        forms.push(sent);
    }
    let mut messages = original.file.messages().enumerate().take(2);
    messages.try_for_each(|(index, message)| step("payload", round_trip(&original, &forms, index, &message)))
}

fn same(expected: &BTreeSet<String>, compiled: Outcome<Compiled>) -> Outcome {
    let found = compiled?.facts();
    let (lost, gained) = (expected - &found, &found - expected);
    (found == *expected).then_some(()).ok_or_else(|| format!("it lacks {lost:?}, and has {gained:?}"))
}

/// A payload by `protoc` passes each form of the schema as JSON, and comes back with the same values.
fn round_trip(original: &Compiled, forms: &[Schema], index: usize, message: &MessageDescriptor) -> Outcome {
    let name = message.full_name();
    let payload = original.encode(name, &values::message(message, 3, &mut Choices::new(index as u64)));
    let expected = original.decode(name, &payload)?;
    let path = if index == 0 { vec![0] } else { vec![2, 2 * index as u8] };
    let record = [b"\0\0\0\0\x01", &path[..], &payload].concat();
    let framed = Framed::of(&record, None).unwrap();
    for schema in forms {
        step("check", schema.check(&framed))?;
        let (value, mut again) = (step("decode", schema.decode(&framed))?, Vec::new());
        step("encode", schema.encode(&value, Some(name), &mut again))?;
        let again = again.strip_prefix(&path[..]).ok_or("the message's path differs")?;
        if again != payload && original.decode(name, again)? != expected {
            return Err(format!("{expected}became {value}, and then\n{}", original.decode(name, again)?));
        }
    }
    Ok(())
}
