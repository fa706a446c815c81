//! `json` and `jsonb` against a model: parsing, the normal form, and the order of keys.

use orrery_types::json::{self, Node, Value};
use proptest::collection::vec;
use proptest::prelude::*;
use std::cmp::Ordering;
use std::collections::BTreeMap;

/// The model. The variants are in the order of PostgreSQL's `jsonb`.
#[derive(Clone, Debug, PartialEq)]
pub enum Document {
    Null,
    String(String),
    Number(i64),
    Bool(bool),
    Array(Vec<Document>),
    Object(Vec<(String, Document)>),
}

impl Document {
    /// Its text, with odd spacing and every character of a string escaped.
    fn text(&self) -> String {
        let quoted = |text: &str| {
            let escapes: Vec<String> = text.encode_utf16().map(|unit| format!("\\u{unit:04x}")).collect();
            format!("\"{}\"", escapes.concat())
        };
        match self {
            Document::Null => "null".to_owned(),
            Document::String(text) => quoted(text),
            Document::Number(number) => number.to_string(),
            Document::Bool(value) => value.to_string(),
            Document::Array(items) => {
                format!("[ {}]", items.iter().map(Document::text).collect::<Vec<_>>().join(" ,"))
            }
            Document::Object(members) => {
                let members: Vec<_> =
                    members.iter().map(|it| format!("{} :{}", quoted(&it.0), it.1.text())).collect();
                format!("{{{}\n}}", members.join(",\t"))
            }
        }
    }

    pub fn jsonb(&self) -> String {
        json::normalize(&self.text()).unwrap()
    }

    fn of(node: Node) -> Document {
        match node.value {
            Value::Null => Document::Null,
            Value::String(text) => Document::String(text),
            Value::Number(digits) => Document::Number(digits.parse().unwrap()),
            Value::Bool(value) => Document::Bool(value),
            Value::Array(items) => Document::Array(items.into_iter().map(Document::of).collect()),
            Value::Object(members) => {
                Document::Object(members.into_iter().map(|it| (it.0, Document::of(it.1))).collect())
            }
        }
    }

    /// Members sorted by the length of the key, then by its bytes; the last of equal keys wins.
    fn normal(&self) -> Document {
        match self {
            Document::Array(items) => Document::Array(items.iter().map(Document::normal).collect()),
            Document::Object(members) => {
                let mut sorted = BTreeMap::new();
                sorted.extend(members.iter().map(|(key, value)| ((key.len(), key.clone()), value.normal())));
                Document::Object(sorted.into_iter().map(|((_, key), value)| (key, value)).collect())
            }
            scalar => scalar.clone(),
        }
    }

    fn rank(&self) -> u8 {
        match self {
            Document::Null => 0,
            Document::String(_) => 1,
            Document::Number(_) => 2,
            Document::Bool(_) => 3,
            Document::Array(_) => 4,
            Document::Object(_) => 5,
        }
    }

    /// PostgreSQL's order of two normal forms.
    fn order(&self, other: &Document) -> Ordering {
        match (self, other) {
            (Document::String(a), Document::String(b)) => a.cmp(b),
            (Document::Number(a), Document::Number(b)) => a.cmp(b),
            (Document::Bool(a), Document::Bool(b)) => a.cmp(b),
            (Document::Array(a), Document::Array(b)) => {
                a.iter().zip(b).fold(a.len().cmp(&b.len()), |earlier, (a, b)| earlier.then(a.order(b)))
            }
            (Document::Object(a), Document::Object(b)) => {
                a.iter().zip(b).fold(a.len().cmp(&b.len()), |earlier, (a, b)| {
                    earlier.then(a.0.cmp(&b.0)).then(a.1.order(&b.1))
                })
            }
            _ => self.rank().cmp(&other.rank()),
        }
    }
}

pub fn document() -> impl Strategy<Value = Document> {
    let scalar = prop_oneof![
        Just(Document::Null),
        "[a\"\\\\\n\u{1}é😀]{0,3}".prop_map(Document::String),
        prop_oneof![-2..3_i64, any::<i64>()].prop_map(Document::Number),
        any::<bool>().prop_map(Document::Bool),
    ];
    scalar.prop_recursive(3, 12, 3, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..4).prop_map(Document::Array),
            vec(("[abé]{0,2}", inner), 0..4).prop_map(Document::Object),
        ]
    })
}

proptest! {
    #![proptest_config(crate::config())]

    #[test]
    fn parsing_keeps_order_and_duplicates(document in document()) {
        prop_assert_eq!(Document::of(json::parse(&document.text()).unwrap()), document);
    }

    #[test]
    fn the_normal_form_is_sorted_and_stable(document in document()) {
        let jsonb = document.jsonb();
        prop_assert_eq!(Document::of(json::parse(&jsonb).unwrap()), document.normal());
        prop_assert_eq!(json::normalize(&jsonb).unwrap(), jsonb);
    }

    /// Both are wrapped in an array, because PostgreSQL sorts an empty array at the top level before `null`.
    #[test]
    fn keys_have_the_order_of_jsonb(a in document(), b in document()) {
        let [a, b] = [a, b].map(|it| Document::Array(vec![it]));
        prop_assert_eq!(json::key(&a.jsonb()).cmp(&json::key(&b.jsonb())), a.normal().order(&b.normal()));
    }

    #[test]
    fn a_truncated_array_is_an_error(document in document(), cut in any::<proptest::sample::Index>()) {
        let text = Document::Array(vec![document]).text();
        let prefix = &text[..cut.index(text.len())];
        prop_assert!(json::check(prefix).is_err() && json::parse(prefix).is_err());
    }
}
