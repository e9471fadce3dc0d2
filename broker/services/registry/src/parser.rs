//! Parses schemas with those that they refer to, and keeps the recent ones.

use std::collections::{HashSet, VecDeque};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use md5::{Digest as _, Md5};
use thalweg_schema::{Format, Import, Rigor, Schema};

use crate::error::{Error, Result};
use crate::limits::{IMPORTS_BYTES_MAX, IMPORTS_MAX, PARSED_BYTES_MAX};
use crate::model::{Definition, Deleted, Reference, State, Subject, Wanted};

/// Its calls need the stack of a worker.
#[derive(Default)]
pub(crate) struct Parser {
    kept: Mutex<Kept>,
}

#[derive(Default)]
struct Kept {
    /// Oldest first, each with the size of its text and imports.
    definitions: VecDeque<(Weak<Definition>, usize)>,
    bytes: usize,
}

/// A schema's text, and the subject from which its references are seen.
#[derive(Clone, Copy)]
pub(crate) struct Source<'a> {
    pub(crate) subject: &'a Subject,
    pub(crate) format: Format,
    pub(crate) text: &'a str,
    pub(crate) references: &'a [Reference],
}

impl Parser {
    pub(crate) fn stored(&self, state: &State, subject: &Subject, definition: &Arc<Definition>) -> Result<Arc<Schema>> {
        if let Some(schema) = definition.parsed.load_full() {
            return Ok(schema);
        }
        let Definition { format, text, references, .. } = &**definition;
        let imports = imports(state, subject, references, Deleted::Included)?;
        let schema = Arc::new(Schema::parse(*format, text, &imports, Rigor::Stored)?);
        definition.parsed.store(Some(Arc::clone(&schema)));
        self.keep(definition, 256 + text.len() + imports.iter().map(|import| import.text.len()).sum::<usize>());
        Ok(schema)
    }

    /// Like [`Self::stored`], and leaves nothing to compile for a reactor.
    pub(crate) fn prepared(
        &self,
        state: &State,
        subject: &Subject,
        definition: &Arc<Definition>,
    ) -> Result<Arc<Schema>> {
        let schema = self.stored(state, subject, definition)?;
        schema.prepare();
        let _kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        definition.prepared.store(definition.parsed.load_full().filter(|kept| Arc::ptr_eq(kept, &schema)));
        Ok(schema)
    }

    fn keep(&self, definition: &Arc<Definition>, bytes: usize) {
        let mut kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        while kept.bytes + bytes > PARSED_BYTES_MAX
            && let Some((oldest, its_bytes)) = kept.definitions.pop_front()
        {
            kept.bytes -= its_bytes;
            if let Some(oldest) = oldest.upgrade() {
                oldest.parsed.store(None);
                oldest.prepared.store(None);
            }
        }
        kept.bytes += bytes;
        kept.definitions.push_back((Arc::downgrade(definition), bytes));
    }

    pub(crate) fn fingerprint(
        &self,
        state: &State,
        subject: &Subject,
        definition: &Arc<Definition>,
    ) -> Option<[u8; 16]> {
        *definition.fingerprint.get_or_init(|| fingerprint(&*self.stored(state, subject, definition).ok()?))
    }
}

/// Equal for texts that count as one version, such as those that another registry printed differently. In Avro, neither
/// the order of properties counts nor whether a type is referenced or written out.
pub(crate) fn fingerprint(schema: &Schema) -> Option<[u8; 16]> {
    if schema.format() != Format::Avro {
        return Some(Md5::digest(schema.text()).into());
    }
    let resolved = Schema::parse(Format::Avro, &schema.formatted("resolved").ok()?, &[], Rigor::Stored).ok()?;
    Some(Md5::digest(resolved.normalized().ok()?).into())
}

impl Source<'_> {
    /// A new schema may not refer to a soft-deleted one.
    pub(crate) fn parse(&self, state: &State, rigor: Rigor) -> Result<Schema> {
        let deleted = if rigor == Rigor::New { Deleted::Hidden } else { Deleted::Included };
        Ok(Schema::parse(self.format, self.text, &imports(state, self.subject, self.references, deleted)?, rigor)?)
    }
}

/// The referenced schemas, each after those that it refers to. A name is imported once, which also ends cycles.
fn imports<'a>(
    state: &'a State,
    subject: &Subject,
    references: &'a [Reference],
    deleted: Deleted,
) -> Result<Vec<Import<'a>>> {
    let (mut imports, mut seen, mut bytes) = (Vec::new(), HashSet::new(), 0);
    let mut stack = vec![(subject.clone(), references.iter(), None)];
    while let Some((referrer, remaining, import)) = stack.last_mut() {
        let Some(Reference { name, subject, version }) = remaining.next() else {
            imports.extend(*import);
            stack.pop();
            continue;
        };
        let subject = referrer.sibling(subject);
        let Some(found) = state.version(&subject, Wanted::Number(*version), deleted) else {
            let why = format_args!("no schema reference found for subject \"{subject}\" and version {version}");
            return Err(Error::invalid_schema(why));
        };
        if seen.insert(name) {
            let definition = &found.definition;
            bytes += definition.text.len();
            if seen.len() > IMPORTS_MAX || bytes > IMPORTS_BYTES_MAX {
                let mib = IMPORTS_BYTES_MAX >> 20;
                return Err(Error::invalid_schema(format_args!(
                    "its references exceed {IMPORTS_MAX} schemas or {mib} MiB"
                )));
            }
            stack.push((subject, definition.references.iter(), Some(Import { name, text: &definition.text })));
        }
    }
    Ok(imports)
}
