//! Collations. Equal texts are equal bytes under all of them, so only order and case depend on one. As for enums, the binder writes it into
//! the plan: what is compared or sorted is a sort key.

use super::expr::{ExprBinder, Located, location};
use crate::bind::binder::Binder;
use crate::bind::stored::record::Meaning;
use crate::bind::system::text;
use crate::system::collations::{INDEX_KEY, language_tag};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::collations::{COLLATE, LOWER, ORIGINAL, SORT_KEY, UPPER};
use orrery_expr::functions::extensions::citext::CITEXT;
use orrery_expr::functions::{CastContext, Scalar};
use orrery_parse::ast::{self, ExprKind, FunctionCall, IndexKey, Name};
use orrery_plan::logical::ColumnId;
use orrery_text::collation::VERSION;
use orrery_types::catalog::Catalog;
use orrery_types::catalog::Ref;
use orrery_types::datum::Datum;
use orrery_types::names;
use orrery_types::{Collation, SqlType};

const COLLATION_MISMATCH: SqlState = SqlState(*b"42P21");
const INDETERMINATE_COLLATION: SqlState = SqlState(*b"42P22");

/// The collation of an expression, unless that is the default.
struct Derived {
    is_explicit: bool,
    collation: Collation,
}

fn merge(a: Option<Derived>, b: Option<Derived>) -> Option<Derived> {
    match (a, b) {
        (Some(a), Some(b)) if a.is_explicit != b.is_explicit => Some(if a.is_explicit { a } else { b }),
        (Some(a), Some(b)) => Some(Derived { collation: a.collation.merged(b.collation), ..a }),
        (a, b) => a.or(b),
    }
}

fn is_text(ty: SqlType) -> bool {
    matches!(ty.base(), SqlType::Text | SqlType::Char(_) | SqlType::Unknown)
}

fn arguments_of<'e>(expr: &'e Expr, wanted: &Scalar) -> Option<&'e [Expr]> {
    if let Expr::Call { function, args, .. } = expr
        && std::ptr::eq(*function, wanted)
    {
        Some(args)
    } else {
        None
    }
}

fn call(function: &'static Scalar, args: Vec<Expr>, ty: SqlType) -> Expr {
    Expr::Call { function, args, ty, position: 0 }
}

/// The operand and the name of `x COLLATE name`.
pub(crate) fn collate_parts(call: &FunctionCall) -> Option<(&ast::Expr, &str)> {
    match (call.name.text.as_str(), call.args.as_slice()) {
        ("collate", [input, ast::Expr { kind: ExprKind::String(name), .. }]) => Some((input, name)),
        _ => None,
    }
}

/// The expression by which an index is ordered if its key says COLLATE with a language. Errors: 42704.
pub(crate) fn index_key(
    catalog: &Catalog,
    key: &IndexKey,
    collation: Option<&str>,
) -> Result<Option<IndexKey>> {
    let node = |kind| ast::Expr { kind, at: 0 };
    let args = |input, word: &str| vec![input, node(ExprKind::String(word.to_owned()))];
    let name = |text: &str| Name { text: text.to_owned(), at: 0 };
    let mut tree = match key {
        IndexKey::Column(name) => node(ExprKind::Column { table: None, name: name.clone() }),
        IndexKey::Expr(_, tree) => tree.clone(),
    };
    if let Some(collation) = collation {
        tree = node(orrery_parse::call(name("collate"), args(tree, collation)));
    }
    let ExprKind::Function(outer) = &tree.kind else { return Ok(None) };
    let Some((_, collation)) = collate_parts(outer) else { return Ok(None) };

    Ok(language_tag(catalog, collation)?.map(|_| {
        IndexKey::Expr(String::new(), node(orrery_parse::call(name(INDEX_KEY), args(tree, VERSION))))
    }))
}

impl ExprBinder<'_, '_> {
    /// `x COLLATE name`, or an [`INDEX_KEY`]. `None`: it is another call. Errors: 42704, 42804.
    pub(super) fn collation_call(&mut self, function: &FunctionCall, at: u32) -> Result<Option<Expr>> {
        if let (INDEX_KEY, [input, ast::Expr { kind: ExprKind::String(version), .. }]) =
            (&*function.name.text, &*function.args)
        {
            let input = self.expr(input)?;
            return self.binder.language_of([&input])?.map(|tag| sort_key(input, &tag, version)).transpose();
        }
        let Some((input, mut name)) = collate_parts(function) else { return Ok(None) };
        let (catalog, bound) = (self.binder.catalog, self.expr(input)?);
        if let Some(Ref::Object(id)) = Ref::of(name) {
            name = catalog.name_by_id(id).map_or(name, names::last);
        }
        if let Some(object) = catalog.collation(name) {
            self.binder.record_meaning(function.args[1].at, || Meaning::Object(object.id));
        }
        let has_language = language_tag(catalog, name).map_err(|it| it.at(at))?.is_some();
        let is_collatable = is_text(bound.ty().element().unwrap_or(bound.ty()));
        if has_language && bound.ty() == CITEXT {
            return Err(Error::unsupported("a collation of citext").at(at));
        }
        if has_language && !is_collatable {
            return Err(Error::new(
                SqlState::DATATYPE_MISMATCH,
                format!("collations are not supported by type {}", bound.ty().base_name()),
            )
            .at(at));
        }
        self.binder.shared.has_language |= has_language;
        if !self.binder.shared.has_language || !is_collatable {
            return Ok(Some(bound));
        }
        let bound = self.binder.known(bound, location(input))?;
        let ty = bound.ty();
        Ok(Some(call(&COLLATE, vec![bound, text(name)], ty)))
    }
}

impl Binder<'_> {
    /// Must be called for each collation that comes into the statement from outside.
    pub(crate) fn meet_collation(&mut self, collation: &Collation) {
        self.shared.has_language = self.shared.has_language
            || match collation {
                Collation::Default => false,
                Collation::Named(name) => !matches!(language_tag(self.catalog, name), Ok(None)),
                Collation::Indeterminate => true,
            };
    }

    /// Gives a new column the collation of the values that it is computed from.
    pub(crate) fn inherit_collation<'e>(&mut self, id: ColumnId, values: impl IntoIterator<Item = &'e Expr>) {
        self.shared.statement.columns[id].collation = self.collation_of(values);
    }

    /// That of a text which is computed from these values.
    pub(crate) fn collation_of<'e>(&self, values: impl IntoIterator<Item = &'e Expr>) -> Collation {
        self.derive_all(values).map(|derived| derived.collation).unwrap_or_default()
    }

    /// Errors: 42P21, 42P22.
    pub(crate) fn collation_name(&self, value: &Expr) -> Result<Option<String>> {
        self.derive_all([value]).map(decided).transpose()
    }

    /// What is sorted in place of a text. `None`: the text itself. Errors: 42P21, 42P22, 0A000.
    pub(super) fn collation_key(&self, value: &Expr) -> Result<Option<Expr>> {
        self.language_of([value])?.map(|tag| sort_key(value.clone(), &tag, VERSION)).transpose()
    }

    /// The text of the least or the greatest key.
    pub(super) fn text_of_key(key: Expr) -> Expr {
        call(&ORIGINAL, vec![key], SqlType::Text)
    }

    /// A call that depends on the collation of its arguments. `None`: it does not.
    pub(super) fn collated_call(&mut self, name: &str, args: &[Located], at: u32) -> Result<Option<Expr>> {
        let is_comparison = matches!(name, "<" | "<=" | ">" | ">=");
        let depends =
            is_comparison || matches!((name, args.len()), ("lower" | "upper", 1) | ("~~*" | "!~~*", 2));
        let values = || args.iter().map(|it| &it.0);
        if !self.shared.has_language || !depends || values().any(|it| arguments_of(it, &SORT_KEY).is_some()) {
            return Ok(None);
        }
        let Some(tag) = self.language_of(values()).map_err(|it| it.at(at))? else { return Ok(None) };
        let mut mapped = Vec::new();
        for (arg, at) in args.iter().cloned() {
            let arg = if arg.ty().element().is_some() {
                arg
            } else {
                self.coerce_argument(arg, SqlType::Text, at)?
            };
            let case = if name == "upper" { &UPPER } else { &LOWER };
            mapped.push((
                if is_comparison {
                    sort_key(arg, &tag, VERSION)?
                } else {
                    self.call(case, vec![(arg, at)], at)?
                },
                at,
            ));
        }
        match mapped.len() {
            1 => Ok(mapped.pop().map(|it| it.0)),
            _ => self.operator(name.trim_end_matches('*'), mapped, at).map(Some),
        }
    }

    /// The arguments of GREATEST or LEAST as keys. `None`: they have no language.
    pub(super) fn collation_keys(&self, values: &[Expr]) -> Result<Option<Vec<Expr>>> {
        self.language_of(values)?
            .map(|tag| values.iter().map(|it| sort_key(it.clone(), &tag, VERSION)).collect())
            .transpose()
    }

    /// A text that compares by bytes, whatever its collation.
    pub(super) fn in_byte_order(&mut self, (value, at): Located) -> Result<Located> {
        if self.derive_all([&value]).is_none() {
            return Ok((value, at));
        }
        let value = self.coerce(value, SqlType::Text, CastContext::Implicit, at)?;
        Ok((call(&COLLATE, vec![value, text("C")], SqlType::Text), at))
    }

    fn language_of<'e>(&self, values: impl IntoIterator<Item = &'e Expr>) -> Result<Option<String>> {
        self.derive_all(values).map_or(Ok(None), |it| language_tag(self.catalog, &decided(it)?))
    }

    fn derive_all<'e>(&self, values: impl IntoIterator<Item = &'e Expr>) -> Option<Derived> {
        self.shared.has_language.then(|| values.into_iter().map(|it| self.derive(it)).fold(None, merge))?
    }

    fn derive(&self, value: &Expr) -> Option<Derived> {
        if !is_text(value.ty().element().unwrap_or(value.ty())) {
            return None;
        }
        if let Some([_, Expr::Literal { value: Datum::Text(name), .. }]) = arguments_of(value, &COLLATE) {
            return Some(Derived { is_explicit: true, collation: Collation::Named(name.clone()) });
        }
        if let Some(referred) = self.referred_type(value) {
            return (referred.collation != Collation::Default)
                .then_some(Derived { is_explicit: false, collation: referred.collation });
        }
        let mut all = None;
        value.children(|child| all = merge(all.take(), self.derive(child)));
        all
    }
}

fn decided(Derived { is_explicit, collation }: Derived) -> Result<String> {
    match collation {
        Collation::Named(name) => Ok(name.to_string()),
        _ if is_explicit => {
            Err(Error::new(COLLATION_MISMATCH, "collation mismatch between explicit collations"))
        }
        _ => Err(Error::new(INDETERMINATE_COLLATION, "could not determine which collation to use")
            .with_hint("Choose one with COLLATE.")),
    }
}

/// Without a COLLATE at its top, so that an index serves a query that does not repeat the clause.
fn sort_key(value: Expr, tag: &str, version: &str) -> Result<Expr> {
    let value = arguments_of(&value, &COLLATE).map(|it| it[0].clone()).unwrap_or(value);
    let value = match value.ty() {
        SqlType::Array(_) => return Err(Error::unsupported("ordering arrays by a collation")),
        SqlType::Char(_) => {
            Expr::Cast { input: Box::new(value), ty: SqlType::Text, explicit: false, position: 0 }
        }
        _ => value,
    };
    Ok(call(&SORT_KEY, vec![value, text(tag), text(version)], SqlType::Text))
}
