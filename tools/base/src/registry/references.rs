//! Fetches the schemas that a schema refers to.

use std::collections::BTreeSet;

use thalweg_schema::{Import, Rigor, Schema};

use super::{Among, Definition, Reference, Registry, Selector, Version, qualified};
use crate::failure::Failure;

/// The length of a chain of references. It bounds the recursion.
const DEPTH_MAX: usize = 500;

/// Names and texts, each after those that it refers to.
#[derive(Default)]
pub struct Imports {
    texts: Vec<(String, String)>,
    seen: BTreeSet<String>,
}

impl Imports {
    /// Adds the references of a schema under `parent`, and theirs.
    pub fn fetch(&mut self, registry: &Registry, references: &[Reference], parent: &str) -> Result<(), Failure> {
        self.descend(registry, references, parent, 0)
    }

    /// Adds a text that the registry does not have.
    pub fn add(&mut self, name: &str, text: &str) {
        if self.seen.insert(name.to_owned()) {
            self.texts.push((name.to_owned(), text.to_owned()));
        }
    }

    pub fn parse(&self, definition: &Definition, rigor: Rigor) -> Result<Schema, Failure> {
        let imports: Vec<_> = self.texts.iter().map(|(name, text)| Import { name, text }).collect();
        Schema::parse(definition.format()?, &definition.schema, &imports, rigor)
            .map_err(|error| Failure::new(format!("the schema is invalid: {error}")))
    }

    fn descend(
        &mut self,
        registry: &Registry,
        references: &[Reference],
        parent: &str,
        depth: usize,
    ) -> Result<(), Failure> {
        if depth > DEPTH_MAX {
            return Err(Failure::new(format!("the references are nested more than {DEPTH_MAX} levels deep")));
        }
        for Reference { name, subject, version } in references {
            if !self.seen.insert(name.clone()) {
                continue;
            }
            let selector = Selector { subject: qualified(subject, parent), version: Some(*version) };
            let among = Among::with_deleted(*version != Selector::LATEST);
            let found = registry.named(&selector, among).map_err(|it| it.context(format_args!("reference {name}")))?;
            self.descend(registry, &found.definition.references, &selector.subject, depth + 1)?;
            self.texts.push((name.clone(), found.definition.schema));
        }
        Ok(())
    }
}

impl Registry {
    pub fn imports(&self, version: &Version) -> Result<Imports, Failure> {
        let mut imports = Imports::default();
        imports.fetch(self, &version.definition.references, &version.subject).map(|()| imports)
    }

    pub fn parse(&self, version: &Version) -> Result<Schema, Failure> {
        self.imports(version)?.parse(&version.definition, Rigor::Stored)
    }
}
