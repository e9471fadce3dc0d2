//! A listener's login module, from `sasl.jaas.config`.

use std::collections::BTreeMap;

use thalweg_protocol::jaas::Entry;

use super::Secret;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LoginModule {
    pub class: String,
    pub options: BTreeMap<String, Secret>,
}

impl LoginModule {
    /// Errors never include an option's value.
    pub fn parse(text: &str) -> Result<Self, String> {
        let Entry { class, options } = Entry::parse(text)?;
        let options = options.into_iter().map(|(key, value)| (key, Secret::new(value)));
        Ok(Self { class, options: options.collect() })
    }

    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(Secret::reveal)
    }
}
