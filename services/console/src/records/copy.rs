//! Writing stored records once more, byte for byte: a range of them, or one.

use std::ops::Range;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use thalweg_text::files::intake::{Admitted, Intake, Placement, Timestamps};
use thalweg_text::files::key_order::{Arrival, KeyOrder};
use thalweg_text::files::{Flaw, Record};

use super::lens::{Fate, Seen};
use super::query::Query;
use super::record;
use super::sift::View;
use super::sweep::Sweep;
use super::target::Target;
use super::topic_reader::TopicReader;
use super::write::{Writer, back, take_transfer, write_one};
use crate::http::Reply;
use crate::limits::COPIED_BYTES_MAX;
use crate::pages::topics;
use crate::problem::{Problem, Result};
use crate::ui::format::count;
use crate::ui::{Command, Done, Field, Form, Plan};
use crate::visit::Visit;

/// For counting the records of a copy.
const COUNT_TIME_MAX: Duration = Duration::from_secs(20);
const MASKED: &str = "Some fields of this topic are masked, and a copy would show them.";

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Stored;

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
        let record = seen.stored().map(|stored| Record {
            key: owned(stored.key),
            value: owned(stored.value),
            headers: stored.headers().map(|(name, value)| (name.to_vec(), owned(value))).collect(),
            partition: Some(seen.partition),
            topic_partitions: Some(seen.rules().partitions),
            timestamp: Some(seen.timestamp_ms),
            ..Record::default()
        });
        Copied { fate: seen.fate, record }
    }
}

/// The target's verdict on each record.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Trial {
    intake: Intake,
    now_ms: i64,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Verdict {
    partition: i32,
    offset: i64,
    arrival: Option<Arrival>,
    admitted: Result<Admitted, Flaw>,
}

impl View for Trial {
    const NAME: &'static str = "trial of a copy";
    /// `None` for a record that is not copied.
    type Item = Option<Verdict>;

    fn make(&self, seen: &Seen<'_>) -> Self::Item {
        let mut record = Stored.make(seen).committed()?;
        let arrival = Arrival::of(&record, &self.intake);
        let admitted = self.intake.admit(&mut record, self.now_ms);
        Some(Verdict { partition: seen.partition, offset: seen.offset(), arrival, admitted })
    }
}

impl Copied {
    fn committed(self) -> Option<Record> {
        if self.fate == Fate::Committed { self.record } else { None }
    }
}

/// The records that a copy will write.
#[derive(Default)]
struct Counted {
    ranges: Vec<Range<i64>>,
    records: u64,
    expired: u64,
}

/// The query selects the records, as in the list.
pub(crate) async fn copy(visit: &Visit) -> Result<Reply> {
    let topic = visit.topic(visit.name())?;
    let name = &*topic.name;
    let plan = async {
        let (target_name, place) = (visit.form.required("to")?, take_transfer(visit)?);
        let target = Target::look_up(visit, target_name).await?;
        let query = Query::parse(&visit.query, visit.review.now_ms())?;
        let trial = Trial { intake: target.intake.clone(), now_ms: crate::now_ms() };
        let Counted { ranges, records, expired } = try_copy(visit, name, &query, trial.clone()).await?;

        let produce = Command::new("produce").operand(target_name).flag("--json-lines", true);
        let command = query.command(name).pipe(target.command(produce, expired));
        let apply = async move {
            let _place = place;
            let sweep = Sweep::within(TopicReader::open(visit, name, &query).await?, ranges, Stored)?;
            let mut writer = Writer::new(visit, target_name);
            write_all(sweep, &trial, &mut writer).await.map_err(|problem| writer.interrupted(problem))?;
            let rest = if writer.written < records { " The others were deleted meanwhile." } else { "" };
            let done = Done::new(format!("Copied {} to `{target_name}`.{rest}", count(writer.written, "record")));
            Ok(done.then(topics::landing(visit, target_name)))
        };

        let records = count(records, "record");
        let filter = visit.query.get("q");
        let plan = Plan::new(command, apply)
            .effect(format!("This writes {records} of `{name}` to `{target_name}`, with their keys and headers."));
        Ok(target
            .describe(plan, Some(topic.partitions.len()), expired)
            .effects(filter.map(|text| format!("Only those that match `{text}` are copied.")))
            .effect("Records of aborted transactions are left out."))
    };
    Form::new("Copy records", "Copy", back(name))
        .field(Field::text("to", "To the topic").required())
        .fields(Target::fields())
        .run(visit, plan)
        .await
}

/// Reads the range once, so that a copy that is too large, or that the target would refuse, fails before it writes.
async fn try_copy(visit: &Visit, topic: &str, query: &Query, trial: Trial) -> Result<Counted> {
    let began = Instant::now();
    let reader = TopicReader::open(visit, topic, query).await?;
    if reader.has_masks() {
        return Err(Problem::forbidden(MASKED));
    }
    let mut sweep = Sweep::new(reader, query.start, trial).await?;
    visit.review.hold(sweep.unread.iter_mut().map(|range| &mut range.end).collect());

    let mut counted = Counted { ranges: sweep.unread.clone(), ..Counted::default() };
    let mut order = KeyOrder::default();
    while let Some(verdicts) = sweep.next().await? {
        for Verdict { partition, offset, arrival, admitted } in verdicts.into_iter().flatten() {
            let admitted = order.check(arrival).and(admitted).map_err(|flaw| {
                flaw.context(format_args!(
                    "Nothing was written. The record at offset {offset} of partition {partition}"
                ))
            })?;
            counted.records += 1;
            counted.expired += u64::from(admitted == Admitted::Expired);
        }
        if sweep.bytes > COPIED_BYTES_MAX || began.elapsed() > COUNT_TIME_MAX {
            return Err(Problem::invalid("The range is too large for the console: it copies from at most 1 GiB, read within 20 seconds.")
                .hint("Choose a later start or fewer partitions, or pipe `thalweg consume --json` into `thalweg produce --json-lines`."));
        }
    }
    Ok(counted)
}

async fn write_all(mut sweep: Sweep<Stored>, trial: &Trial, writer: &mut Writer<'_>) -> Result<()> {
    while let Some(found) = sweep.next().await? {
        let mut records: Vec<Record> = found.into_iter().filter_map(Copied::committed).collect();
        for record in &mut records {
            trial.intake.admit(record, trial.now_ms)?;
        }
        writer.write(&records).await?;
    }
    Ok(())
}

/// The record that the path names, as a new one: from a dead-letter topic, for example.
pub(crate) async fn send_again(visit: &Visit) -> Result<Reply> {
    let name = visit.name();
    visit.topic(name)?;
    let plan = async {
        let target = visit.form.required("to")?;
        let mut rules = Target::look_up(visit, target).await?;
        // A dead letter's partition says nothing of its key's in another topic.
        rules.intake.placement = if target == name { Placement::Keep } else { Placement::ByKey };
        rules.intake.timestamps = Timestamps::Now;
        let (partition, offset, Copied { fate, record }) = record::read(visit, Stored).await?;
        let stored = record.ok_or_else(|| Problem::forbidden(MASKED))?;
        // After a recovery, the offset can have another record.
        visit.review.depends_on(&stored);

        let record = rules.admit_one(stored)?;
        let place = if target == name { "It keeps its partition." } else { "Its key chooses the partition." };
        let is_tombstone = record.value.is_none();
        let command = Command::new("consume")
            .operand(name)
            .option("-p", [partition])
            .option("--from", [offset])
            .option("-n", [1])
            .flag("--json", true)
            .pipe(rules.command(Command::new("produce").operand(target).flag("--json-lines", true), 0));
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
