//! Finds a delegation token by its secret. The metadata holds only ids, from which the secrets are derived.

use std::collections::HashMap;
use std::sync::Arc;

use futures::lock::Mutex;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use thalweg_model::metadata::DelegationToken;
use thalweg_model::security::sasl::TokenSettings;
use thalweg_reactor::unblock;

type Tokens = OrdMap<Arc<str>, Arc<DelegationToken>>;

/// The first quarter of a secret. It tells tokens apart, and is not enough to log in.
type Prefix = [u8; 16];

/// Shared by all cores. `delegation.token.secret.key` cannot change while the process runs.
#[derive(Default)]
pub(crate) struct TokenIndex(Arc<Mutex<Prefixes>>);

impl TokenIndex {
    /// Hashes only the tokens that came or went after the previous lookup, and does so on a worker thread.
    pub(crate) async fn find(
        &self,
        tokens: &Tokens,
        settings: &TokenSettings,
        secret: &[u8],
    ) -> Option<DelegationToken> {
        let prefix: Prefix = *secret.first_chunk()?;
        let mut prefixes = Arc::clone(&self.0).lock_owned().await;
        let current = tokens.clone();
        let key = settings.clone();
        let look_up = move || {
            prefixes.update(current, |id| key.hmac(id));
            prefixes.ids.get(&prefix).cloned()
        };

        let id = unblock(look_up).await.filter(|id| settings.is_secret_of(id, secret))?;
        tokens.get(&id).map(|token| DelegationToken::clone(token))
    }
}

#[derive(Default)]
struct Prefixes {
    indexed: Tokens,
    ids: HashMap<Prefix, Arc<str>>,
}

impl Prefixes {
    fn update(&mut self, tokens: Tokens, mut secret_of: impl FnMut(&str) -> Vec<u8>) {
        let mut prefix_of = |id: &str| -> Prefix { secret_of(id).first_chunk().copied().unwrap_or_default() };
        for change in self.indexed.diff(&tokens) {
            match change {
                DiffItem::Add(id, _) => drop(self.ids.insert(prefix_of(id), Arc::clone(id))),
                DiffItem::Remove(id, _) => drop(self.ids.remove(&prefix_of(id))),
                DiffItem::Update { .. } => {}
            }
        }
        self.indexed = tokens;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(tokens: &mut Tokens, number: usize, expiry_timestamp_ms: i64) {
        let token = DelegationToken {
            token_id: format!("{number:016}"),
            owner: String::new(),
            requester: String::new(),
            renewers: Vec::new(),
            issue_timestamp_ms: 0,
            max_timestamp_ms: 0,
            expiry_timestamp_ms,
        };
        tokens.insert(token.token_id.as_str().into(), Arc::new(token));
    }

    #[test]
    fn a_lookup_hashes_only_the_tokens_that_came_or_went() {
        let mut prefixes = Prefixes::default();
        let mut hashes_for = |tokens: &Tokens| {
            let mut hashes = 0;
            prefixes.update(tokens.clone(), |id| {
                hashes += 1;
                id.as_bytes().to_vec()
            });
            assert_eq!(prefixes.ids.len(), tokens.len());
            assert!(tokens.keys().all(|id| prefixes.ids.get(id.as_bytes()) == Some(id)));
            hashes
        };

        let mut tokens = Tokens::new();
        (0..5000).for_each(|number| put(&mut tokens, number, 0));
        assert_eq!(hashes_for(&tokens), 5000);
        put(&mut tokens, 7, 1);
        assert_eq!(hashes_for(&tokens), 0, "a renewal keeps the secret");

        let earlier = tokens.clone();
        put(&mut tokens, 5000, 0);
        tokens.remove("0000000000000007");
        assert_eq!(hashes_for(&tokens), 2);
        assert_eq!(hashes_for(&earlier), 2, "another core's image may be older");
    }
}
