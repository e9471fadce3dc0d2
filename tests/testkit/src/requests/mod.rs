//! Clients that send exactly the requests that a test names, and a provider of OAuth tokens for them.

pub mod asker;
pub mod consumer;
pub mod provider;
pub mod quotas;
pub mod records;
pub mod registry;
pub mod share_member;
pub mod speaker;
pub mod tls_client;
pub mod wire;
