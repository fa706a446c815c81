//! A stored expression or query: a default, a check, an index expression, a policy, a view, a function's body.
//!
//! It is kept resolved: as a syntax tree in which no name is left that a later statement could change or capture. The tree is
//! serialized in SQL's own grammar, with these tokens in place of names:
//!
//! | token | what |
//! |---|---|
//! | `\o12` | the relation, type or function with id 12 |
//! | `\n12` | a constant that names object 12, as in `nextval('s')` |
//! | `\a12_3` | column 3 of relation 12, or field 3 of composite type 12 |
//! | `\r1"o"` | item 1 of a FROM clause, with the alias that it was given; item 0 is a policy's table |
//! | `\c3"n"` | column 3 of a subquery or a function in FROM |
//! | `\k"n"` | a column of the row that the expression is about. It goes by name because child tables share the expression |
//! | `::\ type` | an implicit cast, which is kept only to be printed |
//! | `USING \ (name, left, right, …)` | the columns that a join merges |
//!
//! A function that is called by name is built in.

use super::{Catalog, Function, Table, UserType, UserTypeKind};
use std::fmt;
use std::sync::Arc;

/// What the bytes of a resolved definition begin with. No SQL text does.
const RESOLVED: char = '\u{1}';

/// See the module.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Definition {
    code: Arc<str>,
    is_resolved: bool,
}

/// What a name in a resolved syntax tree stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ref<'a> {
    Object(u32),
    Attribute { of: u32, place: u32 },
    Range { number: u32, alias: &'a str },
    Column { place: u32, name: &'a str },
}

/// Something of the catalog that a definition uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Use {
    Object(u32),
    Attribute { of: u32, place: u32 },
    OwnColumn(String),
}

/// What a string constant of a definition is cast to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConstantType {
    /// It has no cast, so only binding tells.
    Unknown,
    BuiltIn,
    User {
        id: u32,
        is_array: bool,
    },
}

impl ConstantType {
    /// From the code that follows the constant.
    fn of(rest: &str) -> ConstantType {
        let Some(cast) = rest.strip_prefix("::") else { return ConstantType::Unknown };
        let Some(name) = cast.trim_start_matches("\\ ").strip_prefix("\\o") else {
            return ConstantType::BuiltIn;
        };
        let (id, rest) = name.split_at(name.bytes().take_while(u8::is_ascii_digit).count());
        id.parse()
            .map_or(ConstantType::Unknown, |id| ConstantType::User { id, is_array: rest.starts_with("[]") })
    }
}

impl<'a> Ref<'a> {
    /// `None`: an ordinary name.
    pub fn of(name: &'a str) -> Option<Ref<'a>> {
        let rest = name.strip_prefix('\0')?;
        let (code, label) = rest.split_once('\0').unwrap_or((rest, ""));
        Ref::decode(code, label)
    }

    fn decode(code: &str, label: &'a str) -> Option<Ref<'a>> {
        let digits = code.get(1..)?;
        Some(match code.as_bytes()[0] {
            b'o' | b'n' => Ref::Object(digits.parse().ok()?),
            b'r' => Ref::Range { number: digits.parse().ok()?, alias: label },
            b'c' => Ref::Column { place: digits.parse().ok()?, name: label },
            b'a' => {
                let (of, place) = digits.split_once('_')?;
                Ref::Attribute { of: of.parse().ok()?, place: place.parse().ok()? }
            }
            _ => return None,
        })
    }

    /// As a name of the syntax tree. Identifiers have no NUL, so no user's name is one of these.
    pub fn name(self) -> String {
        match self {
            Ref::Object(id) => format!("\0o{id}"),
            Ref::Attribute { of, place } => format!("\0a{of}_{place}"),
            Ref::Range { number, alias } => format!("\0r{number}\0{alias}"),
            Ref::Column { place, name } => format!("\0c{place}\0{name}"),
        }
    }
}

/// Its token.
impl fmt::Display for Ref<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Ref::Object(id) => write!(out, "\\o{id}"),
            Ref::Attribute { of, place } => write!(out, "\\a{of}_{place}"),
            Ref::Range { number, alias } => write!(out, "\\r{number}{}", in_quotes(alias)),
            Ref::Column { place, name } => write!(out, "\\c{place}{}", in_quotes(name)),
        }
    }
}

fn in_quotes(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

impl Definition {
    /// From a serialized tree.
    pub fn resolved(code: &str) -> Definition {
        Definition { code: code.into(), is_resolved: true }
    }

    /// SQL whose names are looked up at each use: a body that was given as a string, or a text of an old file that no longer binds.
    pub fn text(sql: &str) -> Definition {
        Definition { code: sql.into(), is_resolved: false }
    }

    /// The expression that is one column of the row.
    pub fn column(name: &str) -> Definition {
        Definition::resolved(&format!("\\k{}", in_quotes(name)))
    }

    /// The default of a serial column.
    pub fn next_value(sequence: u32) -> Definition {
        Definition::resolved(&format!("nextval(\\n{sequence}::regclass)"))
    }

    /// What a partial index keeps of its predicate: true where that holds, else NULL.
    #[must_use]
    pub fn true_or_null(&self) -> Definition {
        Definition { code: format!("CASE WHEN {} THEN true END", self.code).into(), ..*self }
    }

    pub(super) fn decode(stored: &str) -> Definition {
        stored.strip_prefix(RESOLVED).map_or_else(|| Definition::text(stored), Definition::resolved)
    }

    pub(super) fn encode(&self) -> String {
        self.is_resolved.then_some(RESOLVED).into_iter().chain(self.code.chars()).collect()
    }

    pub fn is_resolved(&self) -> bool {
        self.is_resolved
    }

    /// The serialized tree, or the SQL text.
    pub fn code(&self) -> &str {
        &self.code
    }

    /// The sequence, if this is [`Definition::next_value`].
    pub fn serial_sequence(&self) -> Option<u32> {
        let id = self.code.strip_prefix("nextval(\\n")?.strip_suffix("::regclass)")?;
        id.parse().ok().filter(|_| self.is_resolved)
    }

    /// What it uses, once for each mention. A text is not looked into.
    pub fn uses(&self) -> impl Iterator<Item = Use> + '_ {
        self.tokens().filter_map(|token| match Ref::decode(token.code, "") {
            Some(Ref::Object(id)) => Some(Use::Object(id)),
            Some(Ref::Attribute { of, place }) => Some(Use::Attribute { of, place }),
            _ => token.own_column().map(Use::OwnColumn),
        })
    }

    /// The ids of the objects that it names, each once.
    pub fn objects(&self) -> Vec<u32> {
        let mut ids = Vec::new();
        for used in self.uses() {
            if let Use::Object(id) = used
                && !ids.contains(&id)
            {
                ids.push(id);
            }
        }
        ids
    }

    /// Whether it reads this column of its row.
    pub fn reads(&self, column: &str) -> bool {
        self.tokens().any(|token| token.own_column().is_some_and(|name| name == column))
    }

    /// Follows a new name of a column of its row.
    pub fn rename_column(&mut self, from: &str, to: &str) {
        let (mut code, mut copied) = (String::new(), 0);
        for token in self.tokens().filter(|it| it.own_column().is_some_and(|name| name == from)) {
            code.push_str(&self.code[copied..token.end - token.label.len()]);
            code.push_str(&in_quotes(to));
            copied = token.end;
        }
        self.code = (code + &self.code[copied..]).into();
    }

    /// Follows the fields of a composite type to their new places. `places` has the old place of each. Returns false if it reads
    /// one that is gone.
    pub fn move_fields(&mut self, ty: u32, places: &[Option<usize>]) -> bool {
        let (mut code, mut copied) = (String::new(), 0);
        for token in self.tokens() {
            if let Some(Ref::Attribute { of, place }) = Ref::decode(token.code, "")
                && of == ty
            {
                let Some(place) = places.iter().position(|it| *it == Some(place as usize)) else {
                    return false;
                };
                let end = token.end - token.label.len();
                code.push_str(&self.code[copied..end - token.code.len() - 1]);
                code.push_str(&Ref::Attribute { of, place: place as u32 }.to_string());
                copied = end;
            }
        }
        self.code = (code + &self.code[copied..]).into();
        true
    }

    /// Replaces string constants: `replace` gives the new text of those that change.
    pub fn replace_constants(&mut self, replace: &mut dyn FnMut(&str, ConstantType) -> Option<String>) {
        let text = if self.is_resolved { &*self.code } else { "" };
        let (mut code, mut copied, mut end) = (String::new(), 0, 0);
        while let Some(start) = text[end..].find(['\'', '"']).map(|it| end + it) {
            end = quoted_end(text.as_bytes(), start);
            let inner = text[start..end].strip_prefix('\'').and_then(|it| it.strip_suffix('\''));
            if let Some(new) =
                inner.and_then(|it| replace(&it.replace("''", "'"), ConstantType::of(&text[end..])))
            {
                code.push_str(&text[copied..=start]);
                code.push_str(&new.replace('\'', "''"));
                copied = end - 1;
            }
        }
        self.code = (code + &self.code[copied..]).into();
    }

    /// The tokens that begin with a backslash.
    fn tokens(&self) -> impl Iterator<Item = Token<'_>> {
        let text = if self.is_resolved { &*self.code } else { "" };
        let (bytes, mut at) = (text.as_bytes(), 0);
        std::iter::from_fn(move || {
            while *bytes.get(at)? != b'\\' {
                at = if matches!(bytes[at], b'\'' | b'"') { quoted_end(bytes, at) } else { at + 1 };
            }
            let start = at + 1;
            let is_code = |byte: &&u8| byte.is_ascii_alphanumeric() || **byte == b'_';
            let label = start + bytes[start..].iter().take_while(is_code).count();
            at = if bytes.get(label) == Some(&b'"') { quoted_end(bytes, label) } else { label };
            Some(Token { code: &text[start..label], label: &text[label..at], end: at })
        })
    }
}

struct Token<'a> {
    code: &'a str,
    /// With its quotes.
    label: &'a str,
    end: usize,
}

impl Token<'_> {
    fn own_column(&self) -> Option<String> {
        let inner = self.label.strip_prefix('"')?.strip_suffix('"').filter(|_| self.code == "k")?;
        Some(inner.replace("\"\"", "\""))
    }
}

/// The end of the string or name whose opening quote is at `start`.
pub fn quoted_end(bytes: &[u8], start: usize) -> usize {
    let mut at = start + 1;
    while at < bytes.len() {
        match (bytes[at] == bytes[start], bytes.get(at + 1) == Some(&bytes[start])) {
            (true, true) => at += 2,
            (true, false) => return at + 1,
            (false, _) => at += 1,
        }
    }
    bytes.len()
}

impl Table {
    /// Its defaults, generated columns, checks, index expressions and partition keys.
    pub fn definitions_mut(&mut self) -> impl Iterator<Item = &mut Definition> {
        let columns = self.columns.iter_mut().flat_map(|it| it.default.iter_mut().chain(&mut it.generated));
        let checks = self.checks.iter_mut().map(|it| &mut it.expression);
        let predicates = self.indexes.iter_mut().filter_map(|it| it.predicate.as_mut());
        let keys = self.inheritance.partitioning.iter_mut().flat_map(|it| &mut it.keys);
        columns.chain(checks).chain(predicates).chain(keys.map(|it| &mut it.expression))
    }

    /// Whether [`Table::definitions_mut`] gives any.
    pub fn has_definitions(&self) -> bool {
        self.columns.iter().any(|it| it.default.is_some() || it.generated.is_some())
            || !self.checks.is_empty()
            || self.is_partitioned()
    }
}

impl UserType {
    /// A domain's default and checks.
    pub fn definitions_mut(&mut self) -> Vec<&mut Definition> {
        let UserTypeKind::Domain(domain) = &mut self.kind else { return Vec::new() };
        domain.default.iter_mut().chain(domain.checks.iter_mut().map(|it| &mut it.expression)).collect()
    }
}

impl Function {
    /// The defaults of its parameters.
    pub fn defaults_mut(&mut self) -> impl Iterator<Item = &mut Definition> {
        self.parameters.iter_mut().filter_map(|it| it.default.as_mut())
    }
}

impl Catalog {
    /// The stored name of the relation, type or function with this id.
    pub fn name_by_id(&self, id: u32) -> Option<&str> {
        let function = self.functions.get(&id).map(|it| it.name.as_str());
        function
            .or_else(|| self.types.get(&id).map(|it| it.name.as_str()))
            .or_else(|| self.relation_name(id))
            .or_else(|| self.text_objects.get(&id).map(|it| it.name.as_str()))
            .or_else(|| self.publications.get(&id).map(|it| it.name.as_str()))
    }

    /// The view or materialized view with this id.
    pub fn view_by_id(&self, id: u32) -> Option<&Arc<super::View>> {
        self.materialized.get(&id).or_else(|| self.views.values().find(|it| it.id == id))
    }

    /// The columns of a relation, or the fields of a composite type, with the places by which [`Ref::Attribute`] names them.
    pub fn attributes(&self, of: u32) -> Vec<(u32, &str)> {
        if let Some(UserTypeKind::Composite(fields)) = self.types.get(&of).map(|it| &it.kind) {
            return (0..).zip(fields.iter().map(|it| it.0.as_str())).collect();
        }
        if let Some(table) = self.table_by_id(of) {
            return table.visible().map(|(ordinal, it)| (ordinal as u32, it.name.as_str())).collect();
        }
        let columns = self.view_by_id(of).into_iter().flat_map(|view| &view.columns);
        (0..).zip(columns.map(|it| it.name.as_str())).collect()
    }

    /// The name that a column or a field has now.
    pub fn attribute_name(&self, of: u32, place: u32) -> Option<&str> {
        self.attributes(of).into_iter().find(|it| it.0 == place).map(|it| it.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_stands_in_quotes_is_no_reference() {
        let definition =
            Definition::resolved(r#"\o7(\k"a""\o8", '\o9''\o9', "\o10", \r1"\o11".\a12_3)::\ text"#);
        let expected =
            [Use::Object(7), Use::OwnColumn(r#"a"\o8"#.into()), Use::Attribute { of: 12, place: 3 }];
        assert_eq!(definition.uses().collect::<Vec<_>>(), expected);
        assert_eq!(Definition::text(r"\o7").uses().count(), 0);
    }

    #[test]
    fn only_the_column_is_renamed() {
        let mut definition = Definition::resolved(r#"\k"a" || 'a' || \k"ab" || a(\k"a")"#);
        definition.rename_column("a", "x\"y");
        assert_eq!(definition.code(), r#"\k"x""y" || 'a' || \k"ab" || a(\k"x""y")"#);
    }

    #[test]
    fn names_and_bytes_are_read_back() {
        for it in [Ref::Object(7), Ref::Attribute { of: 7, place: 0 }, Ref::Range { number: 1, alias: "" }] {
            assert_eq!(Ref::of(&it.name()), Some(it));
        }
        assert_eq!(Ref::of(&crate::names::stored_in(1005, "t")), None);
        assert_eq!(Definition::next_value(9).encode(), "\u{1}nextval(\\n9::regclass)");
        assert_eq!(Definition::decode("\u{1}nextval(\\n9::regclass)").serial_sequence(), Some(9));
        assert!(!Definition::decode("a > 0").is_resolved());
    }
}
