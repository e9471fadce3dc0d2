//! Avro's validity, stored texts and verdicts, against Apache Avro's Java library on generated schemas.

mod generate;

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::process::Command;

use generate::Case;
use thalweg_schema::{Format, Import, Policy, Rigor, Roles, Schema};
use thalweg_testkit::{Need, have, repository, scratch_dir};

use crate::run;

const JAVA: Need = Need::tool(&["javac", "-version"], "openjdk-25-jdk-headless");
const MAVEN: Need = Need::tool(&["mvn", "-version"], "maven");

/// Each valid version's stored and resolved text, and the kinds of the reasons against reading backward and forward.
type Answer = ([Option<[String; 2]>; 2], [Vec<String>; 2]);

#[test]
fn generated_schemas_get_javas_texts_and_verdicts() {
    compare(0..4_000);
}

#[test]
#[ignore = "long form: .ci/full slow"]
fn many_generated_schemas_get_javas_texts_and_verdicts() {
    compare(4_000..100_000);
}

fn compare(seeds: Range<u64>) {
    if !have("avro-java", &[JAVA, MAVEN]) {
        return;
    }
    let cases: Vec<_> = seeds.clone().map(generate::case).collect();
    let answers = ask_java(&cases);
    assert_eq!(answers.len(), cases.len());
    assert_varied(&answers);
    let differences = seeds.zip(&cases).zip(&answers).filter_map(|((seed, case), java)| {
        let (java, ours) = (java.as_ref()?, ask_ours(case));
        let ([old, new], references) = (&case.texts, &case.references);
        (!agree(&ours, java)).then(|| {
            format!("seed {seed}\nreferences {references:?}\nold {old}\nnew {new}\nours {ours:?}\nJava {java:?}")
        })
    });
    let differences: Vec<_> = differences.collect();
    if let Some(shortest) = differences.iter().min_by_key(|difference| difference.len()) {
        panic!("{} of {} cases differ. The shortest is {shortest}", differences.len(), cases.len());
    }
}

/// Ours may add reasons: it also says what is wrong within a union's branch. Java stops at an ambiguous alias, even in
/// a branch that has another name.
fn agree((our_texts, ours): &Answer, (texts, verdicts): &Answer) -> bool {
    let covers = |(ours, java): (&Vec<String>, &Vec<String>)| {
        ours.is_empty() == java.is_empty() && java.iter().all(|kind| ours.contains(kind) || kind == "AMBIGUOUS_ALIAS")
    };
    our_texts == texts && ours.iter().zip(verdicts).all(covers)
}

/// A generator whose schemas are all invalid, or all compatible, would test little.
fn assert_varied(answers: &[Option<Answer>]) {
    let mut counts = BTreeMap::<&str, usize>::new();
    for (texts, verdicts) in answers.iter().flatten() {
        let outcome = match verdicts.each_ref().map(Vec::is_empty) {
            _ if texts.contains(&None) => "invalid",
            [true, true] => "full",
            [true, false] => "backward",
            [false, true] => "forward",
            [false, false] => "none",
        };
        for name in verdicts.iter().flatten().map(String::as_str).chain([outcome]) {
            *counts.entry(name).or_default() += 1;
        }
    }
    println!("{counts:?}");
    assert_eq!(counts.len(), 5 + 7, "an outcome or a kind of reason is missing");
    assert!(counts["invalid"] < answers.len() / 2);
    assert!(answers.iter().filter(|answer| answer.is_none()).count() < answers.len() / 10);
}

fn ask_ours(case: &Case) -> Answer {
    let imports: Vec<_> = case.references.iter().map(|text| Import { name: "reference", text }).collect();
    let [old, new] = case.texts.each_ref().map(|text| Schema::parse(Format::Avro, text, &imports, Rigor::New).ok());
    let texts = |schema: &Schema| [schema.text().to_owned(), schema.formatted("resolved").unwrap().into_owned()];
    let reasons = |reader: &Option<Schema>, writer: &Option<Schema>| {
        let (Some(reader), Some(writer)) = (reader, writer) else { return Vec::new() };
        let reasons = reader.cannot_read(writer, Policy::Strict, Roles::BACKWARD).unwrap();
        reasons.iter().map(|reason| reason.kind.to_owned()).collect()
    };
    ([old.as_ref().map(texts), new.as_ref().map(texts)], [reasons(&new, &old), reasons(&old, &new)])
}

fn ask_java(cases: &[Case]) -> Vec<Option<Answer>> {
    let (sources, scratch) = (repository().join("tests/schemas/avro_java"), scratch_dir());
    let [class_path, questions, answers] = ["path", "questions", "answers"].map(|name| scratch.path().join(name));
    let mut maven = Command::new("mvn");
    maven.args(["-B", "-q", "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath"]);
    run(maven.arg(format!("-Dmdep.outputFile={}", class_path.display())).current_dir(&sources)).unwrap();

    let line = |case: &Case| serde_json::json!([case.references, case.texts[0], case.texts[1]]).to_string() + "\n";
    fs::write(&questions, cases.iter().map(line).collect::<String>()).unwrap();
    let mut java = Command::new("java");
    java.args(["-XX:TieredStopAtLevel=1", "-cp", &fs::read_to_string(class_path).unwrap()]);
    run(java.arg(sources.join("Oracle.java")).args([&questions, &answers])).unwrap();
    fs::read_to_string(answers).unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}
