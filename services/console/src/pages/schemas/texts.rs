//! The texts of schemas, as pages show and compare them.

use std::io::Write as _;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thalweg_decoder::{Job, Shelf};
use thalweg_schema::json::Json;

use super::Reference;
use crate::ui::{Code, Html, Syntax};
use crate::visit::Visit;

/// The indentation of a deep schema can take hundreds of times its size.
const INDENTED_BYTES_MAX: usize = 8 << 20;
const INDENTED_FACTOR_MAX: usize = 16;

/// The job's bytes, indented. `None` if they are no JSON, or grow too much.
#[derive(Serialize, Deserialize)]
pub(crate) struct Indent;

impl Job for Indent {
    const NAME: &'static str = "indent";
    type Output = Option<String>;

    fn run(self, bytes: &[u8], _: &Shelf) -> Self::Output {
        let json: Json = str::from_utf8(bytes).ok()?.parse().ok()?;
        let mut text = vec![0; (bytes.len() * INDENTED_FACTOR_MAX).min(INDENTED_BYTES_MAX)];
        let mut unused = text.as_mut_slice();
        writeln!(unused, "{json:#}").ok()?;
        let unused_bytes = unused.len();
        text.truncate(text.len() - unused_bytes);
        String::from_utf8(text).ok()
    }
}

/// Indented, if it is JSON.
pub(super) async fn readable(visit: &Visit, text: &str) -> (String, Syntax) {
    match visit.console.decode(Indent, Bytes::copy_from_slice(text.as_bytes()), Vec::new()).await {
        Ok(Some(indented)) => (indented, Syntax::Json),
        Ok(None) | Err(_) => (text.to_owned(), Syntax::Plain),
    }
}

/// A schema with its references, which can be the only difference.
type Compared<'a> = (&'a str, &'a [Reference]);

pub(super) async fn differences(visit: &Visit, title: String, old: Compared<'_>, new: Compared<'_>) -> Html {
    let lines = async |(schema, references): Compared<'_>| {
        let (mut text, _) = readable(visit, schema).await;
        text.extend(references.iter().map(|it| format!("reference {} = {}:{}\n", it.name, it.subject, it.version)));
        text
    };
    let old = lines(old).await;
    let new = lines(new).await;
    visit.console.workers.run(move || Code::differences(&title, &old, &new).html()).await
}
