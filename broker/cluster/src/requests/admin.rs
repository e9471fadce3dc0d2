//! The admin API's JSON. Requests carry its messages too, and each crate that calls `serde_json` for them compiles
//! its own copy of their 300 kB of code.

use thalweg_messages::admin::{AdminReply, AdminRequest};

pub fn decode_request(json: &[u8]) -> serde_json::Result<AdminRequest> {
    serde_json::from_slice(json)
}

pub fn encode_reply(reply: &AdminReply) -> serde_json::Result<Vec<u8>> {
    serde_json::to_vec(reply)
}
