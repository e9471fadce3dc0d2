//! The envelope of v3's resources. A list is written as it grows, and has a limit.

use std::fmt::Display;

use serde_json::{Value, json};

use crate::error::{Code, Error, Result};
use crate::formats::json;
use crate::http::{Call, Reply, Reservation, escaped};
use crate::limits::LISTING_BYTES_MAX;

/// A resource's URL, and its name in Confluent's scheme.
#[derive(Clone)]
pub(super) struct Address {
    pub(super) url: String,
    name: String,
}

/// The response of a route that shows resources: one if its path names one, and else a list.
pub(super) struct Listing<'a> {
    call: &'a Call,
    kind: &'static str,
    is_single: bool,
    items: Vec<u8>,
    room: Reservation,
}

pub(super) fn not_found() -> Error {
    Code::NotFound.because("There is no such resource.")
}

impl Address {
    pub(super) fn of_cluster(call: &Call) -> Self {
        let id = call.proxy.broker.host().cluster_id();
        Self { url: format!("{}/v3/clusters/{id}", call.base_url()), name: format!("crn:///kafka={id}") }
    }

    /// A member of the collection whose name is the plural of `kind`.
    pub(super) fn child(&self, kind: &str, id: impl Display) -> Self {
        let id = id.to_string();
        Self { url: format!("{}/{kind}s/{}", self.url, escaped(&id)), name: format!("{}/{kind}={id}", self.name) }
    }

    pub(super) fn part(&self, name: &str) -> Self {
        Self { url: format!("{}/{name}", self.url), name: format!("{}/{name}", self.name) }
    }

    pub(super) fn link(&self) -> Value {
        json!({"related": self.url})
    }
}

impl<'a> Listing<'a> {
    /// `parameter` is the part of the path that names one resource.
    pub(super) fn new(call: &'a Call, kind: &'static str, parameter: &str) -> Self {
        Self { is_single: call.given(parameter).is_some(), ..Self::list(call, kind) }
    }

    pub(super) fn list(call: &'a Call, kind: &'static str) -> Self {
        Self { call, kind, is_single: false, items: Vec::new(), room: Reservation::new(&call.proxy.responses) }
    }

    pub(super) fn single(call: &'a Call, kind: &'static str, address: &Address, fields: Value) -> Result<Reply> {
        let mut listing = Self { is_single: true, ..Self::list(call, kind) };
        listing.push(address, fields)?;
        listing.finish()
    }

    pub(super) fn push(&mut self, address: &Address, mut fields: Value) -> Result<()> {
        if self.items.len() > LISTING_BYTES_MAX {
            return Err(Code::Unprocessable
                .because(format_args!("The list exceeds {} MiB: ask for a part of it.", LISTING_BYTES_MAX >> 20)));
        }
        if let Some(members) = fields.as_object_mut() {
            members.insert("kind".to_owned(), self.kind.into());
            members.insert("cluster_id".to_owned(), self.call.proxy.broker.host().cluster_id().into());
            members.insert("metadata".to_owned(), json!({"self": address.url, "resource_name": address.name}));
        }
        if self.is_single {
            self.items.clear();
        }
        self.items.extend((!self.items.is_empty()).then_some(b','));
        json::write(&mut self.items, &fields);
        Ok(())
    }

    /// A list that grows over several requests to the cluster pays after each, since other lists grow meanwhile.
    pub(super) async fn pay(&mut self) -> Result<()> {
        self.room.grow_to(self.items.len()).await
    }

    pub(super) fn finish(mut self) -> Result<Reply> {
        if self.is_single {
            return if self.items.is_empty() { Err(not_found()) } else { Ok(Reply::bytes(self.items)) };
        }
        let metadata = json!({"self": format!("{}{}", self.call.base_url(), self.call.head.uri.path()), "next": null});
        let opening = format!(r#"{{"kind":"{}List","metadata":{metadata},"data":["#, self.kind);
        self.items.splice(..0, opening.into_bytes());
        self.items.extend_from_slice(b"]}");
        self.items.shrink_to_fit();
        Ok(Reply::bytes(self.items).paid_from(self.room))
    }
}
