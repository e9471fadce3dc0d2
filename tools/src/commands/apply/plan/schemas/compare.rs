//! Finds the file's versions in the registry, and numbers those that it lacks.

use std::collections::BTreeMap;

use crate::commands::apply::Result;
use crate::commands::apply::file::schemas::{self, Numbers, Subject};
use crate::commands::apply::versions::{
    Versions, has_references, remove_empty_parts, versions_of, with_merged_references,
};
use crate::registry::{Among, Optional as _, Registry, Version};

/// A version that the registry lacks, with the number that it will get.
pub(super) struct Missing<'a> {
    pub(super) version: Version,
    pub(super) entry: &'a schemas::Version,
}

pub(super) struct Comparison<'a> {
    pub(super) name: &'a str,
    /// The highest number among the file's versions that the registry has.
    pub(super) last_found: Option<i32>,
    pub(super) missing: Vec<Missing<'a>>,
    /// The file's versions that are not compared yet.
    remaining: &'a [schemas::Version],
}

/// A version is compared after those whose labels it names, because their numbers are part of it.
pub(super) fn all<'a>(
    registry: &Registry,
    wanted: &'a BTreeMap<String, Subject>,
    existing: &Versions,
) -> Result<Vec<Comparison<'a>>> {
    let mut comparisons = Vec::new();
    for (name, subject) in wanted {
        comparisons.push(Comparison { name, last_found: None, missing: Vec::new(), remaining: &subject.versions });
    }

    let existing = &with_merged_references(existing);
    let mut numbers = Numbers::new();
    loop {
        let labelled = numbers.len();
        for comparison in &mut comparisons {
            comparison.advance(registry, existing, &mut numbers)?;
        }

        let mut waiting = comparisons.iter().filter_map(|comparison| comparison.remaining.first());
        match waiting.next() {
            None => return Ok(comparisons),
            Some(entry) if numbers.len() == labelled => {
                return Err(entry.location.fail("the labels of this schema's references lead in a circle"));
            }
            Some(_) => {}
        }
    }
}

impl<'a> Comparison<'a> {
    /// Stops at a version that names a label without a number.
    fn advance(&mut self, registry: &Registry, existing: &Versions, numbers: &mut Numbers) -> Result<()> {
        while let Some((entry, later)) = self.remaining.split_first() {
            let Some(definition) = entry.definition(self.name, numbers)? else { break };
            let version = Version { subject: self.name.to_owned(), definition, ..Version::default() };
            let number = self.place(registry, existing, Missing { version, entry })?;
            if let Some(label) = &entry.label {
                numbers.insert((self.name.to_owned(), label.clone()), number);
            }
            self.remaining = later;
        }
        Ok(())
    }

    /// Returns the number that the version has or will get.
    fn place(&mut self, registry: &Registry, existing: &Versions, mut next: Missing<'a>) -> Result<i32> {
        let name = self.name;
        let location = &next.entry.location;
        let Some(number) = find(registry, &next.version, existing).map_err(location.blame())? else {
            if self.missing.iter().any(|earlier| earlier.version.definition == next.version.definition) {
                return Err(location.fail("this schema is listed twice"));
            }
            let number = self.last_number(registry)?.saturating_add(1);
            next.version.version = number;
            self.missing.push(next);
            return Ok(number);
        };

        if let Some(earlier) = self.missing.first() {
            let problem =
                format!("this schema is not registered, and would become later than {name}:{number} below it");
            return Err(earlier.entry.location.fail(problem).hint("remove it, or move it to the end of `versions`"));
        }
        if Some(number) < self.last_found {
            let problem = format!("this schema is {name}:{number}, but follows a later version");
            return Err(location.fail(problem).hint("list the oldest first"));
        }
        self.last_found = Some(number);
        Ok(number)
    }

    /// The highest number that is taken or planned, or 0.
    fn last_number(&self, registry: &Registry) -> Result<i32> {
        if let Some(planned) = self.missing.last() {
            return Ok(planned.version.version);
        }
        let taken = registry.numbers(self.name, Among::All).optional()?.unwrap_or_default();
        Ok(taken.last().copied().unwrap_or(0))
    }
}

/// The number of a registered version. Only the registry can tell whether another spelling is the same schema.
fn find(registry: &Registry, wanted: &Version, existing: &Versions) -> Result<Option<i32>> {
    let mut definition = wanted.definition.clone();
    remove_empty_parts(&mut definition);

    let known = || versions_of(existing, &wanted.subject);
    if let Some(same) = known().filter(|version| version.definition == definition).last() {
        return Ok(Some(same.version));
    }
    if known().next().is_none() || !has_references(existing, wanted) {
        return Ok(None);
    }
    Ok(registry.look_up(&wanted.subject, &wanted.definition, false, Among::Live)?.map(|found| found.version))
}
