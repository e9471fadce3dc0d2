//! From JSON to types.

use std::collections::{HashMap, HashSet};

use indexmap::{IndexMap, IndexSet};

use super::{Avro, Field, Kind, Logical, Name, Naming, Type, TypeId};
use crate::error::invalid;
use crate::json::{self, Dialect, Json, Members, Number};
use crate::limits::{NAME_BYTES_MAX, Walk};
use crate::{Import, Result, Rigor};

/// Members that are no properties, on whatever type they stand.
const TYPE_KEYWORDS: &[&str] =
    &["type", "name", "namespace", "doc", "aliases", "fields", "symbols", "items", "values", "size"];
const FIELD_KEYWORDS: &[&str] = &["name", "type", "doc", "default", "order", "aliases"];

pub(crate) fn parse(text: &str, imports: &[Import<'_>], rigor: Rigor) -> Result<Avro> {
    let avro = Avro { types: Vec::new(), root: TypeId(0), imported: Vec::new(), width: std::sync::OnceLock::new() };
    let mut parser = Parser { avro, names: HashMap::new(), defined: HashSet::new(), rigor };
    for import in imports {
        let root = parser.document(import.text).map_err(|error| invalid!("in reference {:.200}: {error}", import.name));
        parser.avro.imported.push(root?);
    }
    parser.avro.root = parser.document(text)?;
    if rigor == Rigor::New {
        parser.avro.check_defaults()?;
    }
    Ok(parser.avro)
}

struct Parser {
    avro: Avro,
    names: HashMap<Name, TypeId>,
    /// The names whose definition has begun.
    defined: HashSet<Name>,
    rigor: Rigor,
}

impl Parser {
    fn document(&mut self, text: &str) -> Result<TypeId> {
        let mut json = json::parse(text, Dialect::AVRO)?;
        json.respell(Number::through_double);
        let known = self.avro.types.len();
        let root = self.schema(&json, None)?;
        match self.avro.types.iter().skip(known).find(|one| matches!(one.kind, Kind::Pending)) {
            Some(one) => Err(invalid!("the type {} is not defined: define it, or add a reference to it", one.label())),
            // Java takes the first definition of the root's name.
            None => Ok(self.avro[root].name().and_then(|name| self.names.get(name)).map_or(root, |&first| first)),
        }
    }

    fn add(&mut self, one: Type) -> TypeId {
        self.avro.types.push(one);
        TypeId(self.avro.types.len() - 1)
    }

    /// The place of a name, which may be used before its definition.
    fn slot(&mut self, name: &Name) -> TypeId {
        if let Some(&id) = self.names.get(name) {
            return id;
        }
        let naming = Naming { name: name.clone(), doc: None, aliases: IndexSet::new() };
        let id = self.add(Type::new(Kind::Pending, Some(naming), Members::new()));
        self.names.insert(name.clone(), id);
        id
    }

    fn schema(&mut self, json: &Json, namespace: Option<&str>) -> Result<TypeId> {
        let (kind, properties) = match json {
            Json::String(word) => match Kind::primitive(word) {
                Some(kind) => (kind, Members::new()),
                None => return Ok(self.reference(word, namespace)),
            },
            Json::Array(branches) => (self.union(branches, namespace)?, Members::new()),
            Json::Object(members) => {
                let kind = match required_text(json, "type", "a schema")? {
                    "record" | "error" | "enum" | "fixed" => return self.named(json, members, namespace),
                    "array" => Kind::Array(self.schema(required(json, "items", "an array")?, namespace)?),
                    "map" => Kind::Map(self.schema(required(json, "values", "a map")?, namespace)?),
                    word => Kind::primitive(word).ok_or_else(|| {
                        invalid!("\"type\" is {word:.200}: use a primitive, record, enum, array, map or fixed")
                    })?,
                };
                (kind, properties(members, |name| TYPE_KEYWORDS.contains(&name)))
            }
            other => return Err(invalid!("{} is no Avro schema: use a name, an object or an array", other.brief())),
        };
        Ok(self.add(Type::new(kind, None, properties)))
    }

    fn reference(&mut self, word: &str, namespace: Option<&str>) -> TypeId {
        let (name, bare) = (Name::within(word, namespace), Name(word.to_owned()));
        // Java knows only the types whose definitions have ended, and looks outside the namespace before it waits.
        let is_complete = |name| self.names.get(name).is_some_and(|&id| !matches!(self.avro[id].kind, Kind::Pending));
        let falls_back = !is_complete(&name) && is_complete(&bare);
        self.slot(if falls_back { &bare } else { &name })
    }

    fn union(&mut self, branches: &[Json], namespace: Option<&str>) -> Result<Kind> {
        let branches = branches.iter().map(|branch| self.schema(branch, namespace)).collect::<Result<Vec<_>>>()?;
        let mut labels = HashSet::new();
        for branch in branches.iter().map(|&id| &self.avro[id]) {
            if matches!(branch.kind, Kind::Union(_)) {
                return Err(invalid!("a union holds another union: list all branches in one"));
            }
            if !labels.insert(branch.label()) {
                return Err(invalid!("a union holds {} twice", branch.label()));
            }
        }
        Ok(Kind::Union(branches))
    }

    fn named(&mut self, json: &Json, members: &Members, namespace: Option<&str>) -> Result<TypeId> {
        let naming = self.naming(json, namespace)?;
        let id = self.slot(&naming.name);
        let is_first = self.defined.insert(naming.name.clone());
        let kind = match text(json, "type") {
            Some("enum") => self.symbols(json, &naming.name)?,
            Some("fixed") => {
                let size = json.get("size").and_then(Json::as_i64).filter(|size| (0..0x7fff_fff8).contains(size));
                Kind::Fixed(size.ok_or_else(|| invalid!("fixed {} needs a \"size\" in bytes", naming.name.0))? as usize)
            }
            word => Kind::Record { fields: self.fields(json, &naming.name)?, is_error: word == Some("error") },
        };
        let is_enum = matches!(kind, Kind::Enum { .. });
        let properties = properties(members, |name| TYPE_KEYWORDS.contains(&name) || (is_enum && name == "default"));
        let definition = Type::new(kind, Some(naming), properties);
        if let Some(slot) = self.avro.types.get_mut(id.0).filter(|_| is_first) {
            *slot = definition;
            Ok(id)
        } else if self.avro.is_same(&self.avro[id], &definition) {
            // A repeated definition keeps its own doc and aliases, as in Java.
            Ok(self.add(definition))
        } else {
            Err(invalid!("{} is defined twice: refer to it by name the second time", definition.label()))
        }
    }

    fn naming(&self, json: &Json, enclosing: Option<&str>) -> Result<Naming> {
        let name = Name::within(required_text(json, "name", "a named type")?, text(json, "namespace").or(enclosing));
        if name.0.len() > NAME_BYTES_MAX {
            return Err(invalid!("the name {:.60}… is longer than {NAME_BYTES_MAX} bytes", name.0));
        }
        self.check_name(name.simple())?;
        if self.rigor == Rigor::New {
            name.0.split('.').try_for_each(|part| self.check_name(part))?;
        }
        if Kind::primitive(&name.0).is_some() {
            return Err(invalid!("a type cannot be named {}", name.0));
        }
        let aliases: IndexSet<_> = aliases(json)?.iter().map(|alias| Name::within(alias, name.namespace())).collect();
        if self.rigor == Rigor::New {
            aliases.iter().try_for_each(|alias| self.check_name(alias.simple()))?;
        }
        Ok(Naming { name, doc: text(json, "doc").map(str::to_owned), aliases })
    }

    fn check_name(&self, name: &str) -> Result<()> {
        let allowed = |character: char| character.is_ascii() || self.rigor == Rigor::Stored;
        let is_valid = name.starts_with(|first: char| first == '_' || first.is_alphabetic())
            && name.chars().all(|character| character == '_' || (character.is_alphanumeric() && allowed(character)));
        is_valid.then_some(()).ok_or_else(|| {
            invalid!("\"{name:.200}\" is no Avro name: use letters, digits and '_', and begin with no digit")
        })
    }

    fn symbols(&self, json: &Json, name: &Name) -> Result<Kind> {
        let listed = json.get("symbols").and_then(Json::as_array);
        let mut symbols = IndexSet::new();
        for symbol in listed.ok_or_else(|| invalid!("enum {} needs an array \"symbols\"", name.0))? {
            let symbol = symbol.as_str().ok_or_else(|| invalid!("a symbol of {} is no string", name.0))?;
            self.check_name(symbol)?;
            if !symbols.insert(symbol.to_owned()) {
                return Err(invalid!("enum {} has the symbol {symbol:.200} twice", name.0));
            }
        }
        match text(json, "default") {
            Some(default) if !symbols.contains(default) => {
                Err(invalid!("the default {default:.200} is no symbol of enum {}", name.0))
            }
            default => Ok(Kind::Enum { symbols, default: default.map(str::to_owned) }),
        }
    }

    fn fields(&mut self, json: &Json, record: &Name) -> Result<IndexMap<String, Field>> {
        let listed = json.get("fields").and_then(Json::as_array);
        let mut fields = IndexMap::new();
        for field in listed.ok_or_else(|| invalid!("record {} needs an array \"fields\"", record.0))? {
            let name = required_text(field, "name", "a field")?;
            self.check_name(name)?;
            let kind = self.schema(required(field, "type", "a field")?, record.namespace())?;
            if fields.insert(name.to_owned(), self.field(field, kind)?).is_some() {
                return Err(invalid!("record {} has the field {name:.200} twice", record.0));
            }
        }
        Ok(fields)
    }

    fn field(&self, json: &Json, kind: TypeId) -> Result<Field> {
        let order = match json.get("order").map(|order| order.as_str().map(str::to_ascii_lowercase)) {
            None => None,
            Some(order) => match order.as_deref() {
                Some("ascending") => None,
                Some("descending") => Some("descending"),
                Some("ignore") => Some("ignore"),
                _ => return Err(invalid!("a field's \"order\" is ascending, descending or ignore")),
            },
        };
        let default = match (json.get("default"), &self.avro[kind].kind) {
            (Some(Json::String(text)), Kind::Float | Kind::Double) => {
                Some(Json::from_double(floating(text).ok_or_else(|| invalid!("the default {text:.60} is no number"))?))
            }
            (default, _) => default.cloned(),
        };
        let members = json.as_object().map(|members| properties(members, |name| FIELD_KEYWORDS.contains(&name)));
        let doc = text(json, "doc").map(str::to_owned);
        Ok(Field { kind, doc, default, order, aliases: aliases(json)?, properties: members.unwrap_or_default() })
    }
}

/// A number in quotes. Java reads "NaN" and "Infinity", but no other spelling of them.
pub(super) fn floating(text: &str) -> Option<f64> {
    let is_word = matches!(text.trim().trim_start_matches(['+', '-']), "NaN" | "Infinity");
    text.trim().parse().ok().filter(|number: &f64| number.is_finite() || is_word)
}

impl Type {
    fn new(kind: Kind, naming: Option<Naming>, properties: Members) -> Self {
        Self { logical: Logical::of(&kind, &properties), kind, naming, properties }
    }
}

impl Avro {
    /// Whether a repeated definition agrees with the first. Docs and aliases may differ.
    fn is_same(&self, one: &Type, other: &Type) -> bool {
        let same = |&one: &TypeId, &other: &TypeId| {
            let (one, other) = (&self[one], &self[other]);
            if one.naming.is_some() { one.name() == other.name() } else { self.is_same(one, other) }
        };
        let same_field = |((name, one), (other_name, other)): ((&String, &Field), (&String, &Field))| {
            (name, &one.default, one.order, &one.properties)
                == (other_name, &other.default, other.order, &other.properties)
                && same(&one.kind, &other.kind)
        };
        one.label() == other.label()
            && one.properties == other.properties
            && match (&one.kind, &other.kind) {
                (Kind::Array(one), Kind::Array(other)) | (Kind::Map(one), Kind::Map(other)) => same(one, other),
                (Kind::Union(one), Kind::Union(other)) => {
                    one.len() == other.len() && one.iter().zip(other).all(|(one, other)| same(one, other))
                }
                (Kind::Record { fields: one, .. }, Kind::Record { fields: other, .. }) => {
                    one.len() == other.len() && one.iter().zip(other).all(same_field)
                }
                (Kind::Enum { symbols: one, .. }, Kind::Enum { symbols: other, .. }) => one.iter().eq(other),
                (Kind::Fixed(one), Kind::Fixed(other)) => one == other,
                _ => one.naming.is_none() && other.naming.is_none(),
            }
    }

    fn check_defaults(&self) -> Result<()> {
        let mut walk = Walk::of_schema();
        for record in &self.types {
            let Kind::Record { fields, .. } = &record.kind else { continue };
            for (name, field) in fields {
                if let Some(default) = &field.default
                    && !self.has_valid_default(field, &mut walk)?
                {
                    let (default, record, kind) = (default.brief(), record.label(), self[field.kind].label());
                    return Err(invalid!("the default of {record}.{name:.200}, {default}, does not fit its {kind}"));
                }
            }
        }
        Ok(())
    }

    fn has_valid_default(&self, field: &Field, walk: &mut Walk) -> Result<bool> {
        match (&field.default, &self[field.kind].kind) {
            (None, _) => Ok(false),
            // Java reads "NaN" and "Infinity" only here, not within a union or another value.
            (Some(Json::String(_)), Kind::Float | Kind::Double) => Ok(true),
            (Some(default), _) => self.takes_default(field.kind, default, walk),
        }
    }

    fn takes_default(&self, id: TypeId, value: &Json, walk: &mut Walk) -> Result<bool> {
        walk.enter()?;
        let mut fits = true;
        match (&self[id].kind, value) {
            (Kind::Null, Json::Null) | (Kind::Boolean, Json::Bool(_)) => {}
            (Kind::String | Kind::Bytes | Kind::Enum { .. } | Kind::Fixed(_), Json::String(_)) => {}
            (Kind::Float | Kind::Double, Json::Number(_)) => {}
            (Kind::Int, _) => fits = value.as_i64().is_some_and(|number| i32::try_from(number).is_ok()),
            (Kind::Long, _) => fits = value.as_i64().is_some(),
            (Kind::Array(inner), Json::Array(items)) => {
                for item in items {
                    fits = fits && self.takes_default(*inner, item, walk)?;
                }
            }
            (Kind::Map(inner), Json::Object(members)) => {
                for member in members.values() {
                    fits = fits && self.takes_default(*inner, member, walk)?;
                }
            }
            (Kind::Union(branches), _) => {
                fits = false;
                for &branch in branches {
                    fits = fits || self.takes_default(branch, value, walk)?;
                }
            }
            (Kind::Record { fields, .. }, Json::Object(members)) => {
                walk.spend(fields.len())?;
                for (name, field) in fields {
                    fits = match members.get(name) {
                        Some(member) => fits && self.takes_default(field.kind, member, walk)?,
                        None => fits && self.has_valid_default(field, walk)?,
                    };
                }
            }
            _ => fits = false,
        }
        walk.leave();
        Ok(fits)
    }
}

fn text<'a>(json: &'a Json, name: &str) -> Option<&'a str> {
    json.get(name)?.as_str()
}

fn required<'a>(json: &'a Json, name: &str, owner: &str) -> Result<&'a Json> {
    json.get(name).ok_or_else(|| invalid!("{owner} lacks \"{name}\""))
}

fn required_text<'a>(json: &'a Json, name: &str, owner: &str) -> Result<&'a str> {
    required(json, name, owner)?.as_str().ok_or_else(|| invalid!("the \"{name}\" of {owner} must be a string"))
}

fn properties(members: &Members, is_keyword: impl Fn(&str) -> bool) -> Members {
    members.iter().filter(|(name, _)| !is_keyword(name)).map(|(name, value)| (name.clone(), value.clone())).collect()
}

fn aliases(json: &Json) -> Result<IndexSet<String>> {
    let Some(listed) = json.get("aliases") else { return Ok(IndexSet::new()) };
    let names = listed.as_array().and_then(|all| all.iter().map(|one| one.as_str().map(str::to_owned)).collect());
    names.ok_or_else(|| invalid!("\"aliases\" must be an array of strings"))
}
