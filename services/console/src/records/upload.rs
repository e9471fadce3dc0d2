//! Records from a file of JSON or CSV. The whole file is checked before a record is written.

use thalweg_model::security::acl::Operation;
use thalweg_schema::wire::Side;
use thalweg_text::files::Record;

use super::encode::Encoders;
use super::file::{Contents, EXACT_COPY, PREVIEWED, ReadFile, Unread};
use super::target::Target;
use super::write::{Writer, back, schema_fields, take_transfer, with_schemas};
use crate::http::Reply;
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
const WRITTEN_AT_ONCE: usize = 10_000;
/// The file is read again for each.
const KEY_SCHEMAS_MAX: usize = 16;

pub(crate) async fn upload(visit: &Visit) -> Result<Reply> {
    let topic = visit.topic(visit.name())?;
    let name = &*topic.name;
    visit.require(Operation::Write, On::Topic(name))?;
    let plan = async {
        let (form, place) = (&visit.form, take_transfer(visit)?);
        let (kind, _) = KINDS.into_iter().find(|(kind, _)| form.get("kind") == Some(kind)).unwrap_or(KINDS[0]);
        let key_field = if kind == "json-lines" { None } else { form.get("key-field") };
        let encoders = Encoders::named(visit, &[Side::Value]).await?;
        let skip_lines = if kind == "csv" { form.number("skip-lines")? } else { None };
        let target = Target::look_up(visit, name).await?;
        let accepts_json = form.get("as-json").is_some();
        let encoding = encoders.of(Side::Value).map(|it| format!("Values in JSON are encoded with `{}`.", it.name));
        let command = with_schemas(Command::new("produce").operand(name), &encoders)
            .option("-f", [form.get("file").unwrap_or("FILE")])
            .flag(&format!("--{kind}"), true)
            .flag("--as-json", accepts_json && kind == "json-lines")
            .option("--key-field", key_field)
            .option("--skip-lines", skip_lines);
        let job = ReadFile {
            kind: kind.to_owned(),
            key_field: key_field.map(str::to_owned),
            skip_lines: skip_lines.unwrap_or(0),
            encoders,
            accepts_json,
            intake: target.intake.clone(),
            now_ms: crate::now_ms(),
        };
        let Contents { records, previews, topic_partitions, expired, is_own_table, differences } =
            read(visit, name, job).await?;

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
        let plan = Plan::new(target.command(command, expired), apply).effect(effect);
        Ok(target
            .describe(plan, topic_partitions, expired)
            .effects(encoding)
            .effects(is_own_table.then_some(remark))
            .effects(differences.iter().map(|difference| format!("The records change: {difference}.")))
            .effects((!differences.is_empty()).then_some(EXACT_COPY))
            .details([table.top(PREVIEWED).html(visit)]))
    };
    Form::new("Upload records", "Write records", back(name))
        .field(Field::file("file", "File").hint("Up to 16 MiB."))
        .field(Field::choice("kind", "It holds", KINDS))
        .field(Field::text("key-field", "Column or field of the key").hint("As `--key-field`. Empty for no keys."))
        .field(Field::number("skip-lines", "Lines above the headings").hint("As `--skip-lines`, for CSV with a title."))
        .fields(schema_fields(visit, name, &[Side::Value]).await)
        .field(Field::check("as-json", "Without a schema, write decoded keys and values as JSON text"))
        .fields(Target::fields())
        .run(visit, plan)
        .await
}

async fn read(visit: &Visit, topic: &str, mut job: ReadFile) -> Result<Contents> {
    for _ in 0..=KEY_SCHEMAS_MAX {
        match visit.console.decode(job.clone(), visit.file.clone(), job.encoders.sources.clone()).await? {
            Ok(contents) => return Ok(contents),
            Err(Unread::Flawed(flaw)) => return Err(flaw.into()),
            Err(Unread::LacksKeySchema(key)) => {
                let added = job.encoders.add(visit, Side::Key, key, &format!("{topic}-key"), key.to_string()).await;
                added.map_err(|problem| problem.context("The schema of the file's keys"))?;
            }
        }
    }
    Err(Problem::invalid(format!("The file's keys have more than {KEY_SCHEMAS_MAX} schemas."))
        .hint("`thalweg produce` takes any number."))
}
