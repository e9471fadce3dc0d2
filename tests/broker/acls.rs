//! Access rules, seen by clients that have some and by those that have none. Everybody is `User:ANONYMOUS` here; rules tell them
//! apart by their address: `127.0.0.1` may do everything, `::1` what a test allows it.
//!
//! With `THALWEG_TEST_ACLS=127.0.0.1:port,[::1]:port` another broker is asked, at two listeners of its own, as long as it has
//! `allow.everyone.if.no.acl.found=true` and no rules. The answers to those who may do nothing are printed either way: that is how
//! they are held against Apache Kafka's.

mod denied;
mod doors;
mod granted;
