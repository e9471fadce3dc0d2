//! Schemas on their way to a decoder, and parsed in it.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};
use thalweg_schema::{Error, Format, Import, Result, Rigor, Schema};

/// Names a schema between a node and its decoders. An id would not do, because it can be deleted and imported again.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Serial(u64);

impl Serial {
    pub fn next() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Self(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

/// A schema's text, with those that it refers to.
#[derive(Clone, Serialize, Deserialize)]
pub struct SchemaSource {
    pub serial: Serial,
    pub format: Format,
    pub text: Arc<str>,
    /// Names and texts. Each follows those that it refers to itself.
    pub imports: Vec<(Arc<str>, Arc<str>)>,
}

impl SchemaSource {
    pub fn size_bytes(&self) -> usize {
        self.text.len() + self.imports.iter().map(|(name, text)| name.len() + text.len()).sum::<usize>()
    }

    fn parse(&self, rigor: Rigor) -> Result<Schema> {
        let imports: Vec<_> = self.imports.iter().map(|(name, text)| Import { name, text }).collect();
        Schema::parse(self.format, &self.text, &imports, rigor)
    }
}

/// A decoder's parsed schemas. None is ever dropped: a decoder that has grown is replaced.
#[derive(Default)]
pub struct Shelf {
    schemas: FxHashMap<Serial, Result<Schema>>,
    /// The jobs of one request mostly follow each other in one decoder.
    last_parsed: Cell<Option<(Serial, Rc<Schema>)>>,
}

impl Shelf {
    pub fn get(&self, serial: Serial) -> Result<&Schema> {
        self.schemas
            .get(&serial)
            .expect("a job names only the schemas that it was run with")
            .as_ref()
            .map_err(Error::clone)
    }

    /// For a schema that no later request needs.
    pub fn parse(&self, source: &SchemaSource, rigor: Rigor) -> Result<Rc<Schema>> {
        let schema = match self.last_parsed.take() {
            Some((serial, last))
                if serial == source.serial && rigor == Rigor::Stored && last.text() == &*source.text =>
            {
                last
            }
            _ => Rc::new(source.parse(rigor)?),
        };
        self.last_parsed.set(Some((source.serial, Rc::clone(&schema))));
        Ok(schema)
    }

    pub fn add(&mut self, source: &SchemaSource) {
        self.schemas.insert(source.serial, source.parse(Rigor::Stored));
    }
}
