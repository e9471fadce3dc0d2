//! The CSV format of `kafka-consumer-groups --export`: `topic,partition,offset` per line, or
//! `group,topic,partition,offset` for several groups.

use thalweg_text::files::cells::{quote, without_guard};
use thalweg_text::files::csv;

/// One line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Row {
    /// `None` in a file of one group.
    pub(crate) group: Option<String>,
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
}

/// The rows of a file. Empty lines are skipped.
pub(crate) fn parse(text: &str) -> Result<Vec<Row>, String> {
    let mut rows = Vec::new();
    for (number, fields) in csv::plain_rows(text) {
        let fields = fields.map_err(|flaw| wrong(number, &flaw.problem))?;
        rows.push(row(fields.clone()).ok_or_else(|| wrong(number, &fields.join(",")))?);
    }
    Ok(rows)
}

fn wrong(number: u64, line: &str) -> String {
    format!("line {number} is neither TOPIC,PARTITION,OFFSET nor GROUP,TOPIC,PARTITION,OFFSET: {line}")
}

fn row(mut fields: Vec<String>) -> Option<Row> {
    let offset = fields.pop()?.trim().parse().ok().filter(|offset| *offset >= 0)?;
    let partition = fields.pop()?.trim().parse().ok().filter(|partition| *partition >= 0)?;
    let topic = fields.pop().map(without_guard).filter(|topic| !topic.is_empty())?;
    let group = fields.pop().map(without_guard);
    fields.is_empty().then_some(Row { group, topic, partition, offset })
}

/// The lines of a file that `parse` reads back.
pub(crate) fn render(rows: &[Row]) -> String {
    let lines = rows.iter().map(|row| {
        let group = row.group.as_ref().map_or_else(String::new, |group| quote(group) + ",");
        format!("{group}{},{},{}\n", quote(&row.topic), row.partition, row.offset)
    });
    lines.collect()
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::{Row, parse, render};

    fn row(group: Option<&str>, topic: &str, partition: i32, offset: i64) -> Row {
        Row { group: group.map(str::to_owned), topic: topic.to_owned(), partition, offset }
    }

    #[test]
    fn files_of_one_and_of_several_groups_come_back() {
        let rows = [row(None, "a", 0, 5), row(Some("g,\"x\" y"), "b", 12, 0)];
        let text = "a,0,5\n\"g,\"\"x\"\" y\",b,12,0\n";
        assert_eq!(render(&rows), text);
        assert_eq!(parse(text).unwrap(), rows);
        assert_eq!(parse("\n \"a\",0,5 \n").unwrap(), [row(None, "a", 0, 5)]);
        let with_line_end = [row(Some("g\nh"), "a", 0, 5)];
        assert_eq!(parse(&render(&with_line_end)).unwrap(), with_line_end);
        assert_eq!(parse("\n\"a\",0,5\n").unwrap(), [row(None, "a", 0, 5)]);
    }

    #[test]
    fn a_name_is_no_formula() {
        let rows = [row(Some("=1+1"), "-a", 0, 5), row(Some("'@x"), "b", 0, 5), row(Some("'y"), "b", 0, 5)];
        assert_eq!(render(&rows), "'=1+1,'-a,0,5\n''@x,b,0,5\n'y,b,0,5\n");
        assert_eq!(parse(&render(&rows)).unwrap(), rows);
    }

    #[test]
    fn what_is_no_such_line_is_refused_with_its_number() {
        for bad in ["a", "a,0", "a,0,x", "a,-1,5", "a,0,-5", "g,a,0,5,6", ",0,5", "\"a,0,5"] {
            let refused = parse(&format!("a,0,1\n{bad}\n")).unwrap_err();
            assert!(refused.starts_with("line 2 "), "{bad}: {refused}");
        }
    }
}
