//! The user's groups in a token's claims. A doubtful list fails the login, because a missing group could lift a denial.

use serde_json::{Map, Value};

const GROUPS_MAX: usize = 500;
/// As JSON. The list travels in cookies, and in the handshake of a service's connection to another node.
const LIST_BYTES_MAX: usize = 12 << 10;

/// `None` if the claim is absent. `claim` is a name, or a path with dots. The error says why the token is refused.
pub fn groups_in(claims: &Map<String, Value>, claim: &str) -> Result<Option<Vec<String>>, &'static str> {
    let list = match find(claims, claim) {
        Some(Value::Null) | None if is_left_out(claims, claim) => {
            return Err("the provider has left out the user's groups; let it send only those of this application");
        }
        Some(Value::Null) | None => return Ok(None),
        Some(list) => list,
    };

    let elements = list.as_array().map_or(std::slice::from_ref(list), Vec::as_slice);
    if elements.len() > GROUPS_MAX || list.to_string().len() > LIST_BYTES_MAX {
        return Err(
            "the user has more than 500 groups or 12 KiB of them; let the provider send only those of this application",
        );
    }
    let names: Option<_> = elements.iter().map(|name| name.as_str().map(str::to_owned)).collect();
    names.map(Some).ok_or("the claim in thalweg.oauth.groups.claim is neither a text nor a list of texts")
}

/// Names may have dots themselves, as Auth0's URLs and Keycloak's client ids do.
fn find<'a>(object: &'a Map<String, Value>, path: &str) -> Option<&'a Value> {
    let nested = |(at, _)| find(object.get(path.get(..at)?)?.as_object()?, path.get(at + 1..)?);
    object.get(path).or_else(|| path.match_indices('.').find_map(nested))
}

/// Entra refers to its directory for a user with more than 200 groups (OpenID Connect Core, 5.6.2).
fn is_left_out(claims: &Map<String, Value>, claim: &str) -> bool {
    claims.get("_claim_names").is_some_and(|names| names.get(claim).is_some())
        || claim == "groups" && claims.get("hasgroups").is_some_and(|has| *has == true || *has == "true")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn groups_are_found_where_providers_put_them_and_never_guessed() {
        for (claim, claims, expected) in [
            ("groups", json!({"groups": ["a", "b c"]}), Ok("a|b c")),
            ("groups", json!({"groups": "CN=a,OU=b"}), Ok("CN=a,OU=b")),
            ("https://a.example/g", json!({"https://a.example/g": ["a"]}), Ok("a")),
            ("access.my.app.roles", json!({"access": {"my.app": {"roles": ["a"]}}}), Ok("a")),
            ("groups", json!({"roles": ["a"]}), Ok("")),
            ("groups", json!({"groups": ["a", 7]}), Err(())),
            ("groups", json!({"_claim_names": {"groups": "src1"}}), Err(())),
            ("groups", json!({"groups": vec!["a"; 501]}), Err(())),
            ("groups", json!({"groups": "a".repeat(LIST_BYTES_MAX)}), Err(())),
        ] {
            let found = groups_in(claims.as_object().expect("an object"), claim);
            let joined = found.map(|groups| groups.unwrap_or_default().join("|"));
            assert_eq!(joined.as_deref().map_err(drop), expected, "{claims}");
        }
    }
}
