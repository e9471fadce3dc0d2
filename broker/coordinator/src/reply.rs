//! The types of replies.
//!
//! A shard's effects hold replies of all kinds in one enum, its `Response`. A request arrives with a [`ReplyTo`], which
//! names one kind. The compiler thus checks that the shard sends the type that the caller waits for.

use std::marker::PhantomData;

use crate::{Effect, ReplyToken};

/// One kind of reply of a shard.
pub trait ReplyKind: 'static {
    /// The shard's enum of all its replies.
    type Response;
    /// The value that the caller receives.
    type Body: Send + 'static;

    fn wrap(body: Self::Body) -> Self::Response;

    /// The inverse of [`Self::wrap`]. Returns `None` for a reply of another kind.
    fn body_of(response: Self::Response) -> Option<Self::Body>;
}

/// The address of a request that waits for a reply of kind `K`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReplyTo<K> {
    token: ReplyToken,
    kind: PhantomData<fn() -> K>,
}

impl<K> From<ReplyToken> for ReplyTo<K> {
    fn from(token: ReplyToken) -> Self {
        Self { token, kind: PhantomData }
    }
}

impl<K: ReplyKind> ReplyTo<K> {
    /// Addresses a reply to this request.
    pub(crate) fn with(self, body: K::Body) -> Reply<K::Response> {
        Reply { token: self.token, response: K::wrap(body) }
    }
}

impl<Response: ReplyKind<Response = Response>> ReplyTo<Response> {
    /// Chooses the kind for a request that accepts every reply of its shard.
    #[must_use]
    pub fn narrow<K: ReplyKind<Response = Response>>(self) -> ReplyTo<K> {
        self.token.into()
    }
}

/// A reply with its address. Only [`ReplyTo::with`] creates one, so its kind is the one that the request waits for.
#[derive(Debug)]
pub(crate) struct Reply<Response> {
    token: ReplyToken,
    response: Response,
}

impl<Response> Reply<Response> {
    /// Changes the reply's body. `change` must keep its kind.
    pub(crate) fn map(self, change: impl FnOnce(Response) -> Response) -> Self {
        Self { token: self.token, response: change(self.response) }
    }

    pub(crate) fn into_effect<Errand>(self) -> Effect<Response, Errand> {
        Effect::Reply { token: self.token, response: Box::new(self.response) }
    }
}

/// Declares a shard's enum of replies, and a module `replies` with a [`ReplyKind`] for each variant. The enum is a kind
/// too, for a request that accepts any variant.
macro_rules! declare_replies {
    (
        $(#[$attribute:meta])*
        pub enum $response:ident {
            $($(#[$doc:meta])* $kind:ident($body:ty),)*
        }
    ) => {
        $(#[$attribute])*
        pub enum $response {
            $($(#[$doc])* $kind($body),)*
        }

        /// The kinds of reply, one for each variant of the shard's response.
        pub mod replies {
            $(
                $(#[$doc])*
                #[derive(Clone, Copy, PartialEq, Eq, Debug)]
                pub struct $kind;
            )*
        }

        $(
            impl $crate::ReplyKind for replies::$kind {
                type Response = $response;
                type Body = $body;

                fn wrap(body: $body) -> $response {
                    $response::$kind(body)
                }

                fn body_of(response: $response) -> Option<$body> {
                    if let $response::$kind(body) = response { Some(body) } else { None }
                }
            }
        )*

        impl $crate::ReplyKind for $response {
            type Response = Self;
            type Body = Self;

            fn wrap(body: Self) -> Self {
                body
            }

            fn body_of(response: Self) -> Option<Self> {
                Some(response)
            }
        }
    };
}

pub(crate) use declare_replies;
