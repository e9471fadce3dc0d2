//! The steps of every change: a form, a review of what it will do, and the change itself. They need no script.
//!
//! The last step plans again, and applies only the plan that was [reviewed](super::Review).

use std::time::Duration;

use askama::Template;
use futures::future::LocalBoxFuture;
use hyper::StatusCode;
use thalweg_messages::loss::Losses;

use super::{Command, Html, Link, Notice, Page, clipped, losses, prose};
use crate::http::Reply;
use crate::http::cookies::Cookie;
use crate::params::Params;
use crate::problem::{Problem, Result};
use crate::visit::Visit;

/// A longer command, such as one with a large record, is left out.
const COMMAND_BYTES_MAX: usize = 16 << 10;

#[derive(Clone, Template)]
#[template(path = "field.html")]
pub(crate) struct Field {
    name: &'static str,
    label: String,
    kind: Kind,
    hint: Option<Html>,
    value: String,
    is_required: bool,
}

#[derive(Clone)]
enum Kind {
    /// With the type of the input.
    Input(&'static str),
    Area,
    /// Values and their labels.
    Choice(Vec<(String, String)>),
    Check,
}

impl Field {
    /// The names of all passwords. No page may show their values.
    pub(crate) const SECRETS: [&str; 2] = ["password", "again"];

    pub(crate) fn text(name: &'static str, label: &str) -> Self {
        let (label, kind) = (label.to_owned(), Kind::Input("text"));
        Self { name, label, kind, hint: None, value: String::new(), is_required: false }
    }

    pub(crate) fn number(name: &'static str, label: &str) -> Self {
        Self { kind: Kind::Input("number"), ..Self::text(name, label) }
    }

    pub(crate) fn password(name: &'static str, label: &str) -> Self {
        assert!(Self::SECRETS.contains(&name), "{name} is not listed as a secret");
        Self { kind: Kind::Input("password"), ..Self::text(name, label).required() }
    }

    pub(crate) fn file(name: &'static str, label: &str) -> Self {
        Self { kind: Kind::Input("file"), ..Self::text(name, label).required() }
    }

    pub(crate) fn area(name: &'static str, label: &str) -> Self {
        Self { kind: Kind::Area, ..Self::text(name, label) }
    }

    pub(crate) fn check(name: &'static str, label: &str) -> Self {
        Self { kind: Kind::Check, ..Self::text(name, label) }
    }

    pub(crate) fn choice<'a>(
        name: &'static str,
        label: &str,
        options: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Self {
        let options = options.into_iter().map(|(value, label)| (value.to_owned(), label.to_owned()));
        Self { kind: Kind::Choice(options.collect()), ..Self::text(name, label) }
    }

    pub(crate) fn hint(self, hint: &str) -> Self {
        Self { hint: (!hint.is_empty()).then(|| prose(hint)), ..self }
    }

    /// The value until the visitor sends another.
    pub(crate) fn value(self, value: impl ToString) -> Self {
        Self { value: value.to_string(), ..self }
    }

    pub(crate) fn required(self) -> Self {
        Self { is_required: true, ..self }
    }

    /// A password is never sent back.
    pub(crate) fn filled(mut self, params: &Params) -> Html {
        if let Some(sent) = params.raw(self.name).filter(|_| !matches!(self.kind, Kind::Input("password" | "file"))) {
            sent.clone_into(&mut self.value);
        }
        Html::of(&self)
    }
}

pub(crate) struct Form {
    title: String,
    /// The label of the last button.
    verb: &'static str,
    /// The page that the change belongs to.
    back: Link,
    fields: Vec<Field>,
}

/// What a change will do.
pub(crate) struct Plan<'a> {
    effects: Vec<Html>,
    details: Vec<Html>,
    /// Shown, but no part of what is confirmed.
    forecast: Option<Html>,
    /// Each of their kinds has a checkbox.
    losses: Losses,
    command: Command,
    /// The name that the visitor must type.
    confirms: Option<String>,
    /// Asked for in the review, so that they never stand in a page.
    secrets: Vec<Field>,
    apply: LocalBoxFuture<'a, Result<Done>>,
}

pub(crate) struct Done {
    pub(crate) message: String,
    /// The next page, if it is not the form's own way back.
    pub(crate) next: Option<String>,
}

impl Done {
    pub(crate) fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), next: None }
    }

    pub(crate) fn then(self, next: impl Into<String>) -> Self {
        Self { next: Some(next.into()), ..self }
    }
}

impl<'a> Plan<'a> {
    pub(crate) fn new(command: Command, apply: impl Future<Output = Result<Done>> + 'a) -> Self {
        Self {
            effects: Vec::new(),
            details: Vec::new(),
            forecast: None,
            losses: Losses::default(),
            command,
            confirms: None,
            secrets: Vec::new(),
            apply: Box::pin(apply),
        }
    }

    pub(crate) fn effect(self, sentence: impl AsRef<str>) -> Self {
        self.effects(Some(sentence))
    }

    pub(crate) fn effects(mut self, sentences: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        self.effects.extend(sentences.into_iter().map(|sentence| prose(sentence.as_ref())));
        self
    }

    pub(crate) fn details(mut self, details: impl IntoIterator<Item = Html>) -> Self {
        self.details.extend(details);
        self
    }

    /// For details that can differ each time they are worked out.
    pub(crate) fn forecast(self, forecast: Option<Html>) -> Self {
        Self { forecast, ..self }
    }

    /// Losses beyond the change's own purpose, which the visitor must accept.
    pub(crate) fn losses(self, losses: Losses) -> Self {
        Self { losses, ..self }
    }

    /// Marks it as destructive. A name that cannot be typed is asked for as it is shown.
    pub(crate) fn confirms(self, name: &str) -> Self {
        Self { confirms: Some(clipped(name, 200).trim().trim_end_matches('…').to_owned()), ..self }
    }

    pub(crate) fn secret(mut self, field: Field) -> Self {
        self.secrets.push(field);
        self
    }
}

#[derive(Template)]
#[template(path = "form.html")]
struct Editing<'a> {
    form: &'a Form,
    visit: &'a Visit,
    fields: Vec<Html>,
}

#[derive(Template)]
#[template(path = "review.html")]
struct Reviewing<'a> {
    form: &'a Form,
    visit: &'a Visit,
    plan: &'a Plan<'a>,
    command: Option<String>,
    reviewed: String,
    hidden: Vec<(&'static str, &'a str)>,
    secrets: Vec<Html>,
    losses: Option<Html>,
    checkboxes: Vec<Html>,
}

impl Form {
    pub(crate) fn new(title: impl Into<String>, verb: &'static str, back: Link) -> Self {
        Self { title: title.into(), verb, back, fields: Vec::new() }
    }

    pub(crate) fn field(self, field: Field) -> Self {
        self.fields([field])
    }

    pub(crate) fn fields(mut self, fields: impl IntoIterator<Item = Field>) -> Self {
        self.fields.extend(fields);
        self
    }

    /// Runs the step that the visitor has reached. `plan` must change nothing.
    pub(crate) async fn run<'a>(
        self,
        visit: &'a Visit,
        plan: impl Future<Output = Result<Plan<'a>>> + 'a,
    ) -> Result<Reply> {
        self.step(visit, Box::pin(plan)).await
    }

    async fn step<'a>(&self, visit: &'a Visit, plan: LocalBoxFuture<'a, Result<Plan<'a>>>) -> Result<Reply> {
        let step = visit.form.get("step");
        if !self.fields.is_empty() && step.is_none_or(|step| step == "edit") {
            return Ok(self.edit(visit, None));
        }
        let mut plan = match plan.await.and_then(|plan| self.check_all_used(&visit.form).map(|()| plan)) {
            Ok(plan) => plan,
            Err(problem) => return Ok(self.edit(visit, Some(&problem))),
        };
        visit.review.depends_on(&(&plan.effects, &plan.details, plan.command.to_string()));
        if step != Some("apply") {
            return Ok(self.review(visit, &plan, None));
        }
        let applied = match &plan.confirms {
            _ if visit.review.has_changed() => Err(Problem::new(
                StatusCode::CONFLICT,
                "This is no longer what you reviewed. Nothing was changed.",
            )
            .hint(
                "Something was changed, or deleted and created again, in the meantime. Below is what would happen now.",
            )),
            Some(name) if visit.form.get("confirm").unwrap_or_default() != name => {
                Err(Problem::invalid(format!("Type `{name}` to confirm. Nothing was changed.")))
            }
            _ => match losses::check(&visit.form, &plan.losses) {
                Ok(()) => plan.apply.as_mut().await,
                Err(unaccepted) => Err(unaccepted),
            },
        };
        Ok(match applied {
            Ok(Done { message, next }) => {
                let reply =
                    Reply::redirect(&format!("{}{}", visit.console.base, next.as_ref().unwrap_or(&self.back.href)));
                Cookie::Outcome.set(&visit.console, reply, &clipped(&message, 300), Some(Duration::from_secs(60)))
            }
            Err(problem) => self.review(visit, &plan, Some(&problem)),
        })
    }

    /// A plan that has not read what the visitor has typed would do something else than the visitor expects.
    fn check_all_used(&self, form: &Params) -> Result<()> {
        let mut typed =
            self.fields.iter().filter(|field| matches!(field.kind, Kind::Input("text" | "number") | Kind::Area));
        let is_ignored = |field: &&Field| {
            !form.was_read(field.name) && form.get(field.name).is_some_and(|text| text != field.value.trim())
        };
        match typed.find(is_ignored) {
            Some(field) => Err(Problem::invalid(format!("`{}` would have no effect with these choices.", field.label))
                .hint("Empty that field, or choose what uses it.")),
            None => Ok(()),
        }
    }

    fn edit(&self, visit: &Visit, problem: Option<&Problem>) -> Reply {
        let sent = if visit.is_post { &visit.form } else { &visit.query };
        let fields = self.fields.iter().map(|field| field.clone().filled(sent)).collect();
        self.page(visit, problem, Html::of(&Editing { form: self, visit, fields }))
    }

    fn review(&self, visit: &Visit, plan: &Plan<'_>, problem: Option<&Problem>) -> Reply {
        let view = Reviewing {
            form: self,
            visit,
            plan,
            command: Some(plan.command.to_string()).filter(|command| command.len() <= COMMAND_BYTES_MAX),
            reviewed: visit.review.field(),
            hidden: self.fields.iter().filter_map(|field| Some((field.name, visit.form.raw(field.name)?))).collect(),
            secrets: plan.secrets.iter().map(Html::of).collect(),
            losses: losses::table(visit, &plan.losses),
            checkboxes: losses::checkboxes(&plan.losses).map(|checkbox| Html::of(&checkbox)).collect(),
        };
        self.page(visit, problem, Html::of(&view))
    }

    fn page(&self, visit: &Visit, problem: Option<&Problem>, form: Html) -> Reply {
        let page = Page::new(&self.title).under(self.back.clone()).notices(problem.map(Notice::from)).block(form);
        page.reply(visit).status(problem.map_or(StatusCode::OK, |problem| problem.status))
    }

    fn has_file(&self) -> bool {
        self.fields.iter().any(|field| matches!(field.kind, Kind::Input("file")))
    }
}

#[derive(Template)]
#[template(path = "query.html")]
struct Querying<'a> {
    path: &'a str,
    fields: Vec<Html>,
    verb: &'a str,
}

/// A form that only changes the page's address.
pub(crate) fn query_form(visit: &Visit, verb: &str, fields: impl IntoIterator<Item = Field>) -> Html {
    let fields = fields.into_iter().map(|field| field.filled(&visit.query)).collect();
    Html::of(&Querying { path: &visit.path, fields, verb })
}
