//! A JVM's JAAS file: `Section { module; module; };`

use thalweg_protocol::java_text::{is_comment, pieces};

/// The login modules of a section, each as a value of `sasl.jaas.config`.
pub(super) fn modules(file: &str, wanted: &str) -> Vec<String> {
    let mut modules = Vec::new();
    let mut is_in_wanted = false;
    let mut statement = String::new();

    for piece in pieces(file) {
        match piece {
            "{" => is_in_wanted = statement.trim() == wanted,
            "}" => is_in_wanted = false,
            ";" if is_in_wanted => modules.push(format!("{};", statement.trim())),
            ";" => {}
            _ => {
                statement += if is_comment(piece) { " " } else { piece };
                continue;
            }
        }
        statement.clear();
    }
    modules
}
