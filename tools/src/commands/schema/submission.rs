//! A schema's file with the Protobuf files that it imports, as `register`, `check` and `diff` take it.

use std::fs;
use std::path::{Component, Path, PathBuf};

use clap::Args;
use thalweg_schema::{Format, Rigor, Schema, imports_of, is_built_in};

use super::file::{self, Kind};
use crate::failure::Failure;
use crate::registry::{Among, Definition, Imports, Optional as _, Reference, Registry, Selector, qualified};
use crate::{files, progress};

/// The length of a chain of imports. It bounds the recursion.
const DEPTH_MAX: usize = 100;

#[derive(Debug, Args)]
pub(super) struct Options {
    /// The file's format. Default: by its extension and content
    #[arg(short = 't', long = "type", value_name = "TYPE", ignore_case = true)]
    kind: Option<Kind>,
    /// A schema that the file uses: Avro's full name, Protobuf's import or JSON Schema's $ref; may be repeated
    #[arg(short, long, value_name = "NAME=SUBJECT:VERSION")]
    reference: Vec<Reference>,
    /// Look for Protobuf's imports here, before the file's own folder; may be repeated
    #[arg(short = 'I', long, value_name = "DIR")]
    import_path: Vec<PathBuf>,
    /// Ignore the order of properties, members and options
    #[arg(long)]
    pub(super) normalize: bool,
}

/// One file, and the subject that it is for.
pub(super) struct Part {
    pub(super) origin: String,
    /// The path by which other files import it.
    name: String,
    pub(super) subject: String,
    /// An import's version is [`Selector::LATEST`] until the registry has that import.
    pub(super) definition: Definition,
    /// The imported files that the registry lacks.
    pending: Vec<String>,
}

pub(super) struct Submission {
    /// The imported files that the registry lacks, each after its own imports.
    pub(super) new_imports: Vec<Part>,
    pub(super) main: Part,
}

impl Part {
    /// Whether the registry has all that this file refers to.
    pub(super) fn is_resolved(&self) -> bool {
        self.pending.is_empty()
    }

    /// Takes the version that an imported file got.
    pub(super) fn resolve(&mut self, import: &Self, version: i32) {
        if self.pending.contains(&import.name) {
            self.pending.retain(|name| *name != import.name);
            let references = self.definition.references.iter_mut();
            references.filter(|it| it.name == import.name).for_each(|reference| reference.version = version);
        }
    }
}

impl Submission {
    pub(super) fn read(registry: &Registry, subject: &str, path: &Path, options: &Options) -> Result<Self, Failure> {
        let mut definition = file::read(path, options.kind)?;
        let mut reader = Reader {
            registry,
            subject,
            normalize: options.normalize,
            folders: options.import_path.clone(),
            known: std::mem::take(&mut definition.references),
            new_imports: Vec::new(),
            trail: Vec::new(),
        };
        reader.known.retain(|old| options.reference.iter().all(|new| new.name != old.name));
        for reference in &options.reference {
            let selector =
                Selector { subject: qualified(&reference.subject, subject), version: Some(reference.version) };
            let found = registry.named(&selector, Among::Live);
            let version =
                found.map_err(|failure| failure.context(format_args!("reference {}", reference.name)))?.version;
            reader.known.push(Reference { version, ..reference.clone() });
        }
        let given = reader.known.clone();
        let origin = file::name_of(path);
        let mut main =
            Part { origin, name: String::new(), subject: subject.to_owned(), definition, pending: Vec::new() };
        if main.definition.format()? == Format::Protobuf {
            reader.folders.extend(folders_of(path, &main.definition.schema));
            reader.link(&mut main)?;
        }
        let is_used = |name: &String| {
            reader
                .new_imports
                .iter()
                .chain([&main])
                .flat_map(|part| &part.definition.references)
                .any(|it| it.name == *name)
        };
        let others: Vec<_> = given.into_iter().filter(|reference| !is_used(&reference.name)).collect();
        main.definition.references.extend(others);
        Ok(Self { new_imports: reader.new_imports, main })
    }

    /// Parses one of the files here, which also works before its imports are registered.
    pub(super) fn parse(&self, registry: &Registry, part: &Part, rigor: Rigor) -> Result<Schema, Failure> {
        let mut imports = Imports::default();
        let earlier = self.new_imports.iter().take_while(|import| import.name != part.name);
        for one in earlier.filter(|_| !part.is_resolved()).chain([part]) {
            let registered = one.definition.references.iter().filter(|it| !one.pending.contains(&it.name));
            imports.fetch(registry, &registered.cloned().collect::<Vec<_>>(), &one.subject)?;
            if one.name != part.name {
                imports.add(&one.name, &one.definition.schema);
            }
        }
        imports.parse(&part.definition, rigor).map_err(|failure| invalid(failure, part))
    }
}

pub(super) fn invalid(failure: Failure, part: &Part) -> Failure {
    let hint = match part.definition.format() {
        Ok(Format::Protobuf) => "an import is found beside the file, below -I DIR, or with --reference PATH=SUBJECT",
        _ => "a type from another schema needs --reference NAME=SUBJECT:VERSION; --type names another format",
    };
    failure.context(format_args!("{} ({})", part.origin, part.definition.kind)).or_hint(hint)
}

struct Reader<'a> {
    registry: &'a Registry,
    subject: &'a str,
    normalize: bool,
    folders: Vec<PathBuf>,
    /// The imports that the registry has.
    known: Vec<Reference>,
    new_imports: Vec<Part>,
    /// The imports that are being read, outermost first.
    trail: Vec<String>,
}

impl Reader<'_> {
    fn link(&mut self, part: &mut Part) -> Result<(), Failure> {
        let names = imports_of(&part.definition.schema).map_err(|error| {
            Failure::new(format!("{} is invalid Protobuf: {error}", part.origin)).hint("correct the file")
        })?;
        for name in names {
            if !is_built_in(&name) && self.find(&name).is_none() {
                self.load(&name).map_err(|failure| failure.context(&part.origin))?;
            }
            let Some(reference) = self.find(&name) else { continue };
            if self.new_imports.iter().any(|import| import.name == name) {
                part.pending.push(name);
            }
            part.definition.references.push(reference);
        }
        Ok(())
    }

    fn find(&self, name: &str) -> Option<Reference> {
        let new = || Reference { name: name.to_owned(), subject: name.to_owned(), version: Selector::LATEST };
        let known = self.known.iter().find(|reference| reference.name == name).cloned();
        known.or_else(|| self.new_imports.iter().any(|import| import.name == name).then(new))
    }

    /// An import's subject is its path, as with Confluent's serializers.
    fn load(&mut self, name: &str) -> Result<(), Failure> {
        if self.trail.len() >= DEPTH_MAX || self.trail.iter().any(|outer| outer == name) {
            let problem = if self.trail.len() >= DEPTH_MAX { "too deep" } else { "in a circle" };
            return Err(Failure::new(format!("the imports go {problem} at {name}")).hint("protoc refuses this too"));
        }
        let subject = qualified(name, self.subject);
        // A file from elsewhere must not make this command upload any file of the machine.
        let is_below = Path::new(name).components().all(|component| matches!(component, Component::Normal(_)));
        let path = self.folders.iter().map(|folder| folder.join(name)).find(|path| is_below && path.is_file());
        let found = match path {
            Some(path) => return self.load_file(name, subject, &path),
            None => self.registry.version(&Selector::latest(&subject), Among::Live).optional()?,
        };
        match found {
            Some(found) => self.add_known(name, found.version),
            None => progress::note(format!("note: the import {name} is neither a file nor a subject")),
        }
        Ok(())
    }

    fn load_file(&mut self, name: &str, subject: String, path: &Path) -> Result<(), Failure> {
        let kind = Format::Protobuf.name().to_owned();
        let definition = Definition {
            kind,
            schema: files::read_as(path, thalweg_protocol::java_text::decode_source)?,
            ..Definition::default()
        };
        let origin = file::name_of(path);
        let mut part = Part { origin, name: name.to_owned(), subject, definition, pending: Vec::new() };
        self.trail.push(name.to_owned());
        self.link(&mut part)?;
        self.trail.pop();
        let look_up = || self.registry.look_up(&part.subject, &part.definition, self.normalize, Among::Live);
        let found = part.is_resolved().then(look_up).transpose().map_err(|error| invalid(error.into(), &part))?;
        match found.flatten() {
            Some(found) => self.add_known(name, found.version),
            None => self.new_imports.push(part),
        }
        Ok(())
    }

    fn add_known(&mut self, name: &str, version: i32) {
        self.known.push(Reference { name: name.to_owned(), subject: name.to_owned(), version });
    }
}

/// The file's folder, the root of its package if the folders spell that, and the current folder, as for `protoc`.
fn folders_of(path: &Path, text: &str) -> Vec<PathBuf> {
    let own = path.parent().unwrap_or(Path::new("")).to_owned();
    let package = text.lines().find_map(|line| line.trim().strip_prefix("package ")?.split(';').next());
    let package: PathBuf = package.unwrap_or_default().trim().split('.').collect();
    let whole = fs::canonicalize(own.join(".")).ok().filter(|whole| whole.ends_with(&package));
    let root = whole.and_then(|whole| whole.ancestors().nth(package.components().count()).map(Path::to_owned));
    [Some(own), root, Some(PathBuf::new())].into_iter().flatten().collect()
}
