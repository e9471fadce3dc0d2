//! Writing stored records once more, byte for byte: a range of them, or one.

use std::ops::Range;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use thalweg_model::security::acl::Operation;
use thalweg_text::files::Record;
use thalweg_text::time::format_ms;

use super::lens::{Fate, Seen};
use super::query::Query;
use super::record;
use super::sift::View;
use super::source::Source;
use super::sweep::Sweep;
use super::write::{Writer, back, take_transfer, write_one};
use crate::http::Reply;
use crate::limits::COPIED_BYTES_MAX;
use crate::pages::topics;
use crate::problem::{Problem, Result};
use crate::ui::format::count;
use crate::ui::{Command, Done, Field, Form, Plan};
use crate::visit::{On, Visit};

/// For counting the records of a copy.
const COUNT_TIME_MAX: Duration = Duration::from_secs(20);
const MASKED: &str = "Some fields of this topic are masked, and a copy would show them.";

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Stored {
    Whole,
    OnlyFate,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Copied {
    fate: Fate,
    /// `None` also if the topic has masks.
    pub(super) record: Option<Record>,
}

impl View for Stored {
    const NAME: &'static str = "stored records";
    type Item = Copied;

    fn make(&self, seen: &Seen<'_>) -> Copied {
        let owned = |bytes: Option<&[u8]>| bytes.map(<[u8]>::to_vec);
        let stored = if *self == Self::Whole { seen.stored() } else { None };
        let record = stored.map(|stored| Record {
            key: owned(stored.key),
            value: owned(stored.value),
            headers: stored.headers().map(|(name, value)| (name.to_vec(), owned(value))).collect(),
            partition: Some(seen.partition),
            timestamp: Some(seen.timestamp_ms),
            ..Record::default()
        });
        Copied { fate: seen.fate, record }
    }
}

/// The query selects the records, as in the list.
pub(crate) async fn copy(visit: &Visit) -> Result<Reply> {
    let topic = visit.topic(visit.name())?;
    let name = &*topic.name;
    let plan = async {
        let (target_name, place) = (visit.form.required("to")?, take_transfer(visit)?);
        let keeps_partitions = visit.topic(target_name)?.partitions.len() >= topic.partitions.len();
        visit.require(Operation::Write, On::Topic(target_name))?;
        let query = Query::parse(&visit.query, visit.review.now_ms())?;
        let (records, ranges) = count_copied(visit, name, &query).await?;
        let command = query.command(name).pipe(Command::new("produce").operand(target_name).flag("--json-lines", true));
        let apply = async move {
            let _place = place;
            let mut sweep = Sweep::within(Source::open(visit, name, &query).await?, ranges, Stored::Whole)?;
            let mut writer = Writer::new(visit, target_name);
            while let Some(records) = sweep.next().await.map_err(|problem| writer.interrupted(problem))? {
                let committed = records
                    .into_iter()
                    .filter(|copied| copied.fate == Fate::Committed)
                    .filter_map(|copied| copied.record);
                let placed = committed
                    .map(|record| if keeps_partitions { record } else { Record { partition: None, ..record } });
                writer.write(&placed.collect::<Vec<_>>()).await?;
            }
            Ok(Done::new(format!("Copied {} to `{target_name}`.", count(writer.written, "record")))
                .then(topics::landing(visit, target_name)))
        };
        Ok(Plan::new(command, apply)
            .effect(format!(
                "This writes {} of `{name}` to `{target_name}`, with their keys, headers and timestamps.",
                count(records, "record")
            ))
            .effect(if keeps_partitions {
                "Each keeps its partition."
            } else {
                "That topic has fewer partitions, so the keys choose them. The command would refuse."
            })
            .effects(
                visit
                    .query
                    .get("q")
                    .map(|text| format!("Only those that match `{text}` are copied. The command has no filter.")),
            )
            .effect("Records of aborted transactions are left out."))
    };
    Form::new("Copy records", "Copy", back(name))
        .field(Field::text("to", "To the topic").required())
        .run(visit, plan)
        .await
}

/// Reads the range once, so that a copy that is too large fails before it writes. Returns the count and the range.
async fn count_copied(visit: &Visit, topic: &str, query: &Query) -> Result<(usize, Vec<Range<i64>>)> {
    let began = Instant::now();
    let source = Source::open(visit, topic, query).await?;
    if source.has_masks() {
        return Err(Problem::forbidden(MASKED));
    }
    let mut sweep = Sweep::new(source, query.start, Stored::OnlyFate).await?;
    visit.review.hold(sweep.unread.iter_mut().map(|range| &mut range.end).collect());

    let (ranges, mut records) = (sweep.unread.clone(), 0);
    while let Some(found) = sweep.next().await? {
        records += found.into_iter().filter(|copied| copied.fate == Fate::Committed).count();
        if sweep.bytes > COPIED_BYTES_MAX || began.elapsed() > COUNT_TIME_MAX {
            return Err(Problem::invalid("The range is too large for the console: it copies from at most 1 GiB, read within 20 seconds.")
                .hint("Choose a later start or fewer partitions, or pipe `thalweg consume --json` into `thalweg produce --json-lines`."));
        }
    }
    Ok((records, ranges))
}

/// The record that the path names, as a new one: from a dead-letter topic, for example.
pub(crate) async fn send_again(visit: &Visit) -> Result<Reply> {
    let name = visit.name();
    visit.topic(name)?;
    let plan = async {
        let target = visit.form.required("to")?;
        visit.topic(target)?;
        visit.require(Operation::Write, On::Topic(target))?;
        let (partition, offset, Copied { fate, record }) = record::read(visit, Stored::Whole).await?;
        let stored = record.ok_or_else(|| Problem::forbidden(MASKED))?;
        // After a recovery, the offset can have another record.
        visit.review.depends_on(&stored);

        let record = Record { timestamp: None, partition: (target == name).then_some(partition), ..stored };
        let place = if target == name {
            "It keeps its partition."
        } else {
            "Its key chooses the partition. The command would keep it."
        };
        let is_tombstone = record.value.is_none();
        let command = Command::new("consume")
            .operand(name)
            .option("-p", [partition])
            .option("--from", [offset])
            .option("-n", [1])
            .flag("--json", true)
            .pipe(
                Command::new("produce")
                    .operand(target)
                    .flag("--json-lines", true)
                    .option("--timestamp", [format_ms(visit.review.now_ms())]),
            );
        Ok(Plan::new(command, write_one(visit, target, record))
            .effect(format!("The record at offset {offset} of `{name}-{partition}` is written to `{target}`, with the present time. It cannot be taken back."))
            .effect(place)
            .effects(is_tombstone.then_some("Its value is null, so compaction deletes its key."))
            .effects((fate != Fate::Committed).then_some("Its transaction is aborted or open, but the copy counts at once.")))
    };
    Form::new("Send the record again", "Send", back(name))
        .field(Field::text("to", "To the topic").required().value(name))
        .run(visit, plan)
        .await
}
