//! Makes a well-formed request extreme: one of its lists or byte strings grows until the request has a given price.

use thalweg_model::limits::ELEMENT_PRICE_BYTES;
use thalweg_protocol::request::{ELEMENTS_MAX, STRING_MAX_BYTES};

use crate::body::{Node, long_length};

/// Leaves room for the request's other fields, which can be long names.
const OTHER_FIELDS_BYTES: usize = 512 << 10;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Growth {
    /// One item again and again.
    Repeated,
    /// Items with different names or numbers.
    Distinct,
    /// Different names that no topic may have.
    Invalid,
    /// Items whose strings are as long as possible.
    LongItems,
    /// Distinct items inside the struct at this depth, whose strings are as long as possible.
    UnderLongNames { depth: usize },
    /// One item more than a request may have.
    TooMany,
    /// A byte string.
    LargeBytes,
}

/// One way to make a request extreme.
#[derive(Clone, Debug)]
pub struct Swelling {
    /// The position of the field that grows, at each level of the body.
    path: Vec<usize>,
    pub growth: Growth,
}

impl Swelling {
    /// Every way for this body.
    pub fn all(body: &Node) -> Vec<Self> {
        let mut all = Vec::new();
        collect(body, &mut Vec::new(), &[], &mut all);
        all
    }

    pub fn apply(&self, body: &Node, flexible: bool, price_bytes: usize) -> Node {
        let mut body = body.clone();
        let mut field = &mut body;
        for (depth, position) in self.path.iter().enumerate() {
            if self.growth == (Growth::UnderLongNames { depth }) {
                lengthen(field, 0);
            }
            field = &mut children_mut(field)[*position];
        }

        let price_bytes = price_bytes - OTHER_FIELDS_BYTES;
        *field = match &*field {
            Node::List(Some(items)) => self.grow_list(&items[0], flexible, price_bytes),
            _ => Node::Bytes(Some(vec![1; price_bytes / 2])),
        };
        body
    }

    fn grow_list(&self, first: &Node, flexible: bool, price_bytes: usize) -> Node {
        let encode_item = |number, out: &mut Vec<u8>| self.item(first, number).encode(flexible, out);
        let mut sample = Vec::new();
        encode_item(ELEMENTS_MAX, &mut sample);

        let elements = 1 + count_elements(first);
        let affordable = price_bytes / (elements * ELEMENT_PRICE_BYTES + 2 * sample.len());
        let count = if self.growth == Growth::TooMany { ELEMENTS_MAX / elements + 1 } else { affordable };

        let mut list = Vec::new();
        long_length(Some(count), flexible, &mut list);
        match self.growth {
            Growth::Repeated | Growth::TooMany => list.extend(sample.repeat(count)),
            _ => (0..count).for_each(|number| encode_item(number, &mut list)),
        }
        Node::Raw(list)
    }

    fn item(&self, first: &Node, number: usize) -> Node {
        let mut item = first.clone();
        match (self.growth, key_of(&mut item)) {
            (Growth::LongItems, _) => lengthen(&mut item, number),
            (Growth::Repeated | Growth::TooMany | Growth::LargeBytes, _) | (_, None) => {}
            (Growth::Invalid, Some(key)) => *key = Node::Text(Some(format!("!{number}").into_bytes())),
            (_, Some(key)) => renumber(key, number),
        }
        item
    }
}

/// `named` has the depths of the enclosing structs with a string.
fn collect(field: &Node, path: &mut Vec<usize>, named: &[usize], all: &mut Vec<Swelling>) {
    let mut growths = Vec::new();
    match field {
        Node::Bytes(_) => growths.push(Growth::LargeBytes),
        Node::List(Some(items)) if !items.is_empty() => {
            growths.extend([Growth::Repeated, Growth::Distinct, Growth::TooMany]);
            growths.extend(named.iter().map(|depth| Growth::UnderLongNames { depth: *depth }));
            growths.extend(matches!(key_of(&mut items[0].clone()), Some(Node::Text(_))).then_some(Growth::Invalid));
            growths.extend(has_text(&items[0]).then_some(Growth::LongItems));
        }
        _ => {}
    }
    all.extend(growths.into_iter().map(|growth| Swelling { path: path.clone(), growth }));

    let is_named = !matches!(field, Node::List(_)) && children(field).iter().any(is_text);
    let named = [named, is_named.then_some(path.len()).as_slice()].concat();
    for (position, child) in children(field).iter().enumerate() {
        path.push(position);
        collect(child, path, &named, all);
        path.pop();
    }
}

fn children(field: &Node) -> &[Node] {
    match field {
        Node::List(Some(children)) | Node::Struct(children) | Node::Optional(Some(children)) => children,
        _ => &[],
    }
}

fn children_mut(field: &mut Node) -> &mut [Node] {
    match field {
        Node::List(Some(children)) | Node::Struct(children) | Node::Optional(Some(children)) => children,
        _ => &mut [],
    }
}

/// An item's own fields: those of a struct, or the item itself.
fn own_fields(item: &mut Node) -> &mut [Node] {
    if children(item).is_empty() { std::slice::from_mut(item) } else { children_mut(item) }
}

const fn is_text(field: &Node) -> bool {
    matches!(field, Node::Text(Some(_)))
}

fn has_text(item: &Node) -> bool {
    is_text(item) || children(item).iter().any(is_text)
}

/// The field that tells an item from the others.
fn key_of(item: &mut Node) -> Option<&mut Node> {
    let is_key = |field: &&mut Node| match field {
        Node::Id(id) => *id != [0; 16],
        Node::Number { size, .. } => *size > 1,
        field => is_text(field),
    };
    own_fields(item).iter_mut().find(is_key)
}

/// The first item keeps its key, which exists.
fn renumber(key: &mut Node, number: usize) {
    match key {
        Node::Text(Some(text)) if number > 0 => text.extend(number.to_string().bytes()),
        Node::Id(id) => *id = (u128::from_be_bytes(*id) ^ number as u128).to_be_bytes(),
        Node::Number { value, .. } => *value += i64::try_from(number).unwrap(),
        _ => {}
    }
}

fn lengthen(item: &mut Node, number: usize) {
    for field in own_fields(item).iter_mut().filter(|field| is_text(field)) {
        // Names that differ only at their ends are the slowest to compare.
        let suffix = number.to_string();
        *field = Node::Text(Some(("x".repeat(STRING_MAX_BYTES - suffix.len()) + &suffix).into_bytes()));
    }
}

fn count_elements(field: &Node) -> usize {
    let own = if matches!(field, Node::List(_)) { children(field).len() } else { 0 };
    own + children(field).iter().map(count_elements).sum::<usize>()
}
