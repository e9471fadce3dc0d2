//! The entry points of the fuzz targets `masks` and `forms`.

use thalweg_decoder::{Job as _, SchemaSource, Serial, Shelf};
use thalweg_protocol::TimestampMs;
use thalweg_protocol::records::{BatchBuilder, BatchView, RecordRefs};
use thalweg_schema::Format;
use thalweg_schema::json::Json;
use thalweg_schema::wire::{SchemaKey, Side};
use thalweg_text::files::intake::Intake;
use thalweg_text::filter::Field;

use super::catalog::Catalog;
use super::download::Lines;
use super::encode::{Encoder, Encoders};
use super::file::ReadFile;
use super::lens::{DisplayRules, Fate, Lens, Seen};
use super::masks::Masks;
use super::query::{Appearance, Query};
use super::record::Whole;
use super::row::Rows;
use super::sift::View as _;
use crate::params::Params;
use crate::ui::{Command, Review};

const NOW_MS: i64 = 1_700_000_000_000;
const SECRET: &str = "4000123412341234";
const WRAPPERS_MAX: usize = 12;
const SCHEMA: &str = r#"{"type":"record","name":"R","fields":[{"name":"a","type":["null","long","string","R"]}]}"#;

/// Calls `look` with a record of partition 3.
pub(super) fn with_record<T>(
    masks: Masks,
    key: &[u8],
    value: &[u8],
    headers: &[(&[u8], Option<&[u8]>)],
    look: impl FnOnce(&Seen<'_>) -> T,
) -> T {
    let mut builder = BatchBuilder::new();
    builder.push(TimestampMs(NOW_MS), Some(key), Some(value), headers).expect("a small record");
    let bytes = builder.build().expect("a small batch");
    let batch = BatchView::first(&bytes).expect("a whole batch");
    let record = RecordRefs::new(&batch.header, batch.body()).flatten().next().expect("a whole record");

    let of_topic = DisplayRules { topic: "t".to_owned(), partitions: 4, masks, appearance: Appearance::Decoded };
    look(&Seen::new(
        &Lens::new(&of_topic, &Catalog::default(), &Shelf::default()),
        3,
        &batch.header,
        record,
        Fate::Committed,
    ))
}

/// All that pages and downloads have of a record with these bytes in each part.
fn shown(masks: Masks, bytes: &[u8]) -> String {
    with_record(masks, bytes, bytes, &[(b"h", Some(bytes)), (bytes, None)], |record| {
        let pages = (Rows { columns: Vec::new() }.make(record), Whole.make(record));
        let files = [Lines::Exact, Lines::Decoded, Lines::Csv].map(|lines| lines.make(record));
        serde_json::to_string(&(pages, files)).expect("plain data")
    })
}

/// Shows any bytes. Each of their lines also wraps a masked field in one way, and no wrapping may reveal it.
pub fn masks(data: &[u8]) {
    shown(Masks::default(), data);
    shown(Masks::new(&["card"], Some(&["id"])), data);

    let mut text = format!(r#"{{"card":"{SECRET}"}}"#);
    for (choice, rest) in data.split(|byte| *byte == b'\n').filter_map(<[u8]>::split_first).take(WRAPPERS_MAX) {
        let noise = String::from_utf8_lossy(rest).replace('4', "5");
        text = match choice % 6 {
            0 => Json::from(text).to_string(),
            1 => format!("{{{}:{text}}}", Json::from(noise)),
            2 => format!("[{noise},{text}]"),
            3 => format!("{noise} {text}"),
            4 => format!("{text}{noise}"),
            _ => text.chars().take(text.len().saturating_sub(rest.len())).collect(),
        };
    }
    for masks in [Masks::new(&["card"], None), Masks::new(&["card"], Some(&["id", "h", "key"]))] {
        let shown = shown(masks, text.as_bytes());
        assert!(!shown.contains(SECRET), "{text} is shown as {shown}");
    }
}

/// The first line is an address, with a form as its query. The rest is an uploaded file, and a record.
pub fn forms(data: &[u8]) {
    let (address, file) = data.split_at(data.iter().position(|byte| *byte == b'\n').unwrap_or(data.len()));
    let address = String::from_utf8_lossy(address);
    let (path, form) = address.split_once('?').unwrap_or(("", &address));
    crate::routes::find(path);

    let form = Params::parse(form.as_bytes());
    let now_ms = Review::of(&form).now_ms();
    for (name, value) in form.iter() {
        let _ = (
            form.number::<i64>(name),
            form.time_ms(name, now_ms),
            form.pairs(name),
            form.scopes(name),
            thalweg_admin::scope::parse(value),
        );
        let _ = (super::cursor::decode(value), Command::new("c").operand(value).to_string());
        let html = crate::ui::Field::area("f", name).value(value).filled(&form).to_string();
        assert_eq!(html.matches("</textarea").count(), 1, "{html}");
    }

    let columns = form.iter().filter_map(|(_, value)| Field::parse(value).ok()).collect();
    let search = Query::parse(&form, now_ms).ok().and_then(|query| query.search);
    with_record(Masks::default(), file, file, &[], |record| {
        (Rows { columns }.make(record), search.map(|search| search.filter().matches(record)))
    });

    let source =
        SchemaSource { serial: Serial::next(), format: Format::Avro, text: SCHEMA.into(), imports: Vec::new() };
    let mut shelf = Shelf::default();
    shelf.add(&source);
    let encoder = |name: &str| Encoder {
        side: Side::Value,
        key: SchemaKey::Id(1),
        schema: source.serial,
        name: name.to_owned(),
        message: None,
    };
    let job = ReadFile {
        kind: form.get("kind").unwrap_or_default().to_owned(),
        key_field: form.get("key-field").map(str::to_owned),
        skip_lines: form.number("skip-lines").ok().flatten().unwrap_or(0),
        encoders: Encoders { all: form.get("schema").map(encoder).into_iter().collect(), sources: Vec::new() },
        accepts_json: form.get("as-json").is_some(),
        intake: Intake { partitions: 2, ..Intake::default() },
        now_ms,
    };
    let _ = job.run(file, &shelf);
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use rand::{RngExt as _, SeedableRng as _};

    /// The fuzzers themselves run in `.ci/full`.
    #[test]
    fn damaged_seeds_pass() {
        let mut random = rand::rngs::StdRng::seed_from_u64(1);
        for (name, target) in [("masks", super::masks as fn(&[u8])), ("forms", super::forms)] {
            let folder = format!("{}/../../tests/fuzz/seeds/{name}", env!("CARGO_MANIFEST_DIR"));
            let mut seeds: Vec<_> =
                std::fs::read_dir(folder).unwrap().map(|seed| std::fs::read(seed.unwrap().path()).unwrap()).collect();
            seeds.sort();
            for seed in seeds.iter().cycle().take(400) {
                target(
                    &seed
                        .iter()
                        .map(|byte| if random.random_ratio(1, 30) { random.random() } else { *byte })
                        .collect::<Vec<_>>(),
                );
            }
        }
    }
}
