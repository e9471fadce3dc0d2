//! Requests to a broker's schema registry.

use std::time::Duration;

use serde_json::{Value, json};

use crate::{Broker, Options};

pub const PATIENCE: Duration = Duration::from_secs(60);

pub fn options() -> Options {
    Options::default().with_registry()
}

/// The status and the JSON of a response. `None` if there was none.
pub fn try_ask(address: &str, line: &str, body: &Value) -> Option<(u16, Value)> {
    let (method, target) = line.split_once(' ').unwrap();
    let config = ureq::config::Config::builder().http_status_as_error(false).proxy(None).timeout_global(Some(PATIENCE));
    let request = ureq::http::Request::builder().method(method).uri(format!("http://{address}{target}"));
    let agent = config.build().new_agent();
    let response = match body {
        Value::Null => agent.run(request.body(()).unwrap()),
        body => agent.run(request.header("content-type", "application/json").body(body.to_string()).unwrap()),
    };
    let mut response = response.ok()?;
    let text = response.body_mut().with_config().limit(1 << 30).read_to_string().ok()?;
    Some((response.status().as_u16(), serde_json::from_str(&text).unwrap_or(text.into())))
}

#[track_caller]
pub fn ask(broker: &Broker, line: &str, body: &Value) -> Value {
    try_ask(broker.registry(), line, body).unwrap_or_else(|| panic!("{line}: {}", broker.log_tail())).1
}

#[track_caller]
pub fn get(broker: &Broker, target: &str) -> Value {
    ask(broker, &format!("GET {target}"), &Value::Null)
}

#[track_caller]
pub fn register(broker: &Broker, subject: &str, body: &Value) -> i32 {
    let answer = ask(broker, &format!("POST /subjects/{subject}/versions"), body);
    answer["id"].as_i64().unwrap_or_else(|| panic!("{answer}")).try_into().unwrap()
}

/// A request with an Avro record that has one `int`. Records of one name are compatible.
pub fn record(name: &str, doc: &str) -> Value {
    let schema = json!({ "type": "record", "name": name, "doc": doc, "fields": [{ "name": "level", "type": "int" }] });
    json!({ "schema": schema.to_string() })
}
