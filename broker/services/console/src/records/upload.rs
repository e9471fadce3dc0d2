//! Records from a file of JSON or CSV. The whole file is checked before a record is written.

use bytes::Bytes;
use thalweg_model::security::acl::Operation;
use thalweg_text::files::unicode::{self, Content};
use thalweg_text::files::{self, Flaw, Numbered, Options, Record, csv, json};

use super::download::{CSV_HEADINGS, uncell};
use super::write::{Encoder, Writer, back, schema_fields, take_transfer, with_schemas};
use crate::http::Reply;
use crate::limits::{BODY_BYTES_MAX, UPLOADED_RECORDS_MAX};
use crate::pages::topics;
use crate::problem::{Problem, Result};
use crate::ui::format::{self, count};
use crate::ui::{Cell, Command, Done, Field, Form, Plan, Table};
use crate::visit::{On, Visit};

const KINDS: [(&str, &str); 3] = [
    ("json-lines", "records in JSON lines, as downloaded"),
    ("json-values", "JSON objects, each of them a value"),
    ("csv", "CSV, as downloaded or with a value in each row"),
];
const PREVIEWED: usize = 5;
const WRITTEN_AT_ONCE: usize = 10_000;
/// Each row of a table repeats the headings.
const RECORDS_BYTES_MAX: usize = 2 * BODY_BYTES_MAX;

struct Reader {
    file: Bytes,
    kind: &'static str,
    key_field: Option<String>,
    skip_lines: usize,
    encoder: Option<Encoder>,
    partitions: usize,
}

#[derive(Default)]
struct Contents {
    records: Vec<Record>,
    /// The keys and values of the first ones, before they are encoded.
    previews: Vec<[Option<String>; 2]>,
    /// The file is a download in CSV, which the command reads as a table.
    is_own_table: bool,
}

pub(crate) async fn upload(visit: &Visit) -> Result<Reply> {
    let topic = visit.topic(visit.name())?;
    let name = &*topic.name;
    visit.require(Operation::Write, On::Topic(name))?;
    let plan = async {
        let (form, place) = (&visit.form, take_transfer(visit)?);
        let (kind, _) = KINDS.into_iter().find(|(kind, _)| form.get("kind") == Some(kind)).unwrap_or(KINDS[0]);
        let (key_field, encoder) =
            (form.get("key-field").filter(|_| kind != "json-lines"), Encoder::named(visit, "schema").await?);
        let skip_lines = form.number("skip-lines")?.filter(|lines| kind == "csv" && *lines > 0);
        let command = with_schemas(Command::new("produce").operand(name), None, encoder.as_ref())
            .option("-f", [form.get("file").unwrap_or("FILE")])
            .flag(&format!("--{kind}"), true)
            .option("--key-field", key_field)
            .option("--skip-lines", skip_lines);
        let (file, key_field, skip_lines) = (visit.file.clone(), key_field.map(str::to_owned), skip_lines.unwrap_or(0));
        let reader = Reader { file, kind, key_field, skip_lines, encoder, partitions: topic.partitions.len() };
        let Contents { records, previews, is_own_table } = visit.console.workers.run(move || reader.read()).await?;
        let cell = |text: &Option<String>| text.as_ref().map_or_else(Cell::none, Cell::code);
        let table = Table::new("First records", &previews)
            .text("Key", |[key, _]| cell(key))
            .text("Value", |[_, value]| cell(value));
        let size = format::bytes(records.iter().map(Record::size_bytes).sum());
        let effect = format!(
            "This writes {} with {size} to `{name}`. They cannot be taken back.",
            count(records.len(), "record")
        );
        let apply = async move {
            let (mut writer, _place) = (Writer::new(visit, name), place);
            for some in records.chunks(WRITTEN_AT_ONCE) {
                writer.write(some).await?;
            }
            Ok(Done::new(format!("Wrote {}.", count(writer.written, "record"))).then(topics::landing(visit, name)))
        };
        let remark =
            "The file is a download, so each row is a whole record. The command would make a value of each row.";
        Ok(Plan::new(command, apply)
            .effect(effect)
            .effects(is_own_table.then_some(remark))
            .details([table.top(PREVIEWED).html(visit)]))
    };
    Form::new("Upload records", "Write records", back(name))
        .field(Field::file("file", "File").hint("Up to 16 MiB."))
        .field(Field::choice("kind", "It holds", KINDS))
        .field(Field::text("key-field", "Column or field of the key").hint("As `--key-field`. Empty for no keys."))
        .field(Field::number("skip-lines", "Lines above the headings").hint("As `--skip-lines`, for CSV with a title."))
        .fields(schema_fields(visit, name, false).await)
        .run(visit, plan)
        .await
}

impl Reader {
    fn read(&self) -> Result<Contents> {
        let options = Options {
            skip_lines: self.skip_lines,
            key_field: self.key_field.as_deref(),
            json_values: self.kind == "json-values",
            encodes_values: self.encoder.is_some(),
            ..Options::default()
        };
        let unreadable = |error| Problem::invalid(files::unreadable(error).problem).context("The file");
        let text = unicode::decode(&*self.file, Content::Text).map_err(unreadable)?;
        if self.kind != "csv" {
            return self.collect("Line", json::records(text, &options), false);
        }
        let (headings, rows) = csv::table(text, true, &options)?;
        let is_own_table = headings == CSV_HEADINGS;
        let record = |cells| if is_own_table { own_row(cells) } else { csv::record(&headings, cells, &options) };
        let contents = self.collect("Row", rows.map(|(number, row)| (number, row.and_then(record))), !is_own_table)?;
        Ok(Contents { is_own_table, ..contents })
    }

    fn collect(&self, unit: &str, records: impl Iterator<Item = Numbered>, has_rows: bool) -> Result<Contents> {
        let (mut contents, mut bytes) = (Contents::default(), 0);
        for (number, record) in records {
            let located = |problem: Problem| problem.context(format_args!("Nothing was written. {unit} {number}"));
            let mut record = record.map_err(|flaw| located(flaw.into()))?;
            if record.partition.is_some_and(|index| index.unsigned_abs() as usize >= self.partitions) {
                return Err(located(Problem::invalid(format!(
                    "the topic has only {}",
                    count(self.partitions, "partition")
                ))));
            }
            if contents.previews.len() < PREVIEWED {
                contents.previews.push(
                    [&record.key, &record.value]
                        .map(|it| it.as_ref().map(|it| format!("{:.300}", String::from_utf8_lossy(it)))),
                );
            }
            if let Some((encoder, value)) = self.encoder.as_ref().zip(record.value.as_mut()) {
                *value = encoder.encode(value, has_rows).map_err(located)?;
            }
            bytes += record.size_bytes() as usize + 64 * record.headers.len();
            contents.records.push(record);
            if contents.records.len() > UPLOADED_RECORDS_MAX || bytes > RECORDS_BYTES_MAX {
                return Err(Problem::invalid("The file has more than 200,000 records, or 32 MiB of them.")
                    .hint("`thalweg produce` reads any size."));
            }
        }
        if contents.records.is_empty() {
            return Err(Problem::invalid("The file has no records."));
        }
        Ok(contents)
    }
}

/// A row of a download.
fn own_row(cells: Vec<String>) -> Result<Record, Flaw> {
    let flaw = |problem: &str| Flaw { problem: problem.to_owned(), hint: None };
    let [partition, _, time, key, value, headers] =
        <[String; 6]>::try_from(cells).map_err(|_| flaw("it does not have six cells"))?;
    let headers = format!(r#"{{"headers":{}}}"#, if headers.is_empty() { "null" } else { &headers });
    let headers = json::records(headers.as_bytes(), &Options::default()).next().map(|(_, read)| read).transpose()?;
    let given = |text: &str| Some(text.trim().to_owned()).filter(|text| !text.is_empty());
    Ok(Record {
        key: uncell(&key),
        value: uncell(&value),
        headers: headers.unwrap_or_default().headers,
        partition: given(&partition)
            .map(|it| it.parse::<u16>().map(i32::from))
            .transpose()
            .map_err(|_| flaw("its partition is no number"))?,
        timestamp: given(&time)
            .map(|it| thalweg_text::time::parse(&it, crate::now_ms()).ok_or_else(|| flaw("its timestamp is no time")))
            .transpose()?,
    })
}
