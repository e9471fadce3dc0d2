//! Who may do what, and how much: `thalweg user`, `acl`, `role`, `quota` and `token`.

pub(crate) mod acl;
pub(crate) mod quota;
mod rights;
pub(crate) mod role;
mod roles;
mod rules;
pub(crate) mod token;
mod unknown;
pub(crate) mod user;

/// The principal of a user's name. `User:alice` and `alice` mean the same.
fn principal(text: &str) -> Result<String, &'static str> {
    match text.strip_prefix("User:").unwrap_or(text) {
        "" => Err("a user has a name"),
        name => Ok(format!("User:{name}")),
    }
}
