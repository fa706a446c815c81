//! JSON_EXISTS, JSON_VALUE and JSON_QUERY, and what the columns of JSON_TABLE share with them.
//!
//! One function finds and converts the value. ON EMPTY, ON ERROR and a domain's checks become a CASE around it, so a default is
//! computed only for the rows that need it.

use super::{constant, depends_on_settings, mismatch};
use crate::bind::binder::Binder;
use crate::bind::definitions::user_types::Meant;
use crate::bind::expressions::coerce::{Category, category, type_name};
use crate::bind::expressions::expr::{ExprBinder, location, negate};
use crate::bind::expressions::logical_types::Typed;
use crate::bind::expressions::object_names::with_numbers;
use crate::bind::expressions::recent::input_target;
use crate::bind::null;
use crate::bind::routines::inlining::Inlining;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::sql_json::{MISFIT, OUTCOME, Options, Outcome, VALUE};
use orrery_parse::ast::{self, JsonBehavior, JsonInput, JsonQuery};
use orrery_parse::walk::{Node, walk};
use orrery_types::datum::Datum;
use orrery_types::jsonpath::clauses::{QueryKind, Wrapper};
use orrery_types::jsonpath::zone_use::{ZoneUse, zone_use};
use orrery_types::text_backed::TextBacked;
use orrery_types::{CastContext, SqlType, jsonpath};
use std::collections::BTreeSet;

/// How a query's items become its result.
pub(super) struct Output {
    pub(super) options: Options,
    /// See [`input_target`].
    pub(super) target: Datum,
    pub(super) meant: Meant,
    pub(super) at: u32,
}

/// The two things that a query computes for a row.
pub(super) struct Answer {
    pub(super) value: Expr,
    pub(super) outcome: Expr,
}

impl Answer {
    fn has(&self, outcome: Outcome) -> Expr {
        Expr::InList { input: Box::new(self.outcome.clone()), list: vec![outcome.into()] }
    }
}

impl ExprBinder<'_, '_> {
    pub(super) fn json_query(
        &mut self,
        trees: &[ast::Expr],
        input: &JsonInput,
        query: &JsonQuery,
        at: u32,
    ) -> Result<Typed> {
        let meant = match (&query.returning, query.kind) {
            (Some(output), _) => self.binder.json_output(output, at)?,
            (None, QueryKind::Exists) => Meant { ty: SqlType::Bool, domain: None },
            (None, QueryKind::Value) => Meant { ty: SqlType::Text, domain: None },
            (None, QueryKind::Query) => Meant { ty: SqlType::Jsonb, domain: None },
        };
        let output = self.binder.query_output(query, query.kind, meant, at)?;
        let mut input = self.json_input(trees, input)?;
        let mut path = self.json_path(&trees[query.path])?;
        let shared =
            Vec::from_iter(input.iter_mut().chain([&mut path]).map(|value| self.binder.share(value)));
        let answer = self.binder.json_answer(path, input, output.options, &output)?;
        let Typed { expr, domain } = self.with_behaviors(trees, query, answer, &output)?;
        Ok(Typed { expr: shared.into_iter().rev().fold(expr, |body, value| value.within(body)), domain })
    }

    /// The document, then the names and values of PASSING in turn. Of two equal names the first counts.
    pub(super) fn json_input(&mut self, trees: &[ast::Expr], input: &JsonInput) -> Result<Vec<Expr>> {
        let mut bound = vec![self.json_document(trees, input.document, SqlType::Jsonb)?];
        let mut names = BTreeSet::new();
        for (name, operand) in &input.passing {
            let value = self.json_value(trees, *operand)?;
            if names.insert(&name.text) {
                bound.extend([constant(name.text.as_str()), value]);
            }
        }
        Ok(bound)
    }

    pub(super) fn json_path(&mut self, tree: &ast::Expr) -> Result<Expr> {
        const PATH: SqlType = SqlType::TextBacked(TextBacked::JsonPath);
        let path = self.expr(tree)?;
        if path.ty() != PATH && !matches!(category(path.ty()), Category::String | Category::Unknown) {
            let ty = type_name(self.binder.catalog, path.ty());
            return Err(mismatch(
                format!("JSON path expression must be of type jsonpath, not of type {ty}"),
                location(tree),
            ));
        }
        self.binder.coerce(path, PATH, CastContext::Explicit, location(tree))
    }

    pub(super) fn with_behaviors(
        &mut self,
        trees: &[ast::Expr],
        query: &JsonQuery,
        answer: Answer,
        output: &Output,
    ) -> Result<Typed> {
        let ty = output.meant.ty.layout();
        let implied = if query.kind == QueryKind::Exists { JsonBehavior::False } else { JsonBehavior::Null };
        let on_empty =
            self.behavior(trees, query.on_empty.unwrap_or(JsonBehavior::Null), "ON EMPTY", output)?;
        let on_error = self.behavior(trees, query.on_error.unwrap_or(implied), "ON ERROR", output)?;
        let mut branches =
            vec![(answer.has(Outcome::Empty), on_empty), (answer.has(Outcome::Failed), on_error.clone())];
        let value = with_numbers(self.binder.catalog, answer.value.clone(), ty)?;
        let expr = match self.binder.domain_violation(&value, output)?.zip(output.meant.domain.as_ref()) {
            Some((violation, domain)) => {
                let instead = if output.options.raises_on_error {
                    self.binder.checked(value.clone(), domain, output.at)?
                } else {
                    on_error
                };
                branches.extend([(answer.has(Outcome::Absent), null(ty)), (violation, instead)]);
                Expr::Case { branches, otherwise: Box::new(value), ty }
            }
            None => {
                // The value is NULL in both cases, so only rows with a NULL ask for the outcome.
                branches.retain(|(_, instead)| !matches!(instead, Expr::Literal { value: Datum::Null, .. }));
                if branches.is_empty() {
                    value
                } else {
                    Expr::Coalesce {
                        args: vec![value, Expr::Case { branches, otherwise: Box::new(null(ty)), ty }],
                        ty,
                    }
                }
            }
        };
        Ok(Typed { expr, domain: output.meant.domain.as_ref().map(|domain| domain.id) })
    }

    /// The value of ON EMPTY or ON ERROR. With ERROR it is never asked for.
    fn behavior(
        &mut self,
        trees: &[ast::Expr],
        behavior: JsonBehavior,
        clause: &str,
        output: &Output,
    ) -> Result<Expr> {
        let ty = output.meant.ty.layout();
        let json = |text: &str| constant(Datum::Jsonb(text.into()));
        let mut given = match behavior {
            JsonBehavior::Error => return Ok(null(ty)),
            JsonBehavior::Null | JsonBehavior::Unknown => null(ty),
            JsonBehavior::True | JsonBehavior::False => {
                let truth = behavior == JsonBehavior::True;
                match ty {
                    SqlType::Bool => Expr::bool(truth),
                    SqlType::Int4 => constant(i32::from(truth)),
                    _ => json(&truth.to_string()),
                }
            }
            JsonBehavior::EmptyArray => json("[]"),
            JsonBehavior::EmptyObject => json("{}"),
            JsonBehavior::Default(index) => self.json_default(&trees[index], output.meant.ty)?,
        };
        let shared = self.binder.share(&mut given);
        let mut failures = Vec::new();
        if given.ty() == SqlType::Jsonb && ty != SqlType::Jsonb {
            // JSON is converted as if the path had found it.
            let options = Options {
                kind: QueryKind::Query,
                wrapper: Wrapper::Without,
                raises_on_error: false,
                ..output.options
            };
            let answer = self.binder.json_answer(constant("$"), vec![given], options, output)?;
            failures.push(answer.has(Outcome::Failed));
            given = with_numbers(self.binder.catalog, answer.value, ty)?;
        }
        failures.extend(self.binder.domain_violation(&given, output)?);
        if failures.is_empty() {
            return Ok(shared.within(given));
        }
        let message = format!(
            "could not coerce {clause} expression ({}) to the RETURNING type",
            behavior.keywords().join(" ")
        );
        let raise = Expr::Call { function: &MISFIT, args: vec![constant(message)], ty, position: output.at };
        let branches = failures.into_iter().map(|failure| (failure, raise.clone())).collect();
        Ok(shared.within(Expr::Case { branches, otherwise: Box::new(given), ty }))
    }

    /// The expression after DEFAULT as a value of `ty`, unless it is a `jsonb`.
    fn json_default(&mut self, tree: &ast::Expr, ty: SqlType) -> Result<Expr> {
        let at = location(tree);
        let mut has_query = false;
        walk(Node::Expr(&mut tree.clone()), &mut |node| has_query |= matches!(node, Node::Query(_)));
        let series_count = self.binder.level.series_count;
        let value = if has_query { None } else { Some(self.expr(tree)?) };
        let Some(value) =
            value.filter(|value| !value.has_columns() && self.binder.level.series_count == series_count)
        else {
            return Err(mismatch(
                "DEFAULT expression must not contain columns, aggregates, sets or subqueries",
                at,
            ));
        };
        if value.ty() == SqlType::Jsonb {
            return Ok(value);
        }
        // An explicit cast would silently cut a string that is too long.
        let is_cut = matches!(category(ty), Category::String | Category::BitString);
        let context = if is_cut || value.ty() == SqlType::Unknown {
            CastContext::Assignment
        } else {
            CastContext::Explicit
        };
        self.binder.coerce(value, ty, context, at)
    }
}

impl Binder<'_> {
    /// Errors: 42601 for a behavior that this kind of query does not have.
    pub(super) fn query_output(
        &self,
        query: &JsonQuery,
        kind: QueryKind,
        meant: Meant,
        at: u32,
    ) -> Result<Output> {
        for (behavior, clause) in [(query.on_empty, "ON EMPTY"), (query.on_error, "ON ERROR")] {
            let is_allowed = match behavior {
                None | Some(JsonBehavior::Error) => true,
                Some(JsonBehavior::True | JsonBehavior::False | JsonBehavior::Unknown) => {
                    kind == QueryKind::Exists
                }
                Some(JsonBehavior::Null | JsonBehavior::Default(_)) => kind != QueryKind::Exists,
                Some(JsonBehavior::EmptyArray | JsonBehavior::EmptyObject) => kind == QueryKind::Query,
            };
            if !is_allowed {
                return Err(Error::new(SqlState::SYNTAX_ERROR, format!("invalid {clause} behavior")).at(at));
            }
        }
        let has_checks =
            |id| self.catalog.domains(id).iter().any(|domain| domain.not_null || !domain.checks.is_empty());
        let options = Options {
            kind,
            wrapper: query.wrapper.unwrap_or(Wrapper::Without),
            omits_quotes: query.omits_quotes.unwrap_or(kind == QueryKind::Value),
            // PostgreSQL converts to a domain with constraints by another route, which shows in the result.
            keeps_json_spelling: meant.domain.as_ref().is_some_and(|domain| has_checks(domain.id)),
            raises_on_empty: query.on_empty == Some(JsonBehavior::Error),
            raises_on_error: query.on_error == Some(JsonBehavior::Error),
            is_unicode: self.catalog.locale.rules.has_unicode_classes,
        };
        Ok(Output { options, target: input_target(self.catalog, meant.ty, at)?, meant, at })
    }

    fn json_answer(
        &mut self,
        path: Expr,
        input: Vec<Expr>,
        options: Options,
        output: &Output,
    ) -> Result<Answer> {
        let is_immutable = self.is_immutable_query(&path, &input[1..], output.meant.ty)?;
        let mut args = vec![path, constant(options.encode()), constant(output.target.clone())];
        args.extend(input);
        Ok(Answer {
            value: self.folded_call(
                VALUE.pick(is_immutable),
                args.clone(),
                output.meant.ty.layout(),
                output.at,
            )?,
            outcome: self.folded_call(OUTCOME.pick(is_immutable), args, SqlType::Int4, output.at)?,
        })
    }

    fn is_immutable_query(&self, path: &Expr, passing: &[Expr], result: SqlType) -> Result<bool> {
        let Expr::Literal { value: Datum::Text(path), .. } = path else { return Ok(false) };
        let variables = Vec::from_iter(passing.chunks(2).filter_map(|variable| match variable {
            [Expr::Literal { value: Datum::Text(name), .. }, value] => Some((&**name, value.ty())),
            _ => None,
        }));
        // PostgreSQL allows `RETURNING date` in an index or a generated column, although settings decide how it reads a text. In the
        // definition of a table such a query works under the default settings here, which makes it immutable in fact.
        let ignores_session = match self.reading.inlining {
            Inlining::MutableExpressions => true,
            Inlining::Expressions => self.reading.is_stored,
            Inlining::All | Inlining::Nothing => false,
        };
        let reads_settings = passing.iter().map(Expr::ty).chain([result]).any(depends_on_settings);
        Ok(match zone_use(&jsonpath::read(path)?, &variables) {
            ZoneUse::NoDatetimes => ignores_session || !reads_settings,
            ZoneUse::Independent => ignores_session,
            ZoneUse::Dependent => false,
        })
    }

    /// The condition that the value breaks a constraint of the result's domain. `None`: there is no constraint.
    fn domain_violation(&mut self, value: &Expr, output: &Output) -> Result<Option<Expr>> {
        let Some(domain) = &output.meant.domain else { return Ok(None) };
        let tests = self.domain_tests(value, domain.id, output.at)?;
        Ok(Expr::conjunction(tests.into_iter().map(|(test, _)| test).collect()).map(negate))
    }
}
