//! CREATE, ALTER and DROP of collations, and of text search configurations and dictionaries.

use super::Name;
use orrery_types::catalog::text_objects::TextKind;

#[derive(Clone, Debug)]
pub struct TextStatement {
    pub kind: TextKind,
    pub action: TextAction,
}

/// Names with their values. A qualified value is as [`orrery_types::names::written`] gives it.
pub type TextOptions = Vec<(String, Option<String>)>;

#[derive(Clone, Debug)]
pub enum TextAction {
    Create { name: Name, if_not_exists: bool, options: TextOptions },
    Alter(Name, TextAlteration),
    Drop { names: Vec<Name>, if_exists: bool, cascade: bool },
}

#[derive(Clone, Debug)]
pub enum TextAlteration {
    /// An option without a value is removed.
    Options(TextOptions),
    /// ADD MAPPING, or ALTER MAPPING
    Map {
        tokens: Vec<Name>,
        dictionaries: Vec<Name>,
        is_new: bool,
    },
    /// Without tokens, for all of them.
    Replace {
        tokens: Vec<Name>,
        old: Name,
        new: Name,
    },
    Unmap {
        tokens: Vec<Name>,
        if_exists: bool,
    },
}
