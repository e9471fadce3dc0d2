//! Valid `.proto` files, within the language that `protoc` and Confluent read alike.

use crate::choices::Choices;

/// The file that each generated one imports.
pub(super) const SHARED: &str = r#"syntax = "proto3"; package shared; import "google/protobuf/descriptor.proto";
    message Rule { int64 min = 1; repeated string tags = 2; Rule inner = 3; Level level = 4; double ratio = 5; }
    enum Level { LOW = 0; HIGH = 1; }
    extend google.protobuf.FileOptions { Rule file = 50000; }
    extend google.protobuf.MessageOptions { Rule message = 50000; }
    extend google.protobuf.FieldOptions { Rule field = 50000; }
    extend google.protobuf.OneofOptions { Rule oneof = 50000; }
    extend google.protobuf.EnumOptions { Rule enum = 50000; }
    extend google.protobuf.EnumValueOptions { Rule constant = 50000; }
    extend google.protobuf.ServiceOptions { Rule service = 50000; }
    extend google.protobuf.MethodOptions { Rule method = 50000; }"#;

const KEYS: &[&str] = &[
    "int32", "int64", "uint32", "uint64", "sint32", "sint64", "fixed32", "fixed64", "sfixed32", "sfixed64", "bool",
    "string",
];
const WELL_KNOWN: &[(&str, &str)] = &[
    ("timestamp", "Timestamp"),
    ("duration", "Duration"),
    ("any", "Any"),
    ("struct", "Struct"),
    ("field_mask", "FieldMask"),
    ("wrappers", "UInt64Value"),
    ("empty", "Empty"),
];
const FILE_OPTIONS: &[&str] = &[
    r#"java_package = "org." 'river'"#,
    r#"go_package = "a/b;\x63\144\t\"é""#,
    "java_multiple_files = true",
    "optimize_for = CODE_SIZE",
    "cc_enable_arenas = false",
    r#"csharp_namespace = """#,
];
const RULES: &[&str] = &[
    "= {}",
    ". min = -0x10",
    ".inner.level = HIGH",
    r#"= { tags : [ "b" , 'a' ] , min : 017 ; ratio : 1.25e1 }"#,
    r#"= { inner { tags : "x" tags : "y" } level : LOW }"#,
];
const SPACES: &[&str] = &[" ", " ", " ", " ", "\n", "\t", "\r\n", " /* a * / comment; */ ", " // a \"comment {\n"];

pub(super) fn file(seed: u64) -> String {
    let mut choices = Choices::new(seed);
    let (is_proto3, package) = (choices.one_in(2), choices.pick(&["", "river", "org.river.v1", "shared.river"]));
    let mut generator = Generator { choices, is_proto3, types: Vec::new(), imports: Vec::new(), count: 0 };
    let text = generator.file(package);
    // No string of the file holds a space.
    text.split(' ').flat_map(|token| [token, generator.choices.pick(SPACES)]).collect()
}

#[derive(Clone)]
struct Type {
    /// With its leading dot.
    full: String,
    /// An enum's first constant.
    constant: Option<String>,
}

struct Generator {
    choices: Choices,
    is_proto3: bool,
    types: Vec<Type>,
    imports: Vec<&'static str>,
    /// Makes names and field numbers unique.
    count: usize,
}

impl Generator {
    fn next(&mut self) -> usize {
        self.count += 1;
        self.count
    }

    fn sometimes(&mut self, make: impl FnOnce(&mut Self) -> String) -> String {
        if self.choices.one_in(4) { make(self) } else { String::new() }
    }

    fn several(&mut self, end: usize, mut make: impl FnMut(&mut Self) -> String) -> Vec<String> {
        (0..self.choices.below(end)).map(|_| make(self)).collect()
    }

    fn shuffled(&mut self, mut statements: Vec<String>) -> String {
        self.choices.shuffle(&mut statements);
        statements.join(" ")
    }

    fn file(&mut self, package: &str) -> String {
        let scope = if package.is_empty() { String::new() } else { format!(".{package}") };
        let mut statements = self.several(3, |this| this.enumeration(&scope));
        statements.extend((0..=self.choices.below(3)).map(|_| self.message(&scope, 2)));
        statements.push(self.sometimes(|this| this.service(&scope)));
        statements.extend((!package.is_empty()).then(|| format!("package {package} ;")));
        statements.push(format!("import {} 'shared.proto' ; ;", self.choices.pick(&["", "public"])));
        statements.extend(self.imports.iter().map(|name| format!("import \"google/protobuf/{name}.proto\" ;")));
        statements.extend(FILE_OPTIONS.iter().map(|option| self.sometimes(|_| format!("option {option} ;"))));
        statements.push(self.options("file"));
        let syntax = match self.is_proto3 {
            true => "syntax = \"proto3\" ;",
            false => self.choices.pick(&["", "syntax = 'proto2' ;"]),
        };
        format!("{syntax} {}", self.shuffled(statements))
    }

    fn settings(&mut self, owner: &str) -> Vec<String> {
        let prefix = self.choices.pick(&[".shared", "shared"]);
        let custom = self.choices.one_in(5).then(|| format!("( {prefix}.{owner} ) {}", self.choices.pick(RULES)));
        let standard = (owner != "oneof" && self.choices.one_in(8)).then(|| "deprecated = true".to_owned());
        custom.into_iter().chain(standard).collect()
    }

    fn options(&mut self, owner: &str) -> String {
        self.settings(owner).iter().map(|setting| format!("option {setting} ; ")).collect()
    }

    fn bracketed(&mut self, mut settings: Vec<String>) -> String {
        self.choices.shuffle(&mut settings);
        if settings.is_empty() { String::new() } else { format!("[ {} ]", settings.join(" , ")) }
    }

    fn enumeration(&mut self, scope: &str) -> String {
        let name = format!("E{}", self.next());
        self.types.push(Type { full: format!("{scope}.{name}"), constant: Some(format!("{name}_A")) });
        // The normal form sorts constants, and proto3 needs zero first.
        let numbers = if self.is_proto3 { ["0", "0x7fffffff", "1"] } else { ["5", "-2147483648", "-0x1"] };
        let mut body = self.options("enum");
        for (letter, number) in ('A'..).zip(&numbers[..=self.choices.below(3)]) {
            let settings = self.settings("constant");
            body += &format!("{name}_{letter} = {number} {} ; ", self.bracketed(settings));
        }
        body += &self.sometimes(|_| format!("option allow_alias = true ; {name}_Z = {} ; ", numbers[0]));
        body += &self.sometimes(|_| "reserved 20 , -9 to -7 , 11 to 11 ; reserved 'OLD' ;".to_owned());
        format!("enum {name} {{ {body} }}")
    }

    fn message(&mut self, outer: &str, depth: usize) -> String {
        let name = format!("M{}", self.next());
        let scope = format!("{outer}.{name}");
        self.types.push(Type { full: scope.clone(), constant: None });
        let mut body = self.several(depth + 1, |this| match this.choices.one_in(2) {
            true => this.enumeration(&scope),
            false => this.message(&scope, depth - 1),
        });
        body.extend(self.several(7, |this| this.member(&scope)));
        body.push(self.options("message"));
        body.push(self.sometimes(|_| "reserved 9002 to 9004 , 9000 ; reserved \"b\" , \"a\" ; ;".to_owned()));
        if !self.is_proto3 && self.choices.one_in(4) {
            let number = 100_000_000 + self.next();
            body.push("extensions 100000000 to max , 9100 ;".to_owned());
            body.push(format!("extend {name} {{ optional int32 x{number} = {number} ; }}"));
        }
        format!("message {name} {{ {} }}", self.shuffled(body))
    }

    fn member(&mut self, scope: &str) -> String {
        let labels: &[_] =
            if self.is_proto3 { &["", "", "optional", "repeated"] } else { &["optional", "required", "repeated"] };
        let label = self.choices.pick(labels);
        match self.choices.below(8) {
            0 => {
                let (key, value) = (self.choices.pick(KEYS), self.kind(scope, true));
                // A map's enum must begin with zero.
                let is_refused = !self.is_proto3 && value.1.is_some_and(|constant| constant.ends_with("_A"));
                let value = if is_refused { "bytes" } else { &value.0 };
                let settings = self.settings("field");
                format!("map < {key} , {value} > {} {} ;", self.numbered(), self.bracketed(settings))
            }
            1 => {
                let fields: String = (0..=self.choices.below(3)).map(|_| self.field(scope, "")).collect();
                format!("oneof o{} {{ {} {fields} }}", self.next(), self.options("oneof"))
            }
            2 if !self.is_proto3 && self.choices.one_in(3) => {
                let (number, fields) = (self.next(), self.several(3, |this| this.field(scope, "optional")));
                format!("{label} group Part{number} = {number} {{ {} }}", fields.concat())
            }
            _ => self.field(scope, label),
        }
    }

    fn numbered(&mut self) -> String {
        let (stem, number) =
            (self.choices.pick(&["f", "water_mark_", "camelCase", "a__b", "message", "X"]), self.next());
        let spelt = self.choices.pick(&[number.to_string(), format!("{number:#x}"), (20_000 + number).to_string()]);
        format!("{stem}{number} = {spelt}")
    }

    /// One of the ways to name a type from `scope`.
    fn spelling(&mut self, scope: &str, full: &str) -> String {
        let visible = full.match_indices('.').filter(|(at, _)| format!("{scope}.").starts_with(&full[..=*at]));
        let spellings: Vec<_> = visible.map(|(at, _)| &full[at + 1..]).chain([full]).collect();
        self.choices.pick(&spellings).to_owned()
    }

    /// A type, and a default for it. Only messages have none.
    fn kind(&mut self, scope: &str, may_be_message: bool) -> (String, Option<String>) {
        let known = self.choices.pick(&self.types);
        match self.choices.below(10) {
            0..3 if may_be_message || known.constant.is_some() => (self.spelling(scope, &known.full), known.constant),
            3 if may_be_message => {
                let (file, name) = self.choices.pick(WELL_KNOWN);
                self.imports.extend((!self.imports.contains(&file)).then_some(file));
                (format!("google.protobuf.{name}"), None)
            }
            4 => (self.spelling(scope, ".shared.Level"), Some("HIGH".to_owned())),
            _ => {
                let name = self.choices.pick(&[KEYS, &["float", "double", "bytes", "string"]].concat());
                (name.to_owned(), Some(self.choices.pick(defaults(name)).to_owned()))
            }
        }
    }

    fn field(&mut self, scope: &str, label: &str) -> String {
        // A required message could hold itself.
        let (kind, default) = self.kind(scope, label != "required");
        let mut settings = self.settings("field");
        match default.filter(|_| self.choices.one_in(2)) {
            Some(_) if label == "repeated" && !matches!(kind.as_str(), "string" | "bytes") => {
                settings.push(format!("packed = {}", self.choices.one_in(2)));
            }
            Some(default) if label != "repeated" && !self.is_proto3 => settings.push(format!("default = {default}")),
            _ => {}
        }
        settings.extend(self.choices.one_in(8).then(|| format!("json_name = \"@j-{}\"", self.next())));
        format!("{label} {kind} {} {} ; ", self.numbered(), self.bracketed(settings))
    }

    fn service(&mut self, scope: &str) -> String {
        let messages: Vec<_> = self.types.iter().filter(|one| one.constant.is_none()).cloned().collect();
        let methods = self.several(4, |this| {
            let [request, response] = [(); 2].map(|()| {
                let full = this.choices.pick(&messages).full;
                format!("( {} {} )", this.choices.pick(&["", "stream"]), this.spelling(scope, &full))
            });
            let body = format!("{{ {} }}", this.options("method"));
            format!("rpc Call{} {request} returns {response} {}", this.next(), this.choices.pick(&[";", &body]))
        });
        format!("service Gauges {{ {} {} }}", self.options("service"), methods.join(" "))
    }
}

fn defaults(scalar: &str) -> &'static [&'static str] {
    match scalar {
        "bool" => &["true", "false"],
        "string" => &["''", r#""a\n\\'é" "\x41""#, "'true'"],
        "bytes" => &["''", "'a/b'"],
        "float" | "double" => &["1", "-2.5", "1e3", ".5", "inf", "-inf", "nan"],
        _ if scalar.starts_with(['u', 'f']) => &["0", "4294967295", "0xFF", "017"],
        _ => &["-2147483648", "7", "-0x10"],
    }
}
