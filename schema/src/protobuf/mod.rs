//! Protobuf. The parser and printer are ours, because Confluent stores files that `protoc` refuses, in a layout of its
//! own. `prost-reflect` reads and writes payloads.

mod compatibility;
mod descriptor;
mod from_descriptor;
mod integers;
mod layout;
mod names;
mod normalize;
mod options;
mod parse;
mod parts;
mod payload;
mod pool;
mod print;
mod sample;
mod schemaless;
mod strings;
mod syntax;
mod to_descriptor;
mod tokens;
pub(crate) mod typed;
mod unmapped;

use std::sync::OnceLock;

use base64::prelude::{BASE64_STANDARD, Engine as _};
pub(crate) use compatibility::compare;
use descriptor::FileProto;
use layout::{Layout, Layouts};
use names::{Names, join};
use pool::BUILT_IN;
pub use pool::is_built_in;
use prost::Message as _;
use prost_reflect::{DescriptorPool, Kind, MessageDescriptor};
pub use schemaless::decode_without_schema;
use syntax::{File, Scope};

use crate::error::{invalid, misfit};
use crate::json::Json;
use crate::limits::{DecodeBudget, Steps};
use crate::record_names::Nested;
use crate::sample::Sampler;
use crate::wire::MessagePath;
use crate::{Column, Error, Import, Result, Rigor};

type Payload<'a> = (MessagePath<'a>, &'a [u8]);

/// The file's name in a descriptor.
const OWN_PATH: &str = "default";

pub(crate) struct Protobuf {
    file: File,
    imports: Vec<(String, File)>,
    names: Names,
    /// Built for the first payload.
    pool: OnceLock<Result<DescriptorPool>>,
    /// Built for the first search.
    layouts: OnceLock<Layouts>,
    /// The fields of the largest message, which a check searches for required ones.
    width: OnceLock<usize>,
}

/// The paths that a file imports.
pub fn imports_of(text: &str) -> Result<Vec<String>> {
    read(text).map(|file| [file.imports, file.public_imports].concat())
}

/// Reads text, or a descriptor in base64.
fn read(text: &str) -> Result<File> {
    parse::parse(text).or_else(|error| {
        let bytes = BASE64_STANDARD.decode(text).map_err(|_| error.clone())?;
        let proto = FileProto::decode(bytes.as_slice()).map_err(|_| error)?;
        if proto.syntax == "editions" {
            return Err(Error::Invalid(parse::NO_EDITIONS.to_owned()));
        }
        parse::parse(&print::print(&from_descriptor::from_descriptor(proto, &BUILT_IN)))
    })
}

impl Protobuf {
    pub(crate) fn parse(text: &str, imports: &[Import<'_>], rigor: Rigor) -> Result<Self> {
        let mut names = Names::new(BUILT_IN.clone());
        let imports = imports.iter().map(|import| {
            let file = read(import.text).map_err(|error| invalid!("in reference {:.200}: {error}", import.name))?;
            names.add(&file, true).map(|()| (import.name.to_owned(), file))
        });
        let imports = imports.collect::<Result<_>>()?;
        let file = read(text)?;
        names.add(&file, false)?;
        if rigor == Rigor::New {
            names.check(&file)?;
        }
        Ok(Self { file, imports, names, pool: OnceLock::new(), layouts: OnceLock::new(), width: OnceLock::new() })
    }

    pub(crate) fn text(&self) -> String {
        print::print(&self.file)
    }

    pub(crate) fn normalized(&self) -> Result<String> {
        normalize::normalize(&self.file, &self.names).map(|file| print::print(&file))
    }

    pub(crate) fn without_extensions(&self) -> String {
        print::print(&normalize::without_extensions(&self.file))
    }

    pub(crate) fn serialized(&self) -> Result<String> {
        let is_known = |path: &str| is_built_in(path) || self.imports.iter().any(|(name, _)| name == path);
        let proto = to_descriptor::to_descriptor(&self.file, OWN_PATH, &self.names, is_known)?;
        Ok(BASE64_STANDARD.encode(proto.encode_to_vec()))
    }

    /// The file whose messages a path counts. A file with nothing but one public import stands for that import.
    fn effective(&self) -> &File {
        let mut file = &self.file;
        for (name, import) in self.imports.iter().rev() {
            if file.scope.messages.is_empty() && file.scope.enums.is_empty() && file.public_imports == [name.as_str()] {
                file = import;
            }
        }
        file
    }

    pub(crate) fn field_names(&self) -> Vec<&str> {
        let messages = self.file.scope.messages.iter();
        let fields =
            messages.flat_map(|one| one.fields.iter().chain(one.oneofs.iter().flat_map(|oneof| &oneof.fields)));
        fields.map(|field| field.name.as_str()).collect()
    }

    pub(crate) fn message_name(&self, path: impl Iterator<Item = usize>) -> Result<String> {
        let file = self.effective();
        let (mut scope, mut name) = (&file.scope, file.package().to_owned());
        for index in path {
            let message = scope.messages.get(index).ok_or_else(|| misfit!("the schema has no message {index}"))?;
            (scope, name) = (&message.scope, join(&name, &message.name));
        }
        Ok(name)
    }

    /// The path of a message, which is named with or without its package.
    pub(crate) fn path_of(&self, message: Option<&str>) -> Result<Vec<usize>> {
        let Some(message) = message else { return Ok(vec![0]) };
        let file = self.effective();
        let mut scope = &file.scope;
        let parts = message.strip_prefix(&join(file.package(), "")).unwrap_or(message).split('.');
        let indexes = parts.map(|part| {
            let (index, found) = scope.messages.iter().enumerate().find(|(_, one)| one.name == part)?;
            scope = &found.scope;
            Some(index)
        });
        indexes.collect::<Option<_>>().ok_or_else(|| misfit!("the schema has no message {message}"))
    }

    /// The name of a message here, also if it had another package.
    pub(crate) fn counterpart<'a>(&self, name: &'a str) -> Option<&'a str> {
        let mut ends = std::iter::successors(Some(name), |name| Some(name.split_once('.')?.1));
        ends.find(|end| self.path_of(Some(end)).is_ok())
    }

    /// The package, with its messages.
    pub(crate) fn message_names(&self) -> Nested {
        fn nested(name: &str, scope: &Scope) -> Nested {
            let inner = scope.messages.iter().map(|message| nested(&message.name, &message.scope));
            Nested { name: name.into(), inner: inner.collect() }
        }
        let file = self.effective();
        nested(file.package(), &file.scope)
    }

    fn pool(&self) -> &Result<DescriptorPool> {
        self.pool.get_or_init(|| {
            let mut pool = BUILT_IN.clone();
            for (path, file) in &self.imports {
                pool::add(&mut pool, path, file, &self.names)?;
            }
            pool::add(&mut pool, OWN_PATH, &self.file, &self.names).map(|()| pool)
        })
    }

    fn descriptor(&self, path: impl Iterator<Item = usize>) -> Result<MessageDescriptor> {
        let name = self.message_name(path)?;
        let found = self.pool().as_ref().map_err(Error::clone)?.get_message_by_name(&name);
        found.ok_or_else(|| misfit!("the schema has no message {name}"))
    }

    pub(crate) fn check(&self, (path, bytes): Payload<'_>, steps: &mut Steps) -> Result<()> {
        payload::check(&self.descriptor(path.indexes())?, bytes, self.width(), steps)
    }

    fn width(&self) -> usize {
        let messages = || self.pool().iter().flat_map(DescriptorPool::all_messages);
        *self.width.get_or_init(|| messages().map(|message| message.fields().len()).max().unwrap_or(0))
    }

    pub(crate) fn sample(&self, message: Option<&str>) -> Option<Json> {
        let descriptor = self.descriptor(self.path_of(message).ok()?.into_iter()).ok()?;
        sample::message(&descriptor, &mut Sampler::default())
    }

    /// Whether [`Self::encode`] gives `body` every time.
    pub(crate) fn always_encodes_as(&self, value: &Json, message: Option<&str>, body: &[u8]) -> bool {
        let Ok(path) = self.path_of(message) else { return false };
        let mut prefix = Vec::new();
        MessagePath::put(&path, &mut prefix);
        let Some(bytes) = body.strip_prefix(prefix.as_slice()) else { return false };
        self.descriptor(path.into_iter()).is_ok_and(|descriptor| payload::always_encodes_as(&descriptor, value, bytes))
    }

    pub(crate) fn decode(&self, (path, bytes): Payload<'_>, budget: DecodeBudget) -> Result<Json> {
        payload::decode(self.descriptor(path.indexes())?, bytes, budget)
    }

    pub(crate) fn decode_standard(&self, (path, bytes): Payload<'_>, budget: DecodeBudget) -> Result<Json> {
        payload::decode_standard(self.descriptor(path.indexes())?, bytes, budget)
    }

    fn layout(&self, path: MessagePath<'_>) -> Option<(&Layouts, &Layout)> {
        let pool = self.pool().as_ref().ok()?;
        let layouts = self.layouts.get_or_init(|| Layouts::of(pool));
        Some((layouts, layouts.named(&self.message_name(path.indexes()).ok()?)?))
    }

    pub(crate) fn decode_field(&self, (path, bytes): Payload<'_>, name: &str, budget: DecodeBudget) -> Option<Json> {
        parts::field(self.layout(path)?.1, bytes, name, budget)
    }

    pub(crate) fn each_word(
        &self,
        payload: Payload<'_>,
        budget: DecodeBudget,
        listener: &mut dyn FnMut(&str),
    ) -> Result<()> {
        let (path, bytes) = payload;
        let tell = |(layouts, layout)| parts::Teller { layouts, listener, budget }.message(layout, bytes, 0);
        if self.layout(path).and_then(tell).is_none() {
            self.decode(payload, budget)?.tell(listener);
        }
        Ok(())
    }

    pub(crate) fn encode(&self, value: &Json, message: Option<&str>, out: &mut Vec<u8>) -> Result<()> {
        let path = self.path_of(message)?;
        let descriptor = self.descriptor(path.iter().copied())?;
        let bytes = payload::encode(&descriptor, value)?;
        payload::check(&descriptor, &bytes, self.width(), &mut Steps::default())?;
        MessagePath::put(&path, out);
        out.extend(bytes);
        Ok(())
    }

    pub(crate) fn column(&self, message: Option<&str>, name: &str) -> Option<Column> {
        let descriptor = self.descriptor(self.path_of(message).ok()?.into_iter()).ok()?;
        let field = descriptor.get_field_by_name(name).or_else(|| descriptor.get_field_by_json_name(name))?;
        let takes_text = match field.kind() {
            Kind::String | Kind::Bytes => !field.is_list(),
            Kind::Message(inner) => inner.full_name() == "google.protobuf.StringValue" && !field.is_list(),
            _ => false,
        };
        Some(Column { takes_text, takes_null: field.supports_presence() })
    }
}
