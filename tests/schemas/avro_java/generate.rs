//! Pairs of similar Avro schemas. Some are invalid.

use crate::choices::Choices;

const PRIMITIVES: &[&str] = &["null", "boolean", "int", "long", "float", "double", "bytes", "string"];
const NAMESPACES: &[Option<&str>] = &[None, None, None, Some("a"), Some("a.b"), Some("")];

/// Values of any type. Java 17 prints some doubles with more digits than later versions do, such as 2e23. None is here.
const VALUES: &[&str] = &[
    "null",
    "true",
    "1",
    "-0",
    "2147483648",
    "9223372036854775807",
    "2.50",
    "-0.0",
    "1e2",
    "1.5e-5",
    "1E7",
    r#""A""#,
    r#""NaN""#,
    r#""1""#,
    r#""d\n\"é\u0001\/\ud83c\udf0a""#,
    "[]",
    "[1,2.0]",
    "{}",
    r#"{"f0":1,"a":null}"#,
];

/// Members that may stand on any type or field. A keyword in the wrong place is dropped, or becomes a property.
const EXTRAS: &[&str] = &["doc", "doc", "unit", "unit", "java-class", "default", "size", "order", "precision"];
const LOGICAL_TYPES: &[&str] = &[
    r#""logicalType":"date""#,
    r#""logicalType":"uuid""#,
    r#""logicalType":"timestamp-micros""#,
    r#""logicalType":"decimal""#,
    r#""logicalType":"decimal","scale":1,"precision":2"#,
    r#""logicalType":"decimal","precision":9"#,
];

pub(super) struct Case {
    pub(super) references: Vec<String>,
    /// The old and the new version.
    pub(super) texts: [String; 2],
}

pub(super) fn case(seed: u64) -> Case {
    let version = |changes| {
        let mut generator = Generator { shape: Choices::new(seed), changes, names: Vec::new() };
        let count = generator.shape.pick(&[0, 0, 0, 1, 2]);
        // Both versions get the same references, so their changes begin after those.
        let changes = generator.changes.take();
        let references: Vec<_> = (0..count).map(|_| generator.named(1, "")).collect();
        generator.changes = changes;
        let depth = 1 + generator.shape.below(4);
        let text = if generator.shape.one_in(4) { generator.schema(depth, "").0 } else { generator.record(depth, "") };
        (references, text)
    };
    let (references, old) = version(None);
    Case { references, texts: [old, version(Some(Choices::new(!seed))).1] }
}

struct Generator {
    /// The same for both versions.
    shape: Choices,
    /// The new version's departures from the shape.
    changes: Option<Choices>,
    /// The full names so far.
    names: Vec<String>,
}

fn quoted(text: &str) -> String {
    format!("\"{text}\"")
}

fn member(name: &str, value: &str) -> String {
    format!("\"{name}\":{value}")
}

impl Generator {
    /// A choice that the new version may make differently.
    fn vary<T: Clone>(&mut self, items: &[T]) -> T {
        let usual = self.shape.pick(items);
        self.changes.as_mut().and_then(|changes| changes.one_in(8).then(|| changes.pick(items))).unwrap_or(usual)
    }

    fn rarely<'a>(&mut self, usual: &'a str, odd: &[&'a str]) -> &'a str {
        if self.shape.one_in(60) { self.shape.pick(odd) } else { usual }
    }

    /// A schema, and a default that fits it.
    fn schema(&mut self, depth: usize, namespace: &str) -> (String, &'static str) {
        match self.shape.below(if depth == 0 { 6 } else { 12 }) {
            3 if !self.names.is_empty() => (self.reference(), r#""A""#),
            0..=3 => self.primitive(),
            4 | 5 => (self.named(0, namespace), r#""A""#),
            6 | 7 => (self.record(depth - 1, namespace), "{}"),
            8 => (self.container("array", "items", depth - 1, namespace), "[]"),
            9 => (self.container("map", "values", depth - 1, namespace), "{}"),
            _ => self.union(depth - 1, namespace),
        }
    }

    fn primitive(&mut self) -> (String, &'static str) {
        let name = self.vary(PRIMITIVES);
        let default = match name {
            "null" => "null",
            "boolean" => "false",
            "bytes" | "string" => r#""\u00ff""#,
            _ => "7",
        };
        let is_object = self.shape.one_in(3);
        (if is_object { self.object(vec![member("type", &quoted(name))]) } else { quoted(name) }, default)
    }

    /// A known name in full, or without its namespace, or the name of the next definition.
    fn reference(&mut self) -> String {
        let (full, next) = (self.shape.pick(&self.names), format!("N{}", self.names.len()));
        let simple = full.rsplit('.').next().unwrap();
        quoted(if self.shape.one_in(6) { self.shape.pick(&[simple, simple, &next]) } else { &full })
    }

    fn container(&mut self, kind: &str, keyword: &str, depth: usize, namespace: &str) -> String {
        let inner = self.schema(depth, namespace).0;
        self.object(vec![member("type", &quoted(kind)), member(keyword, &inner)])
    }

    fn union(&mut self, depth: usize, namespace: &str) -> (String, &'static str) {
        let mut branches: Vec<_> = (0..=self.shape.below(3)).map(|_| self.schema(depth, namespace)).collect();
        let may_nest = self.shape.one_in(20);
        branches.retain(|(text, _)| may_nest || !text.starts_with('['));
        if self.vary(&[false, false, true]) {
            branches.insert(0, (quoted("null"), "null"));
        }
        let default = self.vary(&[branches.first(), branches.last()]).map_or("null", |(_, default)| default);
        let texts: Vec<_> = branches.into_iter().map(|(text, _)| text).collect();
        // Some unions lose their only use of a type.
        let texts = self.vary(&[&texts[..], &texts[..], &texts[..], &texts[texts.len().min(1)..]]);
        (format!("[{}]", texts.join(", ")), default)
    }

    /// The members that name a type, and its namespace.
    fn naming(&mut self, kind: &str, enclosing: &str) -> (Vec<String>, String) {
        let fresh = format!("N{}", self.names.len());
        let name = self.rarely(&fresh, &["N0", "1n", "n-1", "é", "", "int", "record", "_"]);
        let name = if self.vary(&[0, 1, 2, 3, 4, 5, 6, 7, 8, 9]) == 0 { "Old" } else { name };
        let own = self.shape.pick(NAMESPACES).map(|own| self.rarely(own, &["a..b", "1", "a-b"]));
        let namespace = own.unwrap_or(enclosing);
        let full = if namespace.is_empty() { name.to_owned() } else { format!("{namespace}.{name}") };
        let mut members = vec![member("type", &quoted(kind))];
        if self.shape.one_in(5) {
            members.push(member("name", &quoted(&full)));
        } else {
            members.push(member("name", &quoted(name)));
            members.extend(own.map(|own| member("namespace", &quoted(own))));
        }
        let aliases = self.vary(&["", "", "", "[]", r#"["Old"]"#, r#"["a.N0","N1",".Old","N1"]"#]);
        let aliases = self.rarely(aliases, &["1", "[1]", r#"["n-1"]"#]);
        members.extend((!aliases.is_empty()).then(|| member("aliases", aliases)));
        self.names.push(full);
        (members, namespace.to_owned())
    }

    fn named(&mut self, depth: usize, enclosing: &str) -> String {
        let kind = self.shape.pick(&["enum", "fixed"]);
        if depth > 0 && self.shape.one_in(2) {
            return self.record(depth - 1, enclosing);
        }
        let mut members = self.naming(kind, enclosing).0;
        if kind == "fixed" {
            let size = self.vary(&["0", "1", "16"]);
            members.push(member("size", self.rarely(size, &["-1", "1.0", r#""1""#, "2147483648"])));
        } else {
            let symbols = self.vary(&[r#"["A"]"#, r#"["A","B"]"#, r#"["B","A","C"]"#]);
            members.push(member("symbols", self.rarely(symbols, &["[]", r#"["A","A"]"#, r#"["A","1"]"#, "{}"])));
            members.extend(self.vary(&[false, false, true]).then(|| member("default", r#""A""#)));
        }
        self.object(members)
    }

    fn record(&mut self, depth: usize, enclosing: &str) -> String {
        let kind = self.rarely("record", &["error", "error", "Record"]);
        let (mut members, namespace) = self.naming(kind, enclosing);
        let mut fields: Vec<_> = (0..self.shape.below(4)).map(|index| self.field(index, depth, &namespace)).collect();
        let (added, default) = self.primitive();
        let default = self.vary(&[String::new(), format!(r#","default":{default}"#)]);
        fields.extend(self.vary(&[false, true]).then(|| format!(r#"{{"name":"last","type":{added}{default}}}"#)));
        members.push(member("fields", &format!("[{}]", fields.join(",\n"))));
        self.object(members)
    }

    fn field(&mut self, index: usize, depth: usize, namespace: &str) -> String {
        let name = format!("{}{index}", self.vary(&["f", "f", "g"]));
        let name = self.rarely(&name, &["f0", "a.b", "é", ""]);
        let (kind, fitting) = self.schema(depth, namespace);
        let mut members = vec![member("name", &quoted(name)), member("type", &kind)];
        members.extend(self.vary(&[false, false, false, true]).then(|| member("default", fitting)));
        let alias = format!("{}{index}", if name.starts_with('f') { 'g' } else { 'f' });
        let aliases = format!(r#"["{alias}","{}"]"#, self.shape.pick(&["a-b", "a-b", "h", "h", "h", "f0"]));
        members.extend(self.vary(&[false, false, true]).then(|| member("aliases", &aliases)));
        if self.shape.one_in(10) {
            members.push(member("order", &quoted(self.shape.pick(&["ascending", "DESCENDING", "ignore"]))));
        }
        self.object(members)
    }

    /// Adds extras, which may repeat a member's name, and shuffles.
    fn object(&mut self, mut members: Vec<String>) -> String {
        // The versions differ in their count of members, and must draw equally often from the shape.
        let mut local = Choices::new(self.shape.below(usize::MAX) as u64);
        while local.one_in(4) {
            members.push(member(local.pick(EXTRAS), local.pick(VALUES)));
        }
        members.extend(local.one_in(8).then(|| local.pick(LOGICAL_TYPES).to_owned()));
        local.shuffle(&mut members);
        format!("{{{}}}", members.join(local.pick(&[",", ", ", ",\t/* a comment */"])))
    }
}
