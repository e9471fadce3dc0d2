//! Any bytes as a schema, as its next version, and as a schema that both refer to.
#![no_main]

mod schema_input;

use libfuzzer_sys::fuzz_target;
use thalweg_schema::{Error, Format, Import, Policy, Rigor, Roles, Schema, imports_of};

fuzz_target!(|data: &[u8]| {
    let Some((&choice, data)) = data.split_first() else { return };
    let [first, second, imported] = schema_input::parts(data).map(|part| schema_input::text(choice, part));
    let imports = Vec::from_iter((!imported.is_empty()).then_some(Import { name: "other", text: &imported }));
    let parse = |text: &str, rigor| Schema::parse(schema_input::format(choice), text, &imports, rigor);

    let _ = imports_of(&first);
    let (stored, new) = (parse(&first, Rigor::Stored), parse(&first, Rigor::New));
    if let Ok(new) = &new {
        // A registry must load what it has stored, under the same GUID.
        let loaded = parse(new.text(), Rigor::Stored).expect("the stored text");
        assert_eq!(loaded.text(), new.text());
        if let Some(normal) = within_limits(new.normalized(), "normalizing") {
            within_limits(parse(&normal, Rigor::Stored), "the normal form");
        }
        let reasons = within_limits(new.cannot_read(&loaded, Policy::Strict, Roles::BACKWARD), "a comparison");
        // A repeated field number or an ambiguous alias makes the other formats differ from themselves.
        if new.format() == Format::Json {
            assert_eq!(reasons.unwrap_or_default(), [], "a schema reads its own records");
        }
    }

    let Ok(schema) = stored else { return };
    let _ = (schema.normalized(), schema.field_names(), schema.record_names(), schema.sample(None));
    for form in ["resolved", "serialized", "ignore_extensions"] {
        let _ = schema.formatted(form).map(|text| (text != schema.text()).then(|| parse(&text, Rigor::Stored)));
    }
    let Ok(next) = parse(&second, Rigor::Stored) else { return };
    for policy in [Policy::Strict, Policy::Lenient] {
        let _ = (next.cannot_read(&schema, policy, Roles::BACKWARD), schema.cannot_read(&next, policy, Roles::FORWARD));
    }
});

/// Only a limit may refuse.
fn within_limits<T>(outcome: Result<T, Error>, what: &str) -> Option<T> {
    match outcome {
        Err(Error::TooDeep(_) | Error::TooComplex(_)) => None,
        other => Some(other.expect(what)),
    }
}
