//! Checking and registering a version, and setting a level of compatibility.

use serde::Deserialize;
use serde_json::{Value, json};

use super::{Reference, is_served, level, path, readable, texts, version};
use crate::http::Reply;
use crate::params::escaped;
use crate::problem::{Problem, Result};
use crate::ui::{Command, Done, Field, Form, Link, Plan};
use crate::visit::Visit;

pub(super) const FORMATS: [(&str, &str); 3] = [("AVRO", "Avro"), ("PROTOBUF", "Protobuf"), ("JSON", "JSON Schema")];

const LEVELS: [(&str, &str); 7] = [
    ("BACKWARD", "can read records of the previous version"),
    ("BACKWARD_TRANSITIVE", "can read records of all earlier versions"),
    ("FORWARD", "writes records that the previous version can read"),
    ("FORWARD_TRANSITIVE", "writes records that all earlier versions can read"),
    ("FULL", "and the previous one can read each other's records"),
    ("FULL_TRANSITIVE", "and all earlier ones can read each other's records"),
    ("NONE", "is not compared with earlier ones"),
];
const REASONS_MAX: usize = 20;

#[derive(Deserialize)]
struct Verdict {
    is_compatible: bool,
    messages: Vec<String>,
}

fn back(visit: &Visit) -> Result<(Link, &str)> {
    if !is_served(visit) {
        return Err(Problem::invalid("This node serves no schema registry.").hint("Set `thalweg.registry.listener`."));
    }
    Ok(visit.query.get("subject").map_or((Link::new("Schemas", "schemas"), ""), |it| (Link::new(it, path(it)), it)))
}

fn reference((name, target): &(&str, &str)) -> Result<Reference> {
    let parsed = target.rsplit_once(':').and_then(|(subject, version)| Some((subject, version.parse().ok()?)));
    let (subject, version) =
        parsed.ok_or_else(|| Problem::invalid(format!("`{name}={target}` is not NAME=SUBJECT:VERSION.")))?;
    Ok(Reference { name: (*name).to_owned(), subject: subject.to_owned(), version })
}

/// The review is the check.
pub(crate) async fn register(visit: &Visit) -> Result<Reply> {
    let (back, subject) = back(visit)?;
    let latest = if subject.is_empty() { None } else { version(visit, subject, "latest").await.ok() };
    let references =
        latest.iter().flat_map(|it| &it.references).map(|it| format!("{}={}:{}\n", it.name, it.subject, it.version));
    let text = match &latest {
        Some(latest) => readable(visit, &latest.schema).await.0,
        None => String::new(),
    };
    Form::new("Register a schema", "Register", back)
        .field(Field::text("subject", "Subject").required().hint("`TOPIC-value` or `TOPIC-key`, for most serializers."))
        .field(Field::choice("format", "Format", FORMATS).value(latest.as_ref().map_or("", |it| &it.schema_type)))
        .field(Field::area("schema", "Schema").required().value(text))
        .field(
            Field::area("references", "References")
                .value(references.collect::<String>())
                .hint("One `NAME=SUBJECT:VERSION` on each line."),
        )
        .run(visit, plan_registration(visit))
        .await
}

async fn plan_registration(visit: &Visit) -> Result<Plan<'_>> {
    let (subject, format, schema) =
        (visit.form.required("subject")?, visit.form.required("format")?, visit.form.required("schema")?);
    let named = visit.form.pairs("references")?;
    let references = named.iter().map(reference).collect::<Result<Vec<_>>>()?;
    let body = json!({"schemaType": format, "schema": schema, "references": references}).to_string().into_bytes();
    let target = format!("subjects/{}/versions", escaped(subject));
    let verdict: Verdict =
        visit.registry("POST", &format!("compatibility/{target}?verbose=true"), body.clone()).await?;
    let (level, latest) = (level(visit, subject).await?, version(visit, subject, "latest").await.ok());
    if !verdict.is_compatible {
        return Err(refusal(&verdict.messages, subject, &level));
    }
    let effect = match &latest {
        Some(_) => format!(
            "The schema is compatible under `{level}`. It becomes the next version of `{subject}`, unless it is one already."
        ),
        None => format!("The schema is valid. It becomes the first version of `{subject}`."),
    };
    let mut differences = None;
    if let Some(latest) = &latest {
        visit.review.depends_on(&(latest.version, latest.id));
        let title = format!("Differences from version {}", latest.version);
        differences =
            Some(texts::differences(visit, title, (&latest.schema, &latest.references), (schema, &references)).await);
    }
    let command = Command::new("schema register")
        .operand(subject)
        .operand("FILE")
        .option("--type", [format.to_lowercase()])
        .option("--reference", named.iter().map(|(name, target)| format!("{name}={target}")));
    let apply = async move {
        let stored: Value = visit.registry("POST", &target, body).await?;
        Ok(Done::new(format!("The schema is registered with id {}.", stored.get("id").unwrap_or(&Value::Null)))
            .then(path(subject)))
    };
    Ok(Plan::new(command, apply).effect(effect).forecast(differences))
}

/// Confluent's reasons are `{errorType:…, description:'…', additionalInfo:…}`, followed by the old schema and the settings.
fn refusal(messages: &[String], subject: &str, level: &str) -> Problem {
    let described = messages.iter().filter_map(|message| {
        let rest = message.split_once("description:")?.1;
        let reason = rest.split(", additionalInfo:").next()?;
        Some(reason.trim_start_matches([' ', '\'', '"']).trim_end_matches(['}', '\'', '"']))
    });
    match described.take(REASONS_MAX).collect::<Vec<_>>() {
        reasons if reasons.is_empty() => {
            Problem::invalid("The schema is refused.").hint(messages.first().cloned().unwrap_or_default())
        }
        reasons => Problem::invalid(format!("The schema is not compatible with `{subject}` under `{level}`."))
            .hint(reasons.join("\n")),
    }
}

pub(crate) async fn set_level(visit: &Visit) -> Result<Reply> {
    let (back, subject) = back(visit)?;
    let (before, target) = (level(visit, subject).await?, format!("config/{}", escaped(subject)));
    let owner =
        if subject.is_empty() { "subjects without a level of their own".to_owned() } else { format!("`{subject}`") };
    let plan = async {
        let chosen = LEVELS.iter().find(|(level, _)| visit.form.get("level") == Some(level));
        let level = chosen.map(|(level, _)| *level);
        let command = Command::new("schema level").operands((!subject.is_empty()).then_some(subject));
        let target = &target;
        let apply = async move {
            visit.registry::<Value>("PUT", target, json!({"compatibility": level}).to_string().into_bytes()).await?;
            Ok(Done::new("The compatibility is set."))
        };
        Ok(Plan::new(command.option("--set", level).flag("--unset", level.is_none()), apply)
            .effect(format!(
                "The level of {owner} changes from `{before}` to {}.",
                level.map_or("the default".to_owned(), |it| format!("`{it}`"))
            ))
            .effects(chosen.map(|(_, rule)| format!("A later version {rule}. Stored versions are not checked again."))))
    };
    let levels = LEVELS
        .iter()
        .map(|(level, _)| (*level, *level))
        .chain((!subject.is_empty()).then_some(("", "The registry's default")));
    Form::new("Set the compatibility", "Set compatibility", back)
        .field(Field::choice("level", "Level", levels).value(&before))
        .run(visit, plan)
        .await
}
