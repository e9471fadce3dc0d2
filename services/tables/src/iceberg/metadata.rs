//! A table's metadata, as the catalog serves it.

use serde_json::{Map, Value, json};
use thalweg_columns::Layout;

use super::{History, Snapshot};
use crate::folder::Folder;

/// The ids of partition fields begin after it.
const NO_PARTITION_FIELD: i32 = 999;

pub(crate) fn schema_json(id: u32, layout: &Layout) -> Value {
    json!({ "type": "struct", "schema-id": id, "fields": layout.iceberg_fields() })
}

/// The last file of the history's log. `subfolder` has the table's files.
pub(crate) fn metadata_json(history: &History, folder: &Folder, subfolder: &str) -> Value {
    let current = history.snapshots.last().expect("a table begins with a snapshot");
    let (schema_id, layout) = history.layout();

    let mut references = Map::new();
    references.insert("main".to_owned(), json!({ "snapshot-id": current.sequence, "type": "branch" }));
    for snapshot in &history.snapshots {
        let reference = json!({ "snapshot-id": snapshot.sequence, "type": "tag" });
        references.extend(snapshot.tag.as_ref().map(|tag| (tag.name.clone(), reference)));
    }

    // A query for a time within a gap would get a snapshot that had been replaced by then.
    let runs = history.snapshots.chunk_by(|earlier, later| earlier.sequence + 1 == later.sequence);
    let log = runs.last().into_iter().flatten();
    let log = log.map(|snapshot| json!({ "snapshot-id": snapshot.sequence, "timestamp-ms": snapshot.timestamp_ms }));

    // DuckDB reads a table as it was at the start of the query's transaction.
    let ((updated_ms, _), earlier) = history.metadata_log.split_last().expect("the log has this file");
    let earlier = earlier.iter().map(|(ms, path)| json!({ "timestamp-ms": ms, "metadata-file": folder.url_of(path) }));

    json!({
        "format-version": 2,
        "table-uuid": history.uuid,
        "location": folder.url_of(subfolder),
        "last-sequence-number": current.sequence,
        "last-updated-ms": updated_ms,
        "last-column-id": layout.last_id(),
        "current-schema-id": schema_id,
        "schemas": history.layouts().map(|(id, layout)| schema_json(id, layout)).collect::<Value>(),
        "default-spec-id": 0,
        "partition-specs": [{ "spec-id": 0, "fields": [] }],
        "last-partition-id": NO_PARTITION_FIELD,
        "default-sort-order-id": 0,
        "sort-orders": [{ "order-id": 0, "fields": [] }],
        // No other program may delete its files.
        "properties": { "gc.enabled": "false" },
        "current-snapshot-id": current.sequence,
        "refs": references,
        "snapshots": history.snapshots.iter().map(|snapshot| snapshot_json(snapshot, folder)).collect::<Value>(),
        "snapshot-log": log.collect::<Value>(),
        "metadata-log": earlier.collect::<Value>(),
    })
}

fn snapshot_json(snapshot: &Snapshot, folder: &Folder) -> Value {
    let totals = &snapshot.totals;
    let mut json = json!({
        "snapshot-id": snapshot.sequence,
        "sequence-number": snapshot.sequence,
        "timestamp-ms": snapshot.timestamp_ms,
        "schema-id": snapshot.schema_id,
        "manifest-list": folder.url_of(&snapshot.list),
        "summary": {
            "operation": snapshot.operation,
            "total-records": totals.rows.to_string(),
            "total-position-deletes": totals.deletes.to_string(),
            "total-equality-deletes": "0",
            "total-data-files": totals.data_files.to_string(),
            "total-delete-files": totals.delete_files.to_string(),
            "total-files-size": totals.size_bytes.to_string(),
        },
    });
    if let Some(fields) = json.as_object_mut().filter(|_| snapshot.sequence > 1) {
        fields.insert("parent-snapshot-id".to_owned(), (snapshot.sequence - 1).into());
    }
    json
}
