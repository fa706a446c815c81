//! Calls of what extensions bring, as far as the table of functions does not decide them.

use super::expr::{ExprBinder, Located, location};
use crate::bind::binder::Binder;
use orrery_base::{Error, Result};
use orrery_expr::Expr;
use orrery_expr::functions::extensions::citext::{CITEXT, FOLD};
use orrery_expr::functions::extensions::hstore::HSTORE;
use orrery_expr::functions::{self, CastContext, Scalar};
use orrery_parse::ast::{Name, Subscript};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use std::borrow::Cow;

impl Binder<'_> {
    /// A stored definition keeps what it uses of an extension that was dropped.
    pub(crate) fn has_extension(&self, name: &str) -> bool {
        self.catalog.extensions.contains_key(name) || self.reading.is_stored || !self.views.is_empty()
    }

    /// The built-in overloads, and those of the created extensions.
    pub(super) fn overloads(&self, name: &str) -> Cow<'static, [&'static Scalar]> {
        let mut all = Cow::Borrowed(functions::scalars(name));
        for (extension, function) in functions::extensions::scalars(name) {
            if self.has_extension(extension) {
                all.to_mut().push(function);
            }
        }
        all
    }

    /// `None`: the call needs no rewriting.
    pub(super) fn extension_call(&mut self, name: &str, args: &[Located], at: u32) -> Result<Option<Expr>> {
        if let Some(extension) = functions::extensions::of_function(name)
            && extension.lacks(name)
            && self.catalog.extensions.contains_key(extension.name)
        {
            return Err(Error::function_not_built(format!(
                "function {name} of extension {}",
                extension.name
            ))
            .at(at));
        }
        if let Some(operator) = self.exact_operator(name, args) {
            self.shared.parameters.record_beside(operator, args);
            return self.call(operator, args.to_vec(), at).map(Some);
        }
        match (name, args) {
            ("populate_record" | "#=", [row, (pairs, _)])
                if matches!(row.0.ty(), SqlType::Record(_))
                    && self.catalog.extensions.contains_key("hstore") =>
            {
                let pairs = self.coerce(pairs.clone(), HSTORE, CastContext::Implicit, at)?;
                let object = self.coerce(pairs, SqlType::Json, CastContext::Explicit, at)?;
                let name = Name { text: "json_populate_record".to_owned(), at };
                self.plain_call(&name, vec![row.clone(), (object, at)], at).map(Some)
            }
            (_, [(a, _), (b, _), ..])
                if a.ty() == CITEXT || (a.ty(), b.ty()) == (SqlType::Unknown, CITEXT) =>
            {
                self.citext_call(name, args.to_vec(), at)
            }
            _ => Ok(None),
        }
    }

    /// An operator of a created extension for exactly these operands. It comes before those that take any array, or anything beside a text.
    fn exact_operator(&self, op: &str, args: &[Located]) -> Option<&'static Scalar> {
        let [(left, _), (right, _)] = args else { return None };
        if op.contains(char::is_alphabetic) {
            return None;
        }
        let given = [left.ty().base(), right.ty().base()];
        // A literal has the type of the other operand.
        let types = match given {
            [SqlType::Unknown, known] | [known, SqlType::Unknown] => [known; 2],
            types => types,
        };
        let overloads = functions::extensions::scalars(op);
        // Failing that, an array of an extension's type selects the only operator that takes it: `ltree[] @> ltree`.
        let selected_by_array = || {
            functions::extensions::of_type(types[0].element()?)?;
            let mut fitting = overloads.iter().filter(|(_, operator)| {
                operator.args.len() == 2
                    && operator
                        .args
                        .iter()
                        .zip(given)
                        .all(|(taken, ty)| ty == SqlType::Unknown || ty == *taken)
            });
            fitting.next().filter(|_| fitting.next().is_none())
        };
        let (extension, operator) =
            *overloads.iter().find(|(_, operator)| operator.args == types).or_else(selected_by_array)?;
        self.catalog.extensions.contains_key(extension).then_some(operator)
    }

    /// Pattern matching on `citext` ignores case.
    fn citext_call(&mut self, name: &str, mut args: Vec<Located>, at: u32) -> Result<Option<Expr>> {
        let flags_place = match name {
            "~<~" | "~<=~" | "~>~" | "~>=~" if args[1].0.ty().base() == SqlType::Text => {
                args[0].0 = self.coerce_argument(args[0].0.clone(), SqlType::Text, at)?;
                return self.operator(name, args, at).map(Some);
            }
            "~~" | "!~~" | "~~*" | "!~~*" | "~<~" | "~<=~" | "~>~" | "~>=~" => {
                let folded = args
                    .into_iter()
                    .map(|arg| Ok((self.call(&FOLD, vec![arg], at)?, at)))
                    .collect::<Result<_>>()?;
                return self.operator(name.trim_end_matches('*'), folded, at).map(Some);
            }
            "~" | "!~" => return self.operator(&format!("{name}*"), args, at).map(Some),
            "regexp_match" | "regexp_split_to_array" => 2,
            "regexp_replace" => 3,
            _ => return Ok(None),
        };
        self.ignore_case_of_citext(&mut args, flags_place, at)?;
        self.function(name, args, at)
    }

    /// Puts `i` before the flags of a regular expression on `citext`, where a later `c` overrides it.
    pub(crate) fn ignore_case_of_citext(
        &mut self,
        args: &mut Vec<Located>,
        place: usize,
        at: u32,
    ) -> Result<()> {
        let types = || args.iter().take(2).map(|it| it.0.ty());
        if !types().any(|it| it == CITEXT) || !types().all(|it| matches!(it, CITEXT | SqlType::Unknown)) {
            return Ok(());
        }
        let flag = (Expr::Literal { value: Datum::Text("i".into()), ty: SqlType::Text }, at);
        match args.get_mut(place..) {
            Some([]) => args.push(flag),
            Some([given]) if !given.0.ty().is_numeric() => {
                given.0 = self.operator("||", vec![flag, given.clone()], at)?
            }
            _ => {}
        }
        Ok(())
    }
}

impl ExprBinder<'_, '_> {
    /// The key of `h[key]`. Errors: 0A000.
    pub(crate) fn hstore_key(&mut self, subscripts: &[Subscript], at: u32) -> Result<Expr> {
        let [Subscript { lower: Some(key), slice: false, .. }] = subscripts else {
            return Err(Error::unsupported("a slice or several subscripts of hstore").at(at));
        };
        let bound = self.expr(key)?;
        self.binder.coerce(bound, SqlType::Text, CastContext::Assignment, location(key))
    }
}
