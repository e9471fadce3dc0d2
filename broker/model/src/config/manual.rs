//! Generates the man page of `thalwegd` from the tables.

use super::reference::{Section, default, sections, sentence};
use super::tables::{BrokerTable, GROUP_AREAS, TOPIC_AREAS};

const FILES: &str = "\
.SH FILES
.TP
.I /etc/thalweg/server.properties
The settings of thalweg.service, in Java's properties syntax.
.TP
.I /var/lib/thalweg
The data of thalweg.service.
.SH SEE ALSO
.BR thalweg (1),
.BR thalweg\\-bench (1)
";

/// The page in roff, with the program's `usage` text.
pub fn page(table: BrokerTable, usage: &str) -> String {
    let mut page = format!(
        ".TH THALWEGD 8 \"\" \"thalwegd {}\"\n.SH NAME\nthalwegd \\- a broker for Kafka's protocol\n.SH DESCRIPTION\n.nh\n.ad l\n",
        env!("CARGO_PKG_VERSION")
    );
    page.extend(usage.lines().filter(|line| !line.is_empty()).map(|line| format!(".PP\n{}\n", escape(line))));
    let parts =
        [("BROKER", sections(table.areas())), ("TOPIC", sections(TOPIC_AREAS)), ("GROUP", sections(GROUP_AREAS))];
    for (title, sections) in parts {
        page += &format!(".SH {title} SETTINGS\n");
        page.extend(sections.iter().map(subsection));
    }
    page + FILES
}

fn subsection(section: &Section) -> String {
    let entries = section.keys.iter().map(|key| {
        let values = Some(key.check.describe()).filter(|values| !values.is_empty());
        let values = values.map(|values| format!(" Values: {values}.")).unwrap_or_default();
        let text = format!("{} Type: {}. Default: {}.{values}", sentence(key), key.kind.name(), default(key));
        format!(
            ".TP\n.B {}\n{}\n",
            key.name,
            escape(&text.replace(":*", ":").replace("*No ", "No ").replace("*Ref", "Ref"))
        )
    });
    format!(".SS {}\n{}", section.title, entries.collect::<String>())
}

/// One line of text. `\&` keeps a leading dot from being a request.
fn escape(text: &str) -> String {
    let escaped = text.chars().filter(|letter| *letter != '`').map(|letter| match letter {
        '\\' => "\\e".to_owned(),
        '-' => "\\-".to_owned(),
        ' '..='~' => letter.to_string(),
        _ => format!("\\[u{:04X}]", u32::from(letter)),
    });
    format!("\\&{}", escaped.collect::<String>())
}
