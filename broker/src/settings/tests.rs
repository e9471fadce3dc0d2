//! The model's rows together with those of the services.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use thalweg_model::config::alter::{self, BrokerTarget};
use thalweg_model::config::describe::{self, Wanted};
use thalweg_model::config::{BrokerTable, Config, ConfigError, Environment, Overrides, audit, reference, tables};
use thalweg_remote::RemoteSettings;

use super::TABLE;

/// Reads `text` as a settings file.
fn load(text: &str) -> Result<Config, ConfigError> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("server.properties");
    std::fs::write(&path, text).unwrap();
    Config::load_in(TABLE, &Environment::default(), Some(&path), &[]).map(|loaded| loaded.config)
}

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

#[test]
fn the_services_keys_begin_with_thalweg() {
    let of_services: Vec<_> = TABLE.keys().filter(|key| BrokerTable::default().key(key.name).is_none()).collect();
    assert!(!of_services.is_empty());
    for key in of_services {
        assert!(key.name.starts_with("thalweg."), "{}", key.name);
    }
}

#[test]
fn a_mistake_in_a_services_setting_names_the_line_and_what_would_be_right() {
    for (line, expected) in [
        ("remote.log.storage.system.enable=true", "must name the remote store"),
        ("thalweg.remote.url=ftp://user:sesame@host", "Invalid value [hidden]"),
        ("thalweg.console.mask=a:b", "did you mean thalweg.console.masks?"),
        ("thalweg.console.listener=:8080", "the console needs a login"),
        ("thalweg.proxy.consumers.max=-1", "Value must be at least 0"),
        ("thalweg.registry.memory.bytes=1 # bytes", "has a comment"),
    ] {
        let error = load(&format!("# first line\n{line}\n")).unwrap_err().to_string();
        assert!(error.contains("server.properties:2: ") && error.contains(expected), "{line}: {error}");
    }
}

#[test]
fn the_services_settings_are_described_and_audited_without_their_secrets() {
    let secret = "thalweg.remote.secret.access.key";
    let config = load(&format!("thalweg.remote.access.key.id=ann\n{secret}=sesame")).unwrap();

    let entries = describe::broker(&config, Wanted { synonyms: true, ..Wanted::default() });
    assert_eq!(entries.len(), TABLE.keys().filter(|key| !key.internal).count());
    assert!(!format!("{entries:?}").contains("sesame"), "a secret was described");
    let value_of = |name: &str| entries.iter().find(|entry| entry.name == name).unwrap().value.as_deref();
    assert_eq!(value_of("thalweg.remote.access.key.id"), Some("ann"));
    assert_eq!(value_of("thalweg.backup.keep"), Some("7"));

    assert!(audit::is_public(TABLE, "thalweg.backup.keep", "3"));
    assert!(!audit::is_public(TABLE, secret, "sesame"));
}

#[test]
fn a_dynamic_change_reaches_the_service_unless_its_key_is_read_only() {
    let config = load("").unwrap();
    let set = |name: &str, value: &str| {
        let entries = [(name.to_owned(), Some(value.to_owned()))];
        alter::replace_broker(BrokerTarget::Default, &Overrides::new(), &entries, &config)
    };

    let change = set("thalweg.backup.keep", "3").unwrap();
    let changed = config.with_dynamic(Arc::default(), Arc::new(change.set)).unwrap();
    assert_eq!(changed.service::<RemoteSettings>().backups_kept, 3);
    assert_eq!(describe::broker_default(&changed.layers, Wanted::default()).len(), 1);
    assert_ne!(changed.services, config.services);
    assert_eq!(changed.with_dynamic(Arc::default(), Arc::default()).unwrap(), config);

    let refusal = |name, value| set(name, value).unwrap_err().to_string();
    assert!(refusal("thalweg.backup.keep", "0").contains("Value must be at least 1"));
    assert!(refusal("thalweg.console.masks", "a:b").contains("Cannot update these configs dynamically"));
}
