//! Collects a schema's text with those that it refers to, for a decoder.

use std::collections::HashSet;
use std::sync::Arc;

use thalweg_decoder::SchemaSource;

use crate::error::{Error, Result};
use crate::limits::{IMPORTS_BYTES_MAX, IMPORTS_MAX};
use crate::model::{Definition, Deleted, Reference, State, Subject, Wanted};

/// A name and a text. Both are shared with the state, so a request holds no copies.
type Import = (Arc<str>, Arc<str>);

/// `subject` is the one from which its references are seen.
pub(crate) fn stored(state: &State, subject: &Subject, definition: &Definition) -> Result<SchemaSource> {
    let Definition { serial, format, text, references, .. } = definition;
    let imports = imports(state, subject, references, Deleted::Included)?;
    Ok(SchemaSource { serial: *serial, format: *format, text: Arc::clone(text), imports })
}

/// The referenced schemas, each after those that it refers to. A name is imported once, which also ends cycles.
pub(crate) fn imports(
    state: &State,
    subject: &Subject,
    references: &[Reference],
    deleted: Deleted,
) -> Result<Vec<Import>> {
    let (mut imports, mut seen, mut bytes) = (Vec::new(), HashSet::new(), 0);
    let mut stack = vec![(subject.clone(), references.iter(), None)];
    while let Some((referrer, remaining, import)) = stack.last_mut() {
        let Some(Reference { name, subject, version }) = remaining.next() else {
            imports.extend(import.take());
            stack.pop();
            continue;
        };
        let subject = referrer.sibling(subject);
        let Some(found) = state.version(&subject, Wanted::Number(*version), deleted) else {
            let why = format_args!("no schema reference found for subject \"{subject}\" and version {version}");
            return Err(Error::invalid_schema(why));
        };
        let (definition, is_new) = (&found.definition, seen.insert(name));
        // Each use of a name takes time, so each counts.
        bytes += name.len() + if is_new { definition.text.len() } else { 0 };
        if seen.len() > IMPORTS_MAX || bytes > IMPORTS_BYTES_MAX {
            let mib = IMPORTS_BYTES_MAX >> 20;
            return Err(Error::invalid_schema(format_args!(
                "its references exceed {IMPORTS_MAX} schemas or {mib} MiB"
            )));
        }
        if is_new {
            stack.push((subject, definition.references.iter(), Some((Arc::clone(name), Arc::clone(&definition.text)))));
        }
    }
    Ok(imports)
}
