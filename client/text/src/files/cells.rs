//! Names in a CSV file, which stay text in a spreadsheet.

/// A spreadsheet would run a cell that begins with one of these. An apostrophe before it makes the cell text.
const FORMULA_STARTS: [char; 6] = ['=', '+', '-', '@', '\t', '\r'];

fn is_formula(field: &str) -> bool {
    field.trim_start_matches('\'').starts_with(FORMULA_STARTS)
}

/// A field of a line that [`plain_rows`](super::csv::plain_rows) and [`without_guard`] read back.
pub fn quote(field: &str) -> String {
    let field = format!("{}{field}", if is_formula(field) { "'" } else { "" });
    if field.contains([',', ';', '"', ' ', '\t', '\r', '\n']) {
        format!("\"{}\"", field.replace('"', "\"\""))
    } else {
        field
    }
}

/// Removes the apostrophe that [`quote`] has added.
pub fn without_guard(field: String) -> String {
    field.strip_prefix('\'').filter(|rest| is_formula(rest)).map(str::to_owned).unwrap_or(field)
}
