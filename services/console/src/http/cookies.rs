//! The console's cookies. Their names hold a part of the cluster's id, because the ports of a host share its cookies.

use std::time::Duration;

use hyper::HeaderMap;
use hyper::header::{COOKIE, SET_COOKIE};
use percent_encoding::percent_decode_str;

use super::Reply;
use crate::Console;
use crate::params::escaped;

/// A browser keeps 4 KiB in one cookie. A session with many groups takes several.
const PART_BYTES_MAX: usize = 4000;
const PARTS_MAX: usize = 6;
/// Ends each part but the last. An escaped value never has it.
const CONTINUED: &str = "|";

#[derive(Clone, Copy)]
pub(crate) enum Cookie {
    Session,
    /// The provider's refresh token, encrypted.
    Renewal,
    /// The browser's secret, from which its forms' token follows.
    Token,
    /// A login at the provider that has begun.
    Attempt,
    /// The outcome of a change, for the next page.
    Outcome,
}

impl Cookie {
    pub(crate) fn get(self, console: &Console, headers: &HeaderMap) -> Option<String> {
        let mut value = String::new();
        for index in 0..PARTS_MAX {
            let part = find(headers, &self.name(console, index))?;
            value += part.trim_end_matches(CONTINUED);
            if !part.ends_with(CONTINUED) {
                return Some(percent_decode_str(&value).decode_utf8_lossy().into_owned());
            }
        }
        None
    }

    /// Without a lifetime, it ends with the browser.
    pub(crate) fn set(self, console: &Console, mut reply: Reply, value: &str, lifetime: Option<Duration>) -> Reply {
        let age = lifetime.map(|time| format!("; Max-Age={}", time.as_secs())).unwrap_or_default();
        let is_secure = console.settings.url.as_ref().map_or(console.has_tls, |url| url.is_secure);
        let secure = if is_secure { "; Secure" } else { "" };
        let attributes = format!("Path={}; HttpOnly; SameSite=Lax{age}{secure}", console.base);

        let value = escaped(value).to_string();
        let mut rest = value.as_str();
        for index in 0..PARTS_MAX {
            let (part, after) = rest.split_at(rest.len().min(PART_BYTES_MAX));
            let mark = if after.is_empty() { "" } else { CONTINUED };
            reply = reply.header(SET_COOKIE, &format!("{}={part}{mark}; {attributes}", self.name(console, index)));
            if after.is_empty() {
                break;
            }
            rest = after;
        }
        reply
    }

    pub(crate) fn clear(self, console: &Console, reply: Reply) -> Reply {
        self.set(console, reply, "", Some(Duration::ZERO))
    }

    fn name(self, console: &Console, part: usize) -> String {
        let kind = match self {
            Self::Session => "session",
            Self::Renewal => "renewal",
            Self::Token => "token",
            Self::Attempt => "attempt",
            Self::Outcome => "outcome",
        };
        let cluster = console.broker.host().cluster_id().chars().filter(char::is_ascii_alphanumeric);
        let number = if part == 0 { String::new() } else { part.to_string() };
        format!("thalweg_{kind}{number}_{}", cluster.take(8).collect::<String>())
    }
}

/// The visitor's choice, which a script stores.
pub(crate) fn theme(headers: &HeaderMap) -> Option<&str> {
    find(headers, "thalweg_theme").filter(|theme| ["light", "dark"].contains(theme))
}

fn find<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    // Another program's cookie may not be text.
    let cookies = headers.get_all(COOKIE).into_iter().flat_map(|header| header.as_bytes().split(|byte| *byte == b';'));
    let mut pairs = cookies.filter_map(|cookie| str::from_utf8(cookie).ok()?.trim().split_once('='));
    pairs.find(|(other, value)| *other == name && !value.is_empty()).map(|(_, value)| value)
}
