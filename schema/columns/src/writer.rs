//! Takes rows apart into their columns, and writes those as Parquet.

use std::io::Write;
use std::ops::Range;
use std::sync::Arc;

use parquet::basic::{Compression, LogicalType, Repetition, ZstdLevel};
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::{Type, TypePtr};
use thalweg_schema::typed::{DataType, Member, Scalar, Value};

use crate::Result;
use crate::layout::{Column, Kind, Layout, members_of};
use crate::leaf::{self, Leaf, Levels};
use crate::row::Envelope;

/// The memory of a row group's values. It is written at the first row that reaches this.
const ROW_GROUP_BYTES: usize = 32 << 20;

pub struct Writer<W: Write + Send> {
    file: SerializedFileWriter<W>,
    layout: Layout,
    envelope: Path,
    buffer: Buffer,
}

/// The way of one type's values into a writer's columns.
pub struct Route {
    members: Members,
    /// Otherwise the value is the only member.
    is_struct: bool,
}

/// The way of one part of a value.
struct Path {
    /// The leaves of its column, which a null fills.
    leaves: Range<usize>,
    step: Step,
}

enum Step {
    Scalar,
    Struct(Members),
    /// `depth` counts the lists and maps down to this one.
    List {
        element: Box<Path>,
        depth: i16,
    },
    Map {
        key_leaf: usize,
        value: Box<Path>,
        depth: i16,
    },
}

struct Members {
    /// In the order of the type's members.
    paths: Vec<Path>,
    /// The leaves of the columns that the type lacks.
    absent: Vec<Range<usize>>,
}

/// The row group that is being filled.
struct Buffer {
    leaves: Vec<Leaf>,
    size_bytes: usize,
}

impl<W: Write + Send> Writer<W> {
    pub fn new(out: W, layout: Layout) -> Result<Self> {
        let all = || layout.columns.iter().chain([&layout.envelope]);
        let fields = all().map(|column| parquet_type(column, Repetition::OPTIONAL)).collect::<Result<_>>()?;
        let schema = Type::group_type_builder("table").with_fields(fields).build()?;
        let file = SerializedFileWriter::new(out, schema.into(), properties())?;

        let leaves = all().flat_map(scalars_of).map(Leaf::new).collect();
        let envelope_start = layout.columns.iter().flat_map(scalars_of).count();
        let envelope = Path::to(&layout.envelope, &Envelope::data_type(), envelope_start, 0);
        Ok(Self { file, layout, envelope, buffer: Buffer { leaves, size_bytes: 0 } })
    }

    /// The layout must have adopted the type.
    pub fn route(&self, data_type: &DataType) -> Route {
        let members = Members::to(&self.layout.columns, &members_of(data_type), 0, 0);
        Route { members, is_struct: matches!(data_type, DataType::Struct(_)) }
    }

    /// Adds a row. A tombstone has no value.
    pub fn push(&mut self, envelope: &Envelope<'_>, value: Option<(&Route, &Value<'_>)>) -> Result<()> {
        let top = Levels::default();
        match value {
            Some((Route { members, is_struct: true }, Value::Struct(values))) => {
                self.buffer.members(members, values, top)
            }
            Some((Route { members, is_struct: false }, value)) => {
                self.buffer.members(members, std::slice::from_ref(value), top)
            }
            _ => self.buffer.nulls(0..self.envelope.leaves.start, top),
        }
        self.buffer.value(&self.envelope, &envelope.value(), top);

        if self.buffer.size_bytes >= ROW_GROUP_BYTES { self.write_row_group() } else { Ok(()) }
    }

    /// Writes the last rows and the footer.
    pub fn finish(mut self) -> Result<W> {
        if self.buffer.size_bytes > 0 {
            self.write_row_group()?;
        }
        Ok(self.file.into_inner()?)
    }

    fn write_row_group(&mut self) -> Result<()> {
        let mut group = self.file.next_row_group()?;
        for leaf in &mut self.buffer.leaves {
            let mut column = group.next_column()?.expect("the file has a column for each leaf");
            leaf.write(&mut column)?;
            column.close()?;
        }
        group.close()?;
        self.buffer.size_bytes = 0;
        Ok(())
    }
}

/// A file has no index of its pages, so a merge can copy its row groups as they are.
pub(crate) fn properties() -> Arc<WriterProperties> {
    let builder = WriterProperties::builder().set_compression(Compression::ZSTD(ZstdLevel::default()));
    builder.set_statistics_enabled(EnabledStatistics::Chunk).set_offset_index_disabled(true).build().into()
}

/// The types of a column's leaves, in the order of the file.
fn scalars_of(column: &Column) -> Vec<Scalar> {
    match &column.kind {
        Kind::Scalar(scalar) => vec![*scalar],
        Kind::Struct(columns) => columns.iter().flat_map(scalars_of).collect(),
        Kind::List(element) => scalars_of(element),
        Kind::Map { key, value } => [scalars_of(key), scalars_of(value)].concat(),
    }
}

/// Lists and maps have the three levels of Parquet's specification.
fn parquet_type(column: &Column, repetition: Repetition) -> Result<TypePtr> {
    let optional = |column| parquet_type(column, Repetition::OPTIONAL);
    let repeated = |name: &str, fields: Vec<TypePtr>| {
        let group = Type::group_type_builder(name).with_repetition(Repetition::REPEATED).with_fields(fields);
        group.build().map(|group| vec![Arc::new(group)])
    };
    let (logical, fields) = match &column.kind {
        Kind::Scalar(scalar) => return leaf::parquet_type(column, *scalar, repetition).map(Arc::new),
        Kind::Struct(columns) => (None, columns.iter().map(optional).collect::<Result<_>>()?),
        Kind::List(element) => (Some(LogicalType::List), repeated("list", vec![optional(element)?])?),
        Kind::Map { key, value } => {
            let entry = vec![parquet_type(key, Repetition::REQUIRED)?, optional(value)?];
            (Some(LogicalType::Map), repeated("key_value", entry)?)
        }
    };
    let group = Type::group_type_builder(&column.name).with_id(Some(column.id.0)).with_repetition(repetition);
    Ok(Arc::new(group.with_logical_type(logical).with_fields(fields).build()?))
}

impl Path {
    /// The column's leaves begin at `start`, and so many lists and maps enclose it.
    fn to(column: &Column, data_type: &DataType, start: usize, depth: i16) -> Self {
        let step = match (&column.kind, data_type) {
            (Kind::Scalar(_), DataType::Scalar(_)) => Step::Scalar,
            (Kind::Struct(columns), DataType::Struct(members)) => {
                Step::Struct(Members::to(columns, members, start, depth))
            }
            (Kind::List(element), DataType::List(inner)) => {
                Step::List { element: Self::to(element, inner, start, depth + 1).into(), depth: depth + 1 }
            }
            (Kind::Map { value, .. }, DataType::Map(_, inner)) => Step::Map {
                key_leaf: start,
                value: Self::to(value, inner, start + 1, depth + 1).into(),
                depth: depth + 1,
            },
            _ => unreachable!("the column takes the type"),
        };
        Self { leaves: start..start + scalars_of(column).len(), step }
    }
}

impl Members {
    fn to(columns: &[Column], members: &[Member], mut start: usize, depth: i16) -> Self {
        let mut paths: Vec<Option<Path>> = members.iter().map(|_| None).collect();
        let mut absent = Vec::new();
        for column in columns {
            let end = start + scalars_of(column).len();
            match members.iter().zip(&mut paths).find(|(member, _)| column.takes(member)) {
                Some((member, path)) => *path = Some(Path::to(column, &member.data_type, start, depth)),
                None => absent.push(start..end),
            }
            start = end;
        }
        Self { paths: paths.into_iter().map(|path| path.expect("the layout has adopted the type")).collect(), absent }
    }
}

impl Buffer {
    /// `levels` are those of the part that encloses the value.
    fn value(&mut self, path: &Path, value: &Value<'_>, levels: Levels) {
        let present = Levels { definition: levels.definition + 1, ..levels };
        // The first element continues the enclosing repetition, and each further one repeats at its own depth.
        let of_element = |index: usize, depth: i16| Levels {
            definition: present.definition + 1,
            repetition: if index == 0 { levels.repetition } else { depth },
        };
        match (&path.step, value) {
            (_, Value::Null) => self.nulls(path.leaves.clone(), levels),
            (Step::Scalar, value) => self.scalar(path.leaves.start, value, present),
            (Step::Struct(members), Value::Struct(values)) => self.members(members, values, present),
            (Step::List { .. }, Value::List(items)) if items.is_empty() => self.nulls(path.leaves.clone(), present),
            (Step::Map { .. }, Value::Map(entries)) if entries.is_empty() => self.nulls(path.leaves.clone(), present),
            (Step::List { element, depth }, Value::List(items)) => {
                for (index, item) in items.iter().enumerate() {
                    self.value(element, item, of_element(index, *depth));
                }
            }
            (Step::Map { key_leaf, value: path, depth }, Value::Map(entries)) => {
                for (index, (key, value)) in entries.iter().enumerate() {
                    self.scalar(*key_leaf, key, of_element(index, *depth));
                    self.value(path, value, of_element(index, *depth));
                }
            }
            _ => unreachable!("a value has the type of its route"),
        }
    }

    fn members(&mut self, members: &Members, values: &[Value<'_>], levels: Levels) {
        assert_eq!(members.paths.len(), values.len(), "a value has the type of its route");
        for (path, value) in members.paths.iter().zip(values) {
            self.value(path, value, levels);
        }
        for leaves in &members.absent {
            self.nulls(leaves.clone(), levels);
        }
    }

    fn scalar(&mut self, leaf: usize, value: &Value<'_>, levels: Levels) {
        let leaf = self.leaves.get_mut(leaf).expect("a route belongs to its writer");
        self.size_bytes += size_of::<Levels>() + leaf.push(value, levels);
    }

    fn nulls(&mut self, leaves: Range<usize>, levels: Levels) {
        self.size_bytes += size_of::<Levels>() * leaves.len();
        let leaves = self.leaves.get_mut(leaves).expect("a route belongs to its writer");
        leaves.iter_mut().for_each(|leaf| leaf.push_null(levels));
    }
}
