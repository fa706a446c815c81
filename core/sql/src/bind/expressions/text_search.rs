//! `regconfig` and `regdictionary`. Their values are names; what a name means is the catalog's, so the binder writes that into the plan.

use super::expr::Located;
use crate::bind::binder::Binder;
use crate::bind::stored::record::Meaning;
use crate::system::text_search::{self, Named};
use crate::system::{dictionary, full_name, is_visible, is_written};
use orrery_base::{Error, Result};
use orrery_expr::Expr;
use orrery_expr::functions::arrays::text_of;
use orrery_expr::functions::text_search::{CONFIGURATION, uses_default_configuration};
use orrery_expr::functions::{CastContext, Scalar, typed_entry};
use orrery_types::SqlType::{self, Bool, Bytea, Text};
use orrery_types::catalog::text_objects::TextKind;
use orrery_types::catalog::{Catalog, Definition, Function};
use orrery_types::datum::Datum;
use orrery_types::names;
use orrery_types::text_backed::{TextBacked, object_name};
use std::collections::BTreeMap;
use std::sync::Arc;

/// What is wanted of a configuration or a dictionary.
#[derive(Clone, Copy, PartialEq)]
enum Answer {
    Name,
    Number,
    Descriptor,
}

/// Takes a name or a number, a [`dictionary`] of the answers, and whether it is about configurations.
pub(crate) static LOOK_UP: Scalar =
    typed_entry("text search object", &[Text, Bytea, Bool], Text, true, |call| {
        call.rows(true, |values| {
            let name = object_name(text_of(&values[0])?);
            let kind =
                if values[2] == Datum::Bool(true) { TextKind::Configuration } else { TextKind::Dictionary };
            let answer = dictionary::get(&values[1], name.as_bytes())
                .ok_or_else(|| text_search::undefined(kind, &name))?;
            Ok(Datum::Text(String::from_utf8_lossy(answer).into()))
        })
    });

impl Answer {
    fn of(self, catalog: &Catalog, named: &Named) -> Result<String> {
        match self {
            // pg_dump writes these names into its script.
            Answer::Name
                if named.object.kind == TextKind::Dictionary
                    && !named.is_built_in()
                    && !is_visible(catalog, &named.object.name) =>
            {
                Ok(full_name(catalog, &named.object.name))
            }
            Answer::Name => Ok(named.name.clone()),
            Answer::Number => Ok(named.number.to_string()),
            Answer::Descriptor => named.descriptor(catalog),
        }
    }

    /// Under every spelling. Only a cast from text goes by `search_path`: a value means the same in all sessions.
    fn of_all(self, catalog: &Catalog, kind: TextKind) -> Result<Expr> {
        let mut answers = BTreeMap::new();
        for named in text_search::all(catalog, kind) {
            let (answer, own) = (self.of(catalog, &named)?, names::last(&named.object.name));
            if !named.is_built_in() {
                answers.insert(full_name(catalog, &named.object.name), answer.clone());
            }
            if self == Answer::Name
                && text_search::resolve(catalog, kind, own).is_ok_and(|it| it.number == named.number)
            {
                answers.insert(names::quoted(own), answer.clone());
            }
            answers.insert(named.number.to_string(), answer.clone());
            answers.entry(named.name).or_insert(answer);
        }
        dictionary::literal(answers)
    }
}

fn object_type(ty: SqlType) -> Option<TextBacked> {
    if let SqlType::TextBacked(own @ (TextBacked::Regconfig | TextBacked::Regdictionary)) = ty {
        Some(own)
    } else {
        None
    }
}

fn literal(text: String, ty: SqlType) -> Expr {
    Expr::Literal { value: Datum::Text(text.into()), ty }
}

impl Binder<'_> {
    /// Adds the default configuration where a function needs it, and replaces names by descriptors. Errors: 42704.
    pub(super) fn configure_text_search(&mut self, function: &Scalar, args: &mut Vec<Expr>) -> Result<()> {
        if uses_default_configuration(function) {
            let name = self.catalog.viewer.text_search.as_deref().unwrap_or("english");
            let answer = if args.is_empty() { Answer::Name } else { Answer::Descriptor };
            args.insert(
                0,
                literal(
                    answer
                        .of(self.catalog, &text_search::find(self.catalog, TextBacked::Regconfig, name)?)?,
                    CONFIGURATION,
                ),
            );
        } else if let Some(own) = function.args.first().copied().and_then(object_type) {
            args[0] =
                self.looked_up_text_object(args[0].clone(), own, Answer::Descriptor, function.args[0])?;
        }
        Ok(())
    }

    /// The step of a cast that needs the catalog. `None`: it has none. Errors: 42704.
    pub(super) fn convert_text_object(
        &mut self,
        expr: &Expr,
        target: SqlType,
        at: u32,
    ) -> Result<Option<Expr>> {
        let is_number = |ty: SqlType| matches!(ty.base(), SqlType::Int4 | SqlType::Int8);
        match (expr, object_type(expr.ty()), object_type(target)) {
            (Expr::Literal { value: Datum::Text(text), .. }, None, Some(own)) => {
                let found = text_search::find(self.catalog, own, text).map_err(|it| it.at(at))?;
                if !found.is_built_in() && expr.ty() == SqlType::Unknown {
                    self.record_meaning(at, || Meaning::Object(found.object.id));
                }
                Ok(Some(literal(found.name, target)))
            }
            (_, None, Some(own))
                if is_number(expr.ty()) || matches!(expr.ty().base(), Text | SqlType::Unknown) =>
            {
                if let Some(index) = self.shared.parameters.untyped(expr) {
                    self.shared.parameters.read.push((index, target));
                }
                let text = self.coerce(expr.clone(), Text, CastContext::Explicit, at)?;
                self.looked_up_text_object(text, own, Answer::Name, target).map(Some)
            }
            (_, Some(own), None) if is_number(target) => {
                let digits = self.looked_up_text_object(expr.clone(), own, Answer::Number, Text)?;
                self.coerce(digits, SqlType::Int8, CastContext::Explicit, at).map(Some)
            }
            _ => Ok(None),
        }
    }

    fn looked_up_text_object(
        &mut self,
        key: Expr,
        own: TextBacked,
        answer: Answer,
        ty: SqlType,
    ) -> Result<Expr> {
        let (catalog, kind) = (self.catalog, text_search::kind_of(own));
        if let Expr::Literal { value: Datum::Text(name), .. } = &key
            && let Some(found) = text_search::all(catalog, kind).find(|it| *it.name == **name)
        {
            return Ok(literal(answer.of(catalog, &found)?, ty));
        }
        let answers = catalog.memoized((kind, answer), || answer.of_all(catalog, kind))?;
        self.fold(Expr::Call {
            function: &LOOK_UP,
            args: vec![key, answers, Expr::bool(kind == TextKind::Configuration)],
            ty,
            position: 0,
        })
    }
}

/// `ts_stat` or `ts_rewrite` with the query that it is given in its body; any other function as it is. Errors: 42601, 0A000.
pub(super) fn with_query(function: Arc<Function>, args: &[Located]) -> Result<Arc<Function>> {
    let place = match function.name.as_str() {
        "ts_stat" if is_written(function.id) => 0,
        "ts_rewrite" if is_written(function.id) => 1,
        _ => return Ok(function),
    };
    let Some((Expr::Literal { value: Datum::Text(query), .. }, _)) = args.get(place) else {
        return Err(Error::unsupported(format!("{} of a query that is no constant", function.name)));
    };
    orrery_parse::statements(query).map_err(|it| it.moved_to(None))?;
    let body = function.body.code().replace(
        ["SELECT NULL::tsvector", "SELECT NULL::tsquery, NULL::tsquery"][place],
        &format!("{}\n", query.trim_end().trim_end_matches(';')),
    );
    Ok(Arc::new(Function { body: Definition::text(&body), ..Arc::unwrap_or_clone(function) }))
}
