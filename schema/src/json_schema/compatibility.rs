//! Confluent's rules for JSON Schema, keyword by keyword. containers.rs has those for arrays and objects.

use std::collections::{HashMap, HashSet, VecDeque};
use std::fmt::Display;
use std::mem::discriminant;

use super::{Bounds, Criterion, JsonSchema, Kind, NodeId, Numeric, Text};
use crate::json::Json;
use crate::limits::Walk;
use crate::reason::{Reasons, Verdict};
use crate::{Policy, Result};

pub(crate) fn compare(reader: &JsonSchema, writer: &JsonSchema, policy: Policy, reasons: &mut Reasons) -> Result<()> {
    let (verdicts, swapped_verdicts, walk) = (HashMap::new(), HashMap::new(), Walk::of_schema());
    let is_lenient = policy == Policy::Lenient;
    Comparison { reader, writer, is_lenient, reasons, verdicts, swapped_verdicts, walk }.nodes(reader.root, writer.root)
}

pub(super) struct Comparison<'a> {
    pub(super) reader: &'a JsonSchema,
    pub(super) writer: &'a JsonSchema,
    pub(super) is_lenient: bool,
    pub(super) reasons: &'a mut Reasons,
    /// For pairs that a `$ref` leads to.
    verdicts: HashMap<(NodeId, NodeId), Verdict>,
    swapped_verdicts: HashMap<(NodeId, NodeId), Verdict>,
    pub(super) walk: Walk,
}

/// The keywords of a minimum and a maximum, and the reasons for each: added, then tightened.
pub(super) struct Limits(pub(super) [(&'static str, &'static str, &'static str); 2]);

macro_rules! limits {
    ($min:literal $min_kind:literal, $max:literal $max_kind:literal) => {
        Limits([
            ($min, concat!($min_kind, "_ADDED"), concat!($min_kind, "_INCREASED")),
            ($max, concat!($max_kind, "_ADDED"), concat!($max_kind, "_DECREASED")),
        ])
    };
}
pub(super) use limits;

impl Comparison<'_> {
    pub(super) fn below(&mut self, step: impl Display, reader: NodeId, writer: NodeId) -> Result<()> {
        self.reasons.descend(step);
        self.nodes(reader, writer)?;
        self.reasons.ascend();
        Ok(())
    }

    pub(super) fn fits(&mut self, reader: NodeId, writer: NodeId) -> Result<bool> {
        let mark = self.reasons.mute();
        self.nodes(reader, writer)?;
        Ok(self.reasons.unmute(mark))
    }

    pub(super) fn nodes(&mut self, reader: NodeId, writer: NodeId) -> Result<()> {
        self.walk.enter()?;
        let pair = (self.reader.resolved(reader), self.writer.resolved(writer));
        if pair == (reader, writer) {
            self.resolved(reader, writer)?;
        } else if !self.verdicts.get(&pair).is_some_and(|verdict| verdict.settles(self.reasons)) {
            let mark = self.reasons.count();
            self.verdicts.insert(pair, Verdict::Fits);
            self.resolved(pair.0, pair.1)?;
            self.verdicts.insert(pair, Verdict::since(mark, self.reasons));
        }
        self.walk.leave();
        Ok(())
    }

    fn resolved(&mut self, reader_id: NodeId, writer_id: NodeId) -> Result<()> {
        let (reader, writer) = (&self.reader[reader_id], &self.writer[writer_id]);
        match (&reader.kind, &writer.kind) {
            (Kind::Combined(read, readers), Kind::Combined(written, writers)) => {
                return self.combined((*read, readers), (*written, writers));
            }
            (Kind::Combined(criterion, readers), _) if *criterion != Criterion::All || readers.len() == 1 => {
                for &part in readers {
                    if self.fits(part, writer_id)? {
                        return Ok(());
                    }
                }
            }
            (_, Kind::Combined(criterion, writers)) if *criterion == Criterion::All || writers.len() == 1 => {
                for &part in writers {
                    if self.fits(reader_id, part)? {
                        return Ok(());
                    }
                }
            }
            (Kind::Array(read), Kind::Array(written)) => return self.arrays(read, written),
            (Kind::Object(read), Kind::Object(written)) => return self.objects(read, written),
            (Kind::Not(read), Kind::Not(written)) => return self.exclusions(*read, *written),
            (Kind::String(read), Kind::String(written)) => self.strings(read, written),
            (Kind::Number(read), Kind::Number(written)) => self.numbers(read, written),
            (Kind::Enum(read), Kind::Enum(written)) => self.enums(read, written)?,
            (Kind::Const(read), Kind::Const(written)) if read != written => {
                self.reasons.add_at("const", "ENUM_ARRAY_CHANGED", "has another constant than");
            }
            _ => {}
        }
        let is_alike = discriminant(&reader.kind) == discriminant(&writer.kind) || (reader.is_bytes && writer.is_bytes);
        if !is_alike && !matches!(reader.kind, Kind::Anything) && !matches!(writer.kind, Kind::Nothing) {
            self.reasons.add("TYPE_CHANGED", "has another type than");
        }
        Ok(())
    }

    /// Under `not`, reader and writer change places.
    fn exclusions(&mut self, reader: NodeId, writer: NodeId) -> Result<()> {
        self.swap();
        let fits = self.fits(writer, reader)?;
        self.swap();
        if !fits {
            self.reasons.add_at("not", "NOT_TYPE_EXTENDED", "excludes more than");
        }
        Ok(())
    }

    const fn swap(&mut self) {
        std::mem::swap(&mut self.reader, &mut self.writer);
        std::mem::swap(&mut self.verdicts, &mut self.swapped_verdicts);
    }

    fn combined(
        &mut self,
        (read, readers): (Criterion, &[NodeId]),
        (written, writers): (Criterion, &[NodeId]),
    ) -> Result<()> {
        let is_widened = read == Criterion::Any
            || (writers.len() == 1 && (readers.len() == 1 || read == Criterion::One))
            || (readers.len() == 1 && written == Criterion::All);
        if read != written && !is_widened {
            let problem = format_args!("has {} where there is {} in", read.keyword(), written.keyword());
            self.reasons.add("COMBINED_TYPE_CHANGED", problem);
            return Ok(());
        }
        if readers.len() > writers.len() && read == Criterion::All {
            self.reasons.add("PRODUCT_TYPE_EXTENDED", "has more conditions than");
        } else if readers.len() < writers.len() && written != Criterion::All {
            self.reasons.add("SUM_TYPE_NARROWED", "has fewer alternatives than");
        }
        if self.matching(readers, writers)? < readers.len().min(writers.len()) {
            let problem = format!("has subschemas in {} that do not read those of", read.keyword());
            self.reasons.add("COMBINED_TYPE_SUBSCHEMAS_CHANGED", problem);
        }
        Ok(())
    }

    /// The greatest number of writers that each have a reader of their own: a bipartite matching, by augmenting paths.
    fn matching(&mut self, readers: &[NodeId], writers: &[NodeId]) -> Result<usize> {
        let mut writer_of = HashMap::<usize, usize>::new();
        let mut reader_of = HashMap::<usize, usize>::new();
        // A pair is compared once, or nested alternatives would take exponential time.
        let mut edges = HashMap::<(usize, usize), bool>::new();
        for start in 0..writers.len() {
            let (mut reached_from, mut queue) = (HashMap::new(), VecDeque::from([start]));
            let mut free = None;
            while let Some(writer) = queue.pop_front().filter(|_| free.is_none()) {
                // The reader at the same place is the likeliest.
                for reader in (0..readers.len()).map(|offset| (writer + offset) % readers.len()) {
                    self.walk.spend(1)?;
                    let fits = match (edges.get(&(reader, writer)), readers.get(reader).zip(writers.get(writer))) {
                        (None, Some((&read, &written))) => self.fits(read, written)?,
                        (known, _) => known == Some(&true),
                    };
                    if readers.len() * writers.len() <= 1 << 16 {
                        edges.insert((reader, writer), fits);
                    }
                    if fits && !reached_from.contains_key(&reader) {
                        reached_from.insert(reader, writer);
                        let Some(&holder) = writer_of.get(&reader) else {
                            free = Some(reader);
                            break;
                        };
                        queue.push_back(holder);
                    }
                }
            }
            while let Some((reader, &writer)) = free.and_then(|reader| Some((reader, reached_from.get(&reader)?))) {
                writer_of.insert(reader, writer);
                free = reader_of.insert(writer, reader);
            }
        }
        Ok(writer_of.len())
    }

    pub(super) fn bounds(&mut self, Limits([min, max]): Limits, reader: &Bounds, writer: &Bounds) {
        let sides = [(min, &reader.min, &writer.min, 1), (max, &reader.max, &writer.max, -1)];
        for ((keyword, added, tightened), read, written, tighter) in sides {
            match (read, written) {
                (Some(_), None) => self.reasons.add_at(keyword, added, "has a limit that is missing in"),
                (Some(read), Some(written)) if read.compare(written) as i8 == tighter => {
                    let problem =
                        format_args!("has {}, which allows less than the {} of", read.as_str(), written.as_str());
                    self.reasons.add_at(keyword, tightened, problem);
                }
                _ => {}
            }
        }
    }

    fn strings(&mut self, reader: &Text, writer: &Text) {
        self.bounds(limits!("minLength" "MIN_LENGTH", "maxLength" "MAX_LENGTH"), &reader.length, &writer.length);
        match (&reader.pattern, &writer.pattern) {
            (Some(_), None) => self.reasons.add_at("pattern", "PATTERN_ADDED", "has a pattern that is missing in"),
            (Some(read), Some(written)) if read.source != written.source => {
                self.reasons.add_at("pattern", "PATTERN_CHANGED", "has another pattern than");
            }
            _ => {}
        }
    }

    fn numbers(&mut self, reader: &Numeric, writer: &Numeric) {
        self.bounds(limits!("minimum" "MINIMUM", "maximum" "MAXIMUM"), &reader.inclusive, &writer.inclusive);
        let exclusive = limits!("exclusiveMinimum" "EXCLUSIVE_MINIMUM", "exclusiveMaximum" "EXCLUSIVE_MAXIMUM");
        self.bounds(exclusive, &reader.exclusive, &writer.exclusive);
        let kind = match (&reader.multiple_of, &writer.multiple_of) {
            (None, _) => None,
            (Some(_), None) => Some("MULTIPLE_OF_ADDED"),
            (Some(read), Some(written)) if read == written || written.is_multiple_of(read) => None,
            (Some(read), Some(written)) if read.is_multiple_of(written) => Some("MULTIPLE_OF_EXPANDED"),
            _ => Some("MULTIPLE_OF_CHANGED"),
        };
        if let Some(kind) = kind {
            self.reasons.add_at("multipleOf", kind, "has a divisor that does not divide all numbers of");
        }
        if reader.is_integer && !writer.is_integer {
            self.reasons.add("TYPE_NARROWED", "takes only integers, unlike");
        }
    }

    fn enums(&mut self, reader: &[Json], writer: &[Json]) -> Result<()> {
        self.walk.spend(reader.len() + writer.len())?;
        let (read, written): (HashSet<_>, HashSet<_>) =
            (reader.iter().map(Json::identity).collect(), writer.iter().map(Json::identity).collect());
        if let Some(lost) = writer.iter().find(|value| !read.contains(&value.identity())) {
            let kind = if read.is_subset(&written) { "ENUM_ARRAY_NARROWED" } else { "ENUM_ARRAY_CHANGED" };
            self.reasons.add_at("enum", kind, format_args!("lacks the value {} of", lost.brief()));
        }
        Ok(())
    }
}
