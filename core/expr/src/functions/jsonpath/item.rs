//! The values that a path finds or makes. Arrays and objects stay in the text of their document.

use super::datetimes::DateTime;
use orrery_base::{Governor, Result};
use orrery_types::json::in_place::{Kind, Part, spelled};
use orrery_types::json::{self, quote};
use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

/// The keys of the objects that `keyvalue()` makes.
const PAIR_KEYS: [&str; 3] = ["id", "key", "value"];
/// A search through fewer bytes is made again rather than kept.
const KEPT_SEARCH_BYTES_MIN: usize = 2048;

#[derive(Clone, Debug)]
pub enum Item<'d> {
    Null,
    Bool(bool),
    Number(Cow<'d, str>),
    /// It is shared, since a path may find the same one many times.
    String(Rc<str>),
    DateTime(DateTime),
    Array(Part<'d>),
    Object(Part<'d>),
    /// The values of [`PAIR_KEYS`].
    Pair(Rc<[Item<'d>; 3]>),
}

impl<'d> Item<'d> {
    pub(super) fn of(part: Part<'d>) -> Result<Self> {
        Ok(match part.kind() {
            Kind::Null => Item::Null,
            Kind::Bool => Item::Bool(part.text() == "true"),
            Kind::Number => Item::Number(part.text().into()),
            Kind::String => Item::String((*part.plain_text()?.unwrap_or_default()).into()),
            Kind::Array => Item::Array(part),
            Kind::Object => Item::Object(part),
        })
    }

    pub(super) fn number(value: impl ToString) -> Self {
        Item::Number(value.to_string().into())
    }

    pub(super) fn is_array(&self) -> bool {
        matches!(self, Item::Array(_))
    }

    pub(super) fn is_object(&self) -> bool {
        matches!(self, Item::Object(_) | Item::Pair(_))
    }

    pub(super) fn type_name(&self) -> &'static str {
        match self {
            Item::Null => "null",
            Item::Bool(_) => "boolean",
            Item::Number(_) => "number",
            Item::String(_) => "string",
            Item::DateTime(datetime) => datetime.type_name(),
            Item::Array(_) => "array",
            Item::Object(_) | Item::Pair(_) => "object",
        }
    }

    /// Its text as `jsonb` writes it.
    pub fn text(&self) -> String {
        let mut text = String::new();
        self.write(&mut text);
        text
    }

    /// Appends its text as `jsonb` writes it.
    pub fn write(&self, into: &mut String) {
        match self {
            Item::Null => into.push_str("null"),
            Item::Bool(value) => into.push_str(if *value { "true" } else { "false" }),
            Item::Number(digits) => into.push_str(digits),
            Item::String(text) => quote(into, text),
            Item::DateTime(datetime) => quote(into, &datetime.text()),
            Item::Array(part) | Item::Object(part) => into.push_str(part.text()),
            Item::Pair(values) => {
                for (place, (key, value)) in PAIR_KEYS.iter().zip(&**values).enumerate() {
                    into.extend([if place == 0 { "{\"" } else { ", \"" }, key, "\": "]);
                    value.write(into);
                }
                into.push('}');
            }
        }
    }
}

/// Takes arrays and objects apart. It keeps what took long to find, since a filter may ask for the same with each element.
pub(super) struct Navigator<'d> {
    governor: &'d Governor,
    /// By the object's address and the key.
    members: RefCell<BTreeMap<(usize, &'d str), Option<Item<'d>>>>,
    children: RefCell<BTreeMap<usize, Rc<[Item<'d>]>>>,
}

impl<'d> Navigator<'d> {
    pub(super) fn new(governor: &'d Governor) -> Self {
        Navigator { governor, members: RefCell::default(), children: RefCell::default() }
    }

    pub(super) fn member(&self, item: &Item<'d>, name: &'d str) -> Result<Option<Item<'d>>> {
        let object = match item {
            Item::Object(object) => *object,
            Item::Pair(values) => {
                return Ok(PAIR_KEYS.iter().position(|key| *key == name).map(|place| values[place].clone()));
            }
            _ => return Ok(None),
        };
        if let Some(known) = self.members.borrow().get(&(object.address(), name)) {
            return Ok(known.clone());
        }
        let member = object.member(&spelled(name)).map(Item::of).transpose()?;
        if self.charge_search(object)? {
            self.members.borrow_mut().insert((object.address(), name), member.clone());
        }
        Ok(member)
    }

    /// The elements of an array, or the values of an object.
    pub(super) fn children(&self, item: &Item<'d>) -> Result<Rc<[Item<'d>]>> {
        let container = match item {
            Item::Array(container) | Item::Object(container) => *container,
            Item::Pair(values) => return Ok(values.clone()),
            _ => return Ok(Rc::default()),
        };
        if let Some(known) = self.children.borrow().get(&container.address()) {
            return Ok(known.clone());
        }
        let parts = container.elements().chain(container.members().map(|(_, value)| value));
        let children: Rc<[Item<'d>]> = parts.map(Item::of).collect::<Result<_>>()?;
        if self.charge_search(container)? {
            self.children.borrow_mut().insert(container.address(), children.clone());
        }
        Ok(children)
    }

    /// Returns whether the result is worth keeping. Errors: 57014.
    fn charge_search(&self, container: Part<'_>) -> Result<bool> {
        let is_long = container.is_longer_than(KEPT_SEARCH_BYTES_MIN);
        self.governor.spend(if is_long { container.rest_len() } else { 0 }).map(|()| is_long)
    }
}

/// A `jsonb` array of the items. Errors: 53200, 54001.
pub fn array_text(items: &[Item<'_>], governor: &Governor) -> Result<String> {
    let mut array = String::from("[");
    for (place, item) in items.iter().enumerate() {
        array.push_str(if place > 0 { ", " } else { "" });
        // The same part may be found many times, and each is copied.
        item.write(&mut array);
        governor.check_growing(array.len())?;
    }
    array.push(']');
    // Each call may add a level, and readers that recurse rely on a bounded depth.
    if array.matches(['[', '{']).count() > json::DEPTH_MAX {
        json::check(&array)?;
    }
    Ok(array)
}
