//! Calls of `nextval`, `currval` and `setval`, and a sequence read as a table.

use crate::bind::binder::Binder;
use crate::bind::definitions::ddl::is_taken;
use crate::bind::definitions::sequence::call;
use crate::bind::expressions::expr::{ExprBinder, location};
use crate::bind::queries::scope::{Scope, no_table};
use crate::bind::stored::record::Meaning;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::{CastContext, sequence_function};
use orrery_parse::ast::{self, ExprKind, Name};
use orrery_plan::logical::{ColumnId, Logical};
use orrery_plan::virtual_table::VirtualTable;
use orrery_types::catalog::Ref;
use orrery_types::catalog::access::{ObjectKind, Privileges};
use orrery_types::catalog::{Function, Language, ValueType};
use orrery_types::datum::Datum;
use orrery_types::{Reg, SqlType};

impl ExprBinder<'_, '_> {
    /// nextval, currval, setval, lastval; `None` for other functions.
    pub(crate) fn sequence_call(&mut self, name: &Name, args: &[ast::Expr], at: u32) -> Result<Option<Expr>> {
        let Some(function) = sequence_function(&name.text, args.len()) else { return Ok(None) };
        let mut bound = Vec::with_capacity(args.len());
        for (index, (arg, &ty)) in args.iter().zip(function.args).enumerate() {
            bound.push(if index == 0 {
                let wanted = match name.text.as_str() {
                    "nextval" => Privileges::USAGE | Privileges::UPDATE,
                    "setval" => Privileges::UPDATE,
                    _ => Privileges::USAGE | Privileges::SELECT,
                };
                match self.sequence_argument(arg, wanted)? {
                    Some(id @ Expr::Literal { ty: SqlType::Int8, .. }) => id,
                    Some(computed) => {
                        return self.computed_sequence_call(function, computed, &args[1..], at).map(Some);
                    }
                    None => return Ok(Some(Expr::Literal { value: Datum::Null, ty: SqlType::Int8 })),
                }
            } else {
                let value = self.expr(arg)?;
                self.binder.coerce(value, ty, CastContext::Implicit, location(arg))?
            });
        }
        Ok(Some(call(function, bound, at)))
    }

    /// A sequence whose name is computed gets its lock and its check of privileges from a statement of its own.
    fn computed_sequence_call(
        &mut self,
        function: &orrery_expr::functions::Scalar,
        mut sequence: Expr,
        rest: &[ast::Expr],
        at: u32,
    ) -> Result<Expr> {
        if sequence.ty().base().is_numeric() {
            sequence = self.binder.coerce(sequence, SqlType::Reg(Reg::Class), CastContext::Explicit, at)?;
        }
        let mut args = vec![(self.binder.coerce(sequence, SqlType::Text, CastContext::Explicit, at)?, at)];
        args.extend(self.located(rest)?);
        let (name, more) = (function.name, ["", ", $2", ", $2, $3"][rest.len()]);
        let body = format!(
            "DECLARE v bigint; BEGIN EXECUTE pg_catalog.format('SELECT pg_catalog.{name}(%L{more})', $1) INTO v USING $1{more}; RETURN v; END"
        );
        let types = [&[SqlType::Text], &function.args[1..]].concat();
        let routine =
            Function::anonymous(name, &types, ValueType::Plain(SqlType::Int8), Language::Plpgsql, &body);
        self.binder.built_in_routine(Function { strict: true, ..routine }, args, at)
    }

    /// The sequence that an argument names: its id. `None`: it is NULL. Errors: 0A000 where that is not known before the statement runs.
    fn sequence_argument(&mut self, arg: &ast::Expr, wanted: Privileges) -> Result<Option<Expr>> {
        let mut literal = arg;
        let mut is_text = false;
        while let ExprKind::Cast { input, ty } = &literal.kind
            && (ty.base() == SqlType::Text || *ty == SqlType::Reg(Reg::Class))
        {
            literal = input;
            is_text |= ty.base() == SqlType::Text;
        }
        let bound;
        let text = match &literal.kind {
            ExprKind::String(text) | ExprKind::Regclass(text) => text.as_str(),
            _ => match self.expr(arg)? {
                Expr::Literal { value: Datum::Null, .. } => return Ok(None),
                Expr::Literal { value: Datum::Text(text), .. } => {
                    bound = text;
                    &*bound
                }
                Expr::Literal { value: Datum::Int8(number), ty: SqlType::Reg(_) } => {
                    let mut sequences = self.binder.catalog.sequences.keys();
                    let id = sequences.find(|id| crate::system::oids::of(**id) == number).copied();
                    bound = id.map_or_else(|| number.to_string(), |id| format!("#{id}")).into();
                    &*bound
                }
                Expr::Literal { .. } => {
                    return Err(Error::unsupported("a sequence that is named by a number").at(arg.at));
                }
                computed => return Ok(Some(computed)),
            },
        };
        let stored = match Ref::of(text) {
            Some(Ref::Object(id)) => Some(id),
            // So the texts of formats 0 to 3 name it.
            _ => text.strip_prefix('#').and_then(|id| id.parse::<u32>().ok()),
        };
        let sequence = match stored {
            Some(id) => self.binder.catalog.sequences.get(&id),
            None => {
                let name = Name {
                    text: orrery_parse::relation_name(text, self.binder.catalog.database_name())?,
                    at: literal.at,
                };
                let found = self.binder.catalog.sequence(&self.binder.names().stored(&name.text));
                if found.is_none() && is_taken(self.binder.catalog, &self.binder.names().stored(&name.text)) {
                    let message = format!("\"{}\" is not a sequence", name.text);
                    return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message));
                }
                if found.is_none() && is_text {
                    // A text is looked up when it is used, so the sequence may be created later.
                    return Ok(Some(Expr::Literal { value: Datum::Text(text.into()), ty: SqlType::Text }));
                }
                if found.is_none() {
                    return Err(no_table(&name));
                }
                found
            }
        };
        let sequence = sequence.ok_or_else(|| match stored {
            // A view or policy that is newer than the snapshot may name a sequence that is so too.
            Some(id) if self.binder.catalog.viewer.has_newer_views => self.binder.catalog.outdated(id),
            _ => Error::corrupt("a stored text names an unknown sequence"),
        })?;
        let (id, name) = (sequence.id, sequence.name.clone().unwrap_or_default());
        self.binder.access().require_usage(&name)?;
        self.binder.access().require(id, ObjectKind::Sequence, wanted)?;
        self.binder.record_meaning(literal.at, || Meaning::Object(id));
        if !self.binder.shared.statement.sequences.contains(&id) {
            self.binder.shared.statement.sequences.push(id);
        }
        Ok(Some(Expr::Literal { value: Datum::Int8(i64::from(id)), ty: SqlType::Int8 }))
    }
}

impl Binder<'_> {
    /// `SELECT … FROM sequence`: the one row that says where it stands.
    pub(crate) fn sequence_in_from(
        &mut self,
        id: u32,
        shown: &Name,
        renamed: &[Name],
    ) -> Result<(Logical, Scope)> {
        let view = &crate::system::SEQUENCE_POSITIONS;
        let columns: Vec<ColumnId> = view.columns.iter().map(|it| self.column(it.1)).collect();
        let wanted = Expr::Literal { value: Datum::Int8(i64::from(id)), ty: SqlType::Int8 };
        let is_it = self.operator("=", vec![(self.column_expr(columns[0]), 0), (wanted, 0)], 0)?;
        let fields = view.columns.iter().zip(&columns).skip(1).map(|((name, ty), id)| (*name, *id, *ty));
        let scope = crate::bind::queries::from::named(shown, fields, renamed)?;
        let input = Box::new(Logical::VirtualScan { source: VirtualTable::View(view), columns });
        // The rows of the other sequences are not for the statement's conditions.
        Ok((Logical::Filter { input, predicates: vec![is_it] }.barrier(), scope))
    }
}
