//! The checks against requests that another site makes a browser send.

use hyper::HeaderMap;
use hyper::header::{HOST, HeaderName, ORIGIN};
use subtle::ConstantTimeEq as _;

use crate::problem::{Problem, Result};
use crate::visit::Visit;

pub(crate) fn header(headers: &HeaderMap, name: HeaderName) -> Option<&str> {
    headers.get(name)?.to_str().ok()
}

/// A POST needs its form's token, and must not come from another origin: another port of the host can set cookies.
pub(super) fn check_post(visit: &Visit) -> Result<()> {
    let headers = &visit.headers;
    let is_same_origin = match (header(headers, HeaderName::from_static("sec-fetch-site")), header(headers, ORIGIN)) {
        (Some(site), _) => site == "same-origin",
        (None, Some(origin)) => {
            let own = [header(headers, HOST), visit.console.settings.url.as_ref().map(|url| url.host.as_str())];
            origin.split_once("://").is_some_and(|(_, host)| own.contains(&Some(host)))
        }
        (None, None) => true,
    };
    let sent = header(headers, HeaderName::from_static("x-thalweg-token")).or(visit.form.raw("token"));
    if is_same_origin && sent.is_some_and(|sent| sent.as_bytes().ct_eq(visit.token.as_bytes()).into()) {
        return Ok(());
    }
    let refused = Problem::forbidden("This form has expired, or did not come from the console. Nothing was changed.");
    Err(refused.hint("Load the form again. The console needs cookies."))
}
