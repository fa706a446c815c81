//! Collations. As for enums, the binder writes them into the plan: what is compared or sorted is a key, and a function that depends on
//! case is replaced by its variant. Equality by keys is in [`super::nondeterministic`].

use super::coerce::without_relabelling;
use super::expr::{ExprBinder, Located, location};
use super::nondeterministic;
use crate::bind::binder::Binder;
use crate::bind::stored::record::Meaning;
use crate::bind::system::text;
use crate::system::collations::{INDEX_KEY, rules};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::collations::{
    COLLATE, COLLATE_OF_DOMAIN, EQUALITY_KEY, ORIGINAL, SORT_KEY, depends_on_case, path_set_variant,
    path_variant, unicode_set, variant,
};
use orrery_expr::functions::extensions::citext::CITEXT;
use orrery_expr::functions::sets::SetFunction;
use orrery_expr::functions::{CastContext, Scalar, collated_search, scalars};
use orrery_parse::ast::{self, ExprKind, FunctionCall, IndexKey, Name};
use orrery_plan::logical::ColumnId;
use orrery_text::collation::VERSION;
use orrery_types::catalog::Ref;
use orrery_types::catalog::locale::TextRules;
use orrery_types::catalog::{Catalog, Table};
use orrery_types::datum::Datum;
use orrery_types::names;
use orrery_types::{Collation, SqlType};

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

fn is_collatable(ty: SqlType) -> bool {
    matches!(ty.element().unwrap_or(ty).base(), SqlType::Text | SqlType::Char(_) | SqlType::Unknown)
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

/// What an index has in place of a key that says COLLATE, if that decides what is equal, or the order of an index that `may_sort`. Errors: 42704.
pub(crate) fn index_key(
    catalog: &Catalog,
    table: &Table,
    key: &IndexKey,
    collation: Option<&str>,
    may_sort: bool,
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

    let rules = rules(catalog, collation)?;
    if rules.is_nondeterministic {
        let is_of_column = matches!(key, IndexKey::Column(column) if table.column(&column.text).is_some_and(|ordinal| table.columns[ordinal].declared.collation.as_deref() == Some(collation)));
        return Ok((!is_of_column).then(|| IndexKey::Expr(String::new(), tree)));
    }
    Ok(rules.language.filter(|_| may_sort).map(|_| {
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
            let rules = self.binder.rules_of([&input])?;
            return Ok(Some(key_of_version(input, &rules, version)));
        }
        let Some((input, mut name)) = collate_parts(function) else { return Ok(None) };
        let (catalog, bound) = (self.binder.catalog, self.expr(input)?);
        if let Some(Ref::Object(id)) = Ref::of(name) {
            name = catalog.name_by_id(id).map_or(name, names::last);
        }
        if let Some(object) = catalog.collation(name) {
            self.binder.record_meaning(function.args[1].at, || Meaning::Object(object.id));
        }
        let rules = rules(catalog, name).map_err(|error| error.at(at))?;
        let has_language = rules.language.is_some() && name != "default";
        let is_collatable = is_collatable(bound.ty());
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
        // A cast that is yet to be bound may bring the collation of a domain, which even "C" overrides.
        let is_collated = |id: &u32| crate::system::collations::of_domain(catalog, Some(*id)).is_some();
        self.binder.shared.has_collation |=
            rules != TextRules::default() || catalog.types.keys().any(is_collated);
        if !self.binder.has_collation() || !is_collatable {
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
        self.shared.has_collation = self.shared.has_collation
            || match collation {
                Collation::Default => false,
                Collation::Named(name) => rules(self.catalog, name).ok() != Some(TextRules::default()),
                Collation::Indeterminate => true,
            };
    }

    /// A value that is cast to a domain takes its collation.
    pub(crate) fn with_collation_of(&mut self, domain: u32, value: Expr) -> Expr {
        let name = crate::system::collations::of_domain(self.catalog, Some(domain));
        self.with_collation(&Collation::named(name.as_deref()), value)
    }

    /// Gives a value the collation of its domain or field, which a COLLATE clause overrides.
    pub(super) fn with_collation(&mut self, collation: &Collation, value: Expr) -> Expr {
        let Collation::Named(name) = collation else { return value };
        self.meet_collation(collation);
        if !self.has_collation() {
            return value;
        }
        let ty = value.ty();
        call(&COLLATE_OF_DOMAIN, vec![value, text(name)], ty)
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
        Ok(self.derive_all([value]).map(decided).transpose()?.filter(|name| name != "default"))
    }

    /// What is sorted in place of a text. `None`: the text itself. Errors: 42P21, 42P22, 0A000.
    pub(super) fn collation_key(&self, value: &Expr) -> Result<Option<Expr>> {
        let rules = self.rules_of([value])?;
        Ok(rules.language.is_some().then(|| key(value.clone(), &rules)))
    }

    /// The text of the least or the greatest key.
    pub(super) fn text_of_key(key: Expr) -> Expr {
        let ty = key.ty();
        call(&ORIGINAL, vec![key], ty)
    }

    /// Adapts a resolved call to the collation of its arguments. Errors: 42P21, 42P22, 0A000.
    pub(super) fn collated_call(
        &self,
        function: &'static Scalar,
        args: Vec<Expr>,
        ty: SqlType,
        at: u32,
    ) -> Result<Expr> {
        let function = path_variant(function, &self.catalog.locale.rules).unwrap_or(function);
        let called = |function, args| Ok(Expr::Call { function, args, ty, position: at });
        if !self.has_collation() || !args.first().is_some_and(|first| is_collatable(first.ty())) {
            return called(function, args);
        }
        let is_ordering = matches!(function.name, "<" | "<=" | ">" | ">=");
        let rules = match self.rules_of(&args) {
            Ok(rules) => rules,
            Err(error)
                if is_ordering
                    || depends_on_case(function)
                    || self.has_nondeterministic(&args) && ty == SqlType::Bool =>
            {
                return Err(error.at(at));
            }
            // Equal bytes are equal under all deterministic collations, so it does not matter which one is meant.
            Err(_) => return called(function, args),
        };
        if let Some(language) = rules.language.as_deref().filter(|_| rules.is_nondeterministic)
            && let Some(search) = collated_search::variant(function)
        {
            return called(search, [text(language)].into_iter().chain(args).collect());
        }
        if is_ordering && rules.language.is_some()
            || rules.is_nondeterministic && nondeterministic::compares_values(function, at)?
        {
            let keys = args
                .into_iter()
                .map(|arg| if is_collatable(arg.ty()) { key(arg, &rules) } else { arg })
                .collect();
            // The keys of padded texts are plain texts.
            let of_texts = scalars(function.name).iter().find(|overload| {
                overload.args == [SqlType::Text; 2] && function.args.contains(&SqlType::Char(None))
            });
            return called(of_texts.copied().unwrap_or(function), keys);
        }
        // A result that is no text passes no collation on, and without the clause an index can serve the call.
        let args = if ty == SqlType::Bool { args.into_iter().map(without_collate).collect() } else { args };
        called(variant(function, &rules).unwrap_or(function), args)
    }

    /// The same for a set-returning function.
    pub(crate) fn collated_set(
        &self,
        function: &'static SetFunction,
        args: &[Expr],
        at: u32,
    ) -> Result<&'static SetFunction> {
        let function = path_set_variant(function, &self.catalog.locale.rules).unwrap_or(function);
        let Some(variant) = unicode_set(function) else { return Ok(function) };
        let rules = self.rules_of(args).map_err(|error| error.at(at))?;
        if rules.is_nondeterministic {
            return Err(nondeterministic::no_search(&function.signature, at));
        }
        Ok(if rules.has_unicode_classes { variant } else { function })
    }

    /// Values as keys from which [`Binder::text_of_key`] gets them back. `None`: they have no language.
    pub(super) fn collation_keys(&self, values: &[Expr]) -> Result<Option<Vec<Expr>>> {
        let rules = TextRules { is_nondeterministic: false, ..self.rules_of(values)? };
        Ok(rules.language.is_some().then(|| values.iter().map(|value| key(value.clone(), &rules)).collect()))
    }

    /// A text that compares by bytes, whatever its collation.
    pub(super) fn in_byte_order(&mut self, (value, at): Located) -> Result<Located> {
        if !self.has_collation() {
            return Ok((value, at));
        }
        let value = self.coerce(value, SqlType::Text, CastContext::Implicit, at)?;
        Ok((call(&COLLATE, vec![value, text("C")], SqlType::Text), at))
    }

    /// The value of an ORDER BY item, with the collation that it sorts by.
    pub(crate) fn sorted_value(&self, value: Expr, item: &ast::OrderItem) -> Expr {
        let ty = value.ty();
        if item.by_bytes && self.has_collation() && is_collatable(ty) {
            call(&COLLATE, vec![value, text("C")], ty)
        } else {
            value
        }
    }

    /// The rules of the collation that these values have together. Errors: 42P21, 42P22.
    pub(crate) fn rules_of<'e>(
        &self,
        values: impl IntoIterator<Item = &'e Expr> + Clone,
    ) -> Result<TextRules> {
        match self.derive_all(values.clone()) {
            Some(derived) => rules(self.catalog, &decided(derived)?),
            None if values
                .into_iter()
                .any(|value| is_collatable(value.ty()) && value.ty() != SqlType::Unknown) =>
            {
                Ok(self.catalog.locale.rules.clone())
            }
            None => Ok(TextRules::default()),
        }
    }

    /// Whether any text of the statement may have other rules than those of `C`.
    pub(super) fn has_collation(&self) -> bool {
        self.shared.has_collation || !self.catalog.locale.is_plain()
    }

    fn derive_all<'e>(&self, values: impl IntoIterator<Item = &'e Expr>) -> Option<Derived> {
        self.has_collation().then(|| values.into_iter().map(|it| self.derive(it)).fold(None, merge))?
    }

    fn derive(&self, value: &Expr) -> Option<Derived> {
        if !is_collatable(value.ty()) {
            return None;
        }
        if let Some([_, Expr::Literal { value: Datum::Text(name), .. }]) = arguments_of(value, &COLLATE) {
            return Some(Derived { is_explicit: true, collation: Collation::Named(name.clone()) });
        }
        if let Some([input, Expr::Literal { value: Datum::Text(name), .. }]) =
            arguments_of(value, &COLLATE_OF_DOMAIN)
        {
            let own = Derived { is_explicit: false, collation: Collation::Named(name.clone()) };
            return self.derive(input).filter(|inner| inner.is_explicit).or(Some(own));
        }
        // Keys and the names in the catalog compare by their bytes, whatever the database's locale is.
        let is_name =
            matches!(value.ty().element().unwrap_or(value.ty()), SqlType::Name | SqlType::QuotedChar);
        if is_key(value) || is_name && !self.catalog.locale.is_plain() {
            return Some(Derived { is_explicit: false, collation: Collation::named(Some("C")) });
        }
        if let Some([key]) = arguments_of(value, &ORIGINAL) {
            return self.derive_of_keys(key);
        }
        if let Some(referred) = self.referred_type(value) {
            return (referred.collation != Collation::Default)
                .then_some(Derived { is_explicit: false, collation: referred.collation });
        }
        let mut all = None;
        value.children(|child| all = merge(all.take(), self.derive(child)));
        all
    }

    /// The collation of the texts whose keys a value is chosen from.
    fn derive_of_keys(&self, chosen: &Expr) -> Option<Derived> {
        if let Some([input, ..]) = arguments_of(chosen, &SORT_KEY) {
            return self.derive(input);
        }
        if let Expr::Column { id, .. } = chosen {
            let (_, call) = self.level.aggregates.iter().find(|(column, _)| column == id)?;
            return self.derive_of_keys(call.args.first()?);
        }
        let mut all = None;
        chosen.children(|key| all = merge(all.take(), self.derive_of_keys(key)));
        all
    }
}

fn decided(Derived { is_explicit, collation }: Derived) -> Result<String> {
    match collation {
        Collation::Named(name) => Ok(name.to_string()),
        _ if is_explicit => {
            Err(Error::new(SqlState::COLLATION_MISMATCH, "collation mismatch between explicit collations"))
        }
        _ => Err(Error::new(SqlState::INDETERMINATE_COLLATION, "could not determine which collation to use")
            .with_hint("Choose one with COLLATE.")),
    }
}

/// What is compared in place of a value.
pub(crate) fn key(value: Expr, rules: &TextRules) -> Expr {
    key_of_version(value, rules, VERSION)
}

pub(super) fn is_key(value: &Expr) -> bool {
    [&SORT_KEY, &EQUALITY_KEY].into_iter().any(|function| arguments_of(value, function).is_some())
}

pub(super) fn without_collate(value: Expr) -> Expr {
    arguments_of(&value, &COLLATE)
        .or(arguments_of(&value, &COLLATE_OF_DOMAIN))
        .map(|args| args[0].clone())
        .unwrap_or(value)
}

fn key_of_version(value: Expr, rules: &TextRules, version: &str) -> Expr {
    // An index serves a query that does not repeat its COLLATE.
    let mut value = without_relabelling(without_collate(value));
    let Some(language) = &rules.language else { return value };
    let ty = crate::bind::key_type(value.ty());
    if matches!(value.ty().element().unwrap_or(value.ty()), SqlType::Char(_)) {
        value = Expr::Cast { input: Box::new(value), ty, explicit: false, position: 0 };
    }
    call(
        if rules.is_nondeterministic { &EQUALITY_KEY } else { &SORT_KEY },
        vec![value, text(language), text(version)],
        ty,
    )
}
