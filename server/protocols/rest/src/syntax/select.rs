//! The values of `select` and `order`.

use super::{Cursor, Field, Key, Query};
use orrery_base::Result;

pub(crate) enum Item {
    All,
    Column(Column),
    Embed(Embed),
}

/// `key:field::cast.aggregate()::result_cast`
pub(crate) struct Column {
    pub(crate) key: String,
    /// `None` for `count()`.
    pub(crate) field: Option<Field>,
    pub(crate) cast: Option<String>,
    pub(crate) aggregate: Option<&'static str>,
    pub(crate) result_cast: Option<String>,
}

/// `key:name!hint!inner(…)`, or `...name(…)`
pub(crate) struct Embed {
    pub(crate) key: String,
    pub(crate) name: String,
    pub(crate) hint: Option<String>,
    pub(crate) is_inner: bool,
    pub(crate) is_spread: bool,
    pub(crate) query: Query,
}

pub(crate) struct Order {
    /// The embedded resource that has the field.
    pub(crate) embed: Option<String>,
    pub(crate) field: Field,
    /// As SQL writes them.
    pub(crate) modifiers: String,
}

impl Cursor<'_> {
    pub(super) fn item(&mut self) -> Result<Item> {
        self.skip_blanks();
        if self.eat("*") {
            return Ok(Item::All);
        }
        let (is_spread, mut alias, mut field) = (self.eat("..."), None, self.field()?);
        if field.path.is_empty() && !self.rest.starts_with("::") && self.eat(":") {
            (alias, field) = (Some(field.name), self.field()?);
        }
        if field.name == "count" && self.eat("()") {
            let (key, result_cast) = (alias.unwrap_or(field.name), self.cast()?);
            return Ok(Item::Column(Column {
                key,
                field: None,
                cast: None,
                aggregate: Some("count"),
                result_cast,
            }));
        }
        if is_spread || field.path.is_empty() && self.rest.starts_with(['!', '(']) {
            return self.embed(alias, field.name, is_spread).map(Item::Embed);
        }
        let (cast, mut aggregate, mut result_cast) = (self.cast()?, None, None);
        if self.eat(".") {
            let name = ["sum", "avg", "min", "max", "count"].into_iter().find(|it| self.eat(it));
            aggregate = Some(name.ok_or_else(|| self.expected("sum, avg, min, max or count"))?);
            self.require("()")?;
            result_cast = self.cast()?;
        }
        let last_key = field
            .path
            .iter()
            .rev()
            .find_map(|it| if let Key::Name(name) = &it.key { Some(name.as_str()) } else { None });
        let key = alias.unwrap_or_else(|| aggregate.or(last_key).unwrap_or(&field.name).to_owned());
        Ok(Item::Column(Column { key, field: Some(field), cast, aggregate, result_cast }))
    }

    fn embed(&mut self, alias: Option<String>, name: String, is_spread: bool) -> Result<Embed> {
        let (mut hint, mut is_inner) = (None, false);
        while self.eat("!") {
            match self.name()?.as_str() {
                "inner" => is_inner = true,
                "left" => is_inner = false,
                other => hint = Some(other.to_owned()),
            }
        }
        self.require("(")?;
        let query = Query { items: self.nested(Cursor::item)?, ..Query::default() };
        Ok(Embed { key: alias.unwrap_or_else(|| name.clone()), name, hint, is_inner, is_spread, query })
    }

    fn cast(&mut self) -> Result<Option<String>> {
        self.eat("::").then(|| self.word("a type").map(str::to_owned)).transpose()
    }

    pub(super) fn order(&mut self) -> Result<Order> {
        let (mut embed, mut field) = (None, self.field()?);
        if self.eat("(") {
            (embed, field) = (Some(field.name), self.field()?);
            self.require(")")?;
        }
        let choices = [
            [(".asc", ""), (".desc", " DESC")],
            [(".nullsfirst", " NULLS FIRST"), (".nullslast", " NULLS LAST")],
        ];
        let modifiers = choices
            .iter()
            .filter_map(|choice| choice.iter().find(|it| self.eat(it.0)))
            .map(|it| it.1)
            .collect();
        Ok(Order { embed, field, modifiers })
    }
}
