//! The option `--parquet`.
//!
//! A file has one set of columns, and any record can bring a further schema. So the records wait until the last one.

mod output;
mod spool;

use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use serde::Serialize;
use serde_bytes::Bytes;
use thalweg_columns::{Envelope, Layout, Route, error_layout, error_type, error_value};
use thalweg_protocol::records::Record;
use thalweg_schema::Schema;
use thalweg_schema::limits::DecodeBudget;
use thalweg_schema::typed::{Reader, Scalar, Value};
use thalweg_schema::wire::{Framed, SchemaKey, VALUE_HEADER};

use self::output::{Output, dir_of};
use self::spool::{Form, Spool, Spooled};
use super::decode::Decoder;
use crate::failure::Failure;
use crate::global::Global;
use crate::output::count;

/// The memory of one decoded value.
const VALUE_BUDGET: DecodeBudget = DecodeBudget(1 << 30);
/// Binary values can look like any number of ids and paths. Each costs a request to the registry.
const FORMS_MAX: usize = 10_000;

pub(super) struct Export {
    path: PathBuf,
    /// `None` with `--no-registry`.
    decoder: Option<Decoder>,
    spool: Spool,
    layout: Layout,
    schemas: HashMap<SchemaKey, Known>,
    readers: Vec<(Rc<Schema>, Reader)>,
    /// Some value names no schema.
    has_bytes: bool,
}

struct Known {
    /// Or the reason why there is none.
    schema: Result<Rc<Schema>, String>,
    /// By the key of each reader: its position, or the reason why there is none.
    readers: Vec<(Vec<u8>, Result<usize, String>)>,
}

#[derive(Serialize)]
struct Written<'a> {
    file: &'a Path,
    rows: u64,
    undecoded: u64,
}

impl Export {
    pub(super) fn open(path: &Path, decoder: Option<Decoder>) -> Result<Self, Failure> {
        if let Some(existing) = [path, &errors_beside(path)].into_iter().find(|path| path.symlink_metadata().is_ok()) {
            return Err(Failure::new(format!("{} exists already", existing.display()))
                .hint("remove it, or choose another name"));
        }
        Ok(Self {
            path: path.to_owned(),
            decoder,
            spool: Spool::in_dir(dir_of(path)).map_err(|error| cannot_write(path, &error))?,
            layout: Layout::default(),
            schemas: HashMap::new(),
            readers: Vec::new(),
            has_bytes: false,
        })
    }

    pub(super) fn add(&mut self, topic: &str, partition: i32, record: &Record) -> Result<(), Failure> {
        let headers = record.headers.iter().map(|(name, value)| (Bytes::new(name), value.as_deref().map(Bytes::new)));
        let mut spooled = Spooled {
            partition,
            offset: record.offset.0,
            timestamp_ms: record.timestamp.0,
            key: record.key.as_deref().map(Bytes::new),
            value: record.value.as_deref().map(Bytes::new),
            headers: headers.collect(),
            form: Form::Plain,
        };

        let framed = framed_value(&spooled).filter(|_| self.decoder.is_some());
        let reader = framed.map(|framed| self.reader_for(topic, &framed)).transpose()?;
        match &reader {
            Some(Ok(position)) => spooled.form = Form::Typed(*position),
            Some(Err(reason)) => spooled.form = Form::Undecodable(reason),
            None => self.has_bytes |= spooled.value.is_some(),
        }
        self.spool.push(&spooled).map_err(|error| cannot_write(&self.path, &error))
    }

    /// Fails if the registry does. The inner error concerns only this record.
    fn reader_for(&mut self, topic: &str, framed: &Framed<'_>) -> Result<Result<usize, String>, Failure> {
        if self.schemas.len() >= FORMS_MAX {
            return Err(Failure::new(format!("the values begin like {FORMS_MAX} different ids of schemas"))
                .hint("--no-registry writes them as bytes"));
        }
        if let Some(decoder) = self.decoder.as_mut().filter(|_| !self.schemas.contains_key(&framed.key)) {
            let schema = decoder.value_schema(topic, framed.key)?;
            self.schemas.insert(framed.key, Known { schema, readers: Vec::new() });
        }

        let known = self.schemas.get_mut(&framed.key).expect("the schema was looked up");
        Ok(known.reader_for(framed, &mut self.layout, &mut self.readers))
    }

    pub(super) fn finish(self, global: &Global) -> Result<(), Failure> {
        let path = self.path.clone();
        let (rows, undecoded) = self.write().map_err(|error| cannot_write(&path, &error))?;
        let written = Written { file: &path, rows, undecoded };
        global.output().emit(&written, |_| format!("wrote {} to {}", count(rows, "row"), path.display()))?;
        if undecoded == 0 {
            return Ok(());
        }
        Err(Failure::new(format!("{} did not decode", count(undecoded, "record")))
            .also(format_args!("{} has their bytes and the reasons", errors_beside(&path).display()))
            .hint("--no-registry writes all values as bytes"))
    }

    /// Returns the numbers of rows and of errors.
    fn write(self) -> io::Result<(u64, u64)> {
        let Self { path, spool, mut layout, readers, has_bytes, .. } = self;
        let bytes_type = Scalar::Binary.into();
        if has_bytes {
            layout.adopt(&bytes_type).map_err(io::Error::other)?;
        }
        let mut rows = Output::create(&path, layout)?;
        let bytes_route = has_bytes.then(|| rows.writer.route(&bytes_type));
        let routes: Vec<Route> = readers.iter().map(|(_, reader)| rows.writer.route(reader.data_type())).collect();

        let mut errors = Output::create(&errors_beside(&path), error_layout())?;
        let error_route = errors.writer.route(&error_type());

        spool.replay(|record| {
            let decoded = match (&record.form, record.value) {
                (_, None) => Ok(None),
                (Form::Plain, Some(bytes)) => {
                    Ok(bytes_route.as_ref().map(|route| (route, Value::Bytes((**bytes).into()))))
                }
                (Form::Undecodable(reason), _) => Err((*reason).to_owned()),
                (Form::Typed(position), _) => {
                    let ((schema, reader), route) =
                        readers.get(*position).zip(routes.get(*position)).expect("it has a reader");
                    let framed = framed_value(&record).expect("it has a schema");
                    let value = schema.decode_typed(reader, &framed, VALUE_BUDGET);
                    value.map(|value| Some((route, value))).map_err(|error| misfit(framed.key, &error))
                }
            };
            match &decoded {
                Ok(value) => push(&mut rows, &record, value.as_ref().map(|(route, value)| (*route, value))),
                Err(reason) => {
                    let value = error_value(record.value.map_or(&[], |bytes| bytes), reason);
                    push(&mut errors, &record, Some((&error_route, &value)))
                }
            }
        })?;

        // The errors come first, so that the rows never seem to be all records.
        let counts = (rows.rows, errors.rows);
        if errors.rows > 0 {
            errors.finish()?;
        }
        rows.finish().map(|()| counts)
    }
}

impl Known {
    fn reader_for(
        &mut self,
        framed: &Framed<'_>,
        layout: &mut Layout,
        readers: &mut Vec<(Rc<Schema>, Reader)>,
    ) -> Result<usize, String> {
        let schema = self.schema.as_ref().map_err(String::clone)?;
        let key = schema.reader_key(framed).map_err(|error| misfit(framed.key, &error))?;
        if let Some((_, position)) = self.readers.iter().find(|(known, _)| known == key) {
            return position.clone();
        }

        let reader = schema.reader(framed).map_err(|error| misfit(framed.key, &error))?;
        let position = layout.adopt(reader.data_type()).map(|()| readers.len()).map_err(|error| error.to_string());
        if position.is_ok() {
            readers.push((Rc::clone(schema), reader));
        }
        self.readers.push((key.to_vec(), position.clone()));
        position
    }
}

fn push(output: &mut Output, record: &Spooled<'_>, value: Option<(&Route, &Value<'_>)>) -> io::Result<()> {
    let headers: Vec<_> = record.headers.iter().map(|(name, value)| (&***name, value.map(|bytes| &**bytes))).collect();
    let envelope = Envelope {
        partition: record.partition,
        offset: record.offset,
        timestamp_ms: record.timestamp_ms,
        key: record.key.map(|bytes| &**bytes),
        headers: &headers,
        is_tombstone: record.value.is_none(),
    };
    output.rows += 1;
    output.writer.push(&envelope, value).map_err(io::Error::other)
}

fn framed_value<'a>(record: &Spooled<'a>) -> Option<Framed<'a>> {
    let header = record.headers.iter().rfind(|(name, _)| ***name == *VALUE_HEADER.as_bytes());
    Framed::of(record.value?, header.and_then(|(_, value)| *value).map(|bytes| &**bytes))
}

fn misfit(key: SchemaKey, error: &thalweg_schema::Error) -> String {
    format!("it does not fit the schema with {key}: {error}")
}

fn errors_beside(path: &Path) -> PathBuf {
    path.with_extension("errors.parquet")
}

fn cannot_write(path: &Path, error: &io::Error) -> Failure {
    Failure::new(format!("cannot write {}: {error}", path.display()))
        .hint("its folder needs room for the file, and meanwhile for the uncompressed records")
}
