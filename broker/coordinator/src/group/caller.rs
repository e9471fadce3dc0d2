//! The context of a request, apart from its body.

use thalweg_model::security::acl::Rights;
use thalweg_protocol::StrBytes;

use crate::ReplyTo;
pub(crate) use crate::codec::own;

/// The origin of a request that waits for a reply of kind `K`.
#[derive(Clone, Debug)]
pub struct Caller<K> {
    /// Routes the response.
    pub token: ReplyTo<K>,
    /// The API version of the request: several errors depend on it.
    pub version: i16,
    /// `client.id` of the request header, empty if it had none.
    pub client_id: StrBytes,
    /// The address of the connection, in Java's form (`/127.0.0.1`), as DescribeGroups shows it.
    pub client_host: StrBytes,
    /// The client's regular expressions match only topics that it may describe.
    pub rights: Rights,
}
