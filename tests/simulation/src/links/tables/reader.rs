//! Reads a table as an engine does, with none of its writer's code. It finds the URLs in Avro files by their text.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use parquet::record::{Field, Row};
use serde_json::Value;
use thalweg_model::metadata::Table;

use super::site::{Lake, URL};

/// An offset, and its record's value.
pub(super) type Rows = BTreeMap<i64, String>;

impl Lake {
    fn file(&self, url: &str) -> Result<Bytes, String> {
        let path = url.strip_prefix(URL).and_then(|path| path.strip_prefix('/')).unwrap();
        self.files.borrow().get(path).cloned().ok_or_else(|| format!("a snapshot needs {url}, which is gone"))
    }

    fn urls_in(&self, url: &str, extension: &str) -> Result<Vec<String>, String> {
        let text = String::from_utf8_lossy(&self.file(url)?).into_owned();
        let url_at =
            |(start, _): (usize, &str)| format!("{}{extension}", text[start..].split_once(extension).unwrap().0);
        Ok(text.match_indices(URL).map(url_at).collect())
    }

    fn files_of(&self, snapshot: &Value) -> Result<Vec<(String, Bytes)>, String> {
        let mut files = Vec::new();
        for manifest in self.urls_in(snapshot["manifest-list"].as_str().unwrap(), ".avro")? {
            for url in self.urls_in(&manifest, ".parquet")? {
                files.push((url.clone(), self.file(&url)?));
            }
        }
        Ok(files)
    }

    /// The rows of the current snapshot. All others must have their files too.
    pub(super) fn rows(&self, table: &Table) -> Result<Rows, String> {
        let Some(pointer) = &table.progress.files else { return Ok(Rows::new()) };
        let metadata: Value =
            serde_json::from_slice(&self.file(&format!("{}/{}", table.location, pointer.rows))?).unwrap();
        let mut files = Vec::new();
        for snapshot in metadata["snapshots"].as_array().unwrap() {
            files = self.files_of(snapshot)?;
        }

        let (deletes, data): (Vec<_>, Vec<_>) =
            files.into_iter().partition(|(url, _)| url.ends_with("deletes.parquet"));
        let dead = deletes.into_iter().flat_map(|(_, file)| rows_in(file));
        let dead: BTreeSet<_> = dead.map(|row| (text(field(&row, "file_path")), number(field(&row, "pos")))).collect();

        let mut rows = Rows::new();
        for (url, file) in data {
            for (_, row) in (0..).zip(rows_in(file)).filter(|(position, _)| !dead.contains(&(url.clone(), *position))) {
                let Field::Group(envelope) = field(&row, "kafka") else { panic!("{row}") };
                let offset = number(field(envelope, "offset"));
                if rows.insert(offset, text(field(&row, "value"))).is_some() {
                    return Err(format!("the table {} has offset {offset} twice", table.name));
                }
            }
        }
        Ok(rows)
    }
}

fn rows_in(file: Bytes) -> Vec<Row> {
    SerializedFileReader::new(file).unwrap().get_row_iter(None).unwrap().map(Result::unwrap).collect()
}

fn field<'a>(row: &'a Row, name: &str) -> &'a Field {
    row.get_column_iter().find(|(column, _)| *column == name).map_or(&Field::Null, |(_, field)| field)
}

fn text(field: &Field) -> String {
    match field {
        Field::Str(text) => text.clone(),
        Field::Bytes(bytes) => bytes.as_utf8().unwrap().to_owned(),
        _ => String::new(),
    }
}

fn number(field: &Field) -> i64 {
    if let Field::Long(number) = field { *number } else { panic!("{field}") }
}
