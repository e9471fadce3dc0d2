//! The model's rows together with those of the services.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeSet;
use std::path::Path;

use thalweg_model::config::{reference, tables};

use super::TABLE;

#[test]
fn reference_page_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/configuration.md");
    let page = reference::page(TABLE);
    if std::env::var_os("THALWEG_WRITE_DOCS").is_some() {
        std::fs::write(&path, &page).unwrap();
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    let differs = page.lines().zip(committed.lines()).find(|(ours, theirs)| ours != theirs);
    assert!(
        page == committed,
        "docs/reference/configuration.md is out of date: run THALWEG_WRITE_DOCS=1 cargo test --lib reference_page; \
         first difference: {differs:?}"
    );
}

#[test]
fn rows_are_unique_and_their_defaults_pass_their_own_checks() {
    for keys in [TABLE.keys().collect::<Vec<_>>(), tables::topic_keys().collect()] {
        let names: BTreeSet<&str> = keys.iter().map(|key| key.name).collect();
        assert_eq!(names.len(), keys.len(), "a name stands in the table twice");
        for key in keys {
            let value = key.default_value();
            assert_eq!(value.is_some(), key.default.text().is_some());
            assert!(key.doc.ends_with('.') && !key.doc.contains('|'), "{}: {}", key.name, key.doc);
        }
    }
}

#[test]
fn no_key_is_both_in_a_table_and_known_as_foreign() {
    for key in TABLE.keys() {
        assert_eq!(tables::usage_of_foreign(key.name), None, "{}", key.name);
    }
}
