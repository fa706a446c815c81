//! Sequences: their statements, and nextval and its like.

use crate::bind::binder::Binder;
use crate::bind::expressions::expr::location;
use crate::bind::queries::scope::{Scope, no_table};
use crate::ddl::{Ddl, SequenceChange, apply_options};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::{CastContext, Scalar, sequence_function};
use orrery_parse::ast::{self, ExprKind, Name, SequenceOptions};
use orrery_plan::logical::{ColumnId, Logical};
use orrery_plan::virtual_table::VirtualTable;
use orrery_types::catalog::Sequence;
use orrery_types::catalog::access::{ObjectKind, Privileges};
use orrery_types::datum::Datum;
use orrery_types::{Reg, SqlType};
use std::rc::Rc;

impl Binder<'_> {
    pub(crate) fn create_sequence(&mut self, create: &ast::CreateSequence) -> Result<Ddl> {
        let ast::CreateSequence { name, temporary, if_not_exists, options } = create;
        let name = &self.temporary_name_if(*temporary, name)?;
        if let Some(notice) = self.check_new_name(name, *if_not_exists)? {
            return Ok(notice);
        }
        refuse_name(options)?;
        let mut sequence = Sequence::new(0, 1, 1, 0);
        apply_options(&mut sequence, options, true)?;
        sequence.name = Some(name.text.clone());
        sequence.owner = self.sequence_owner(options)?.flatten();
        Ok(Ddl::CreateSequence(sequence))
    }

    pub(crate) fn alter_sequence(&mut self, alter: &ast::AlterSequence) -> Result<Ddl> {
        let ast::AlterSequence { name, if_exists, options, rename, schema } = alter;
        let Some(sequence) = self.catalog.sequence(&self.stored(&name.text)) else {
            return self.no_sequence(name, *if_exists, "relation").map(Ddl::Nothing);
        };
        refuse_name(options)?;
        let owner = self.sequence_owner(options)?;
        if owner.is_some() && self.feeds_identity(sequence.id) {
            let message = "cannot change ownership of identity sequence";
            let detail =
                format!("Sequence \"{}\" is linked to table \"{}\".", name.text, self.owner_of(sequence));
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_detail(detail));
        }
        let stored = sequence.name.as_deref().unwrap_or_default();
        if schema.is_some() && sequence.owner.is_some() {
            let message = "cannot move an owned sequence into another schema";
            let detail =
                format!("Sequence \"{}\" is linked to table \"{}\".", name.text, self.owner_of(sequence));
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_detail(detail));
        }
        let rename = match (rename, schema) {
            (Some(to), _) => Some(format!("{}{}", orrery_types::names::prefix_of(stored), to.text)),
            (None, Some(schema)) => Some(self.name_in(schema, stored)?).filter(|it| it != stored),
            (None, None) => None,
        };
        if let Some(new) = &rename
            && self.is_taken(new)
        {
            let message = format!("relation \"{new}\" already exists");
            return Err(Error::new(SqlState::DUPLICATE_TABLE, message));
        }
        let change = SequenceChange { id: sequence.id, options: options.clone(), owner, rename };
        let table = sequence.owner.and_then(|(table, _)| self.catalog.table_by_id(table).cloned());
        Ok(Ddl::AlterSequence(Box::new(change), table))
    }

    pub(crate) fn drop_sequence(&mut self, names: &[Name], if_exists: bool, cascade: bool) -> Result<Ddl> {
        let mut ids = Vec::with_capacity(names.len());
        let mut notice = None;
        for name in names {
            match self.catalog.sequence(&self.stored(&name.text)) {
                Some(sequence) if ids.contains(&sequence.id) => {}
                Some(sequence) => ids.push(sequence.id),
                None => notice = Some(self.no_sequence(name, if_exists, "sequence")?),
            }
        }
        Ok(match notice {
            Some(notice) if ids.is_empty() => Ddl::Nothing(notice),
            _ => Ddl::DropSequence { ids, cascade },
        })
    }

    /// The notice, or 42P01, 42809.
    fn no_sequence(&self, name: &Name, if_exists: bool, what: &str) -> Result<String> {
        if self.is_taken(&self.stored(&name.text)) {
            let message = format!("\"{}\" is not a sequence", name.text);
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(name.at));
        }
        let message = format!("{what} \"{}\" does not exist", name.text);
        if if_exists {
            Ok(format!("{message}, skipping"))
        } else {
            Err(Error::new(SqlState::UNDEFINED_TABLE, message).at(name.at))
        }
    }

    fn feeds_identity(&self, sequence: u32) -> bool {
        let columns = self.catalog.tables.values().flat_map(|table| &table.columns);
        columns.filter_map(|column| column.identity).any(|identity| identity.sequence == sequence)
    }

    fn owner_of(&self, sequence: &Sequence) -> String {
        let table = sequence.owner.and_then(|(table, _)| self.catalog.table_by_id(table));
        table.map_or_else(String::new, |table| table.name.clone())
    }

    /// OWNED BY, if it was said.
    fn sequence_owner(&self, options: &SequenceOptions) -> Result<Option<Option<(u32, usize)>>> {
        let Some(owner) = &options.owner else { return Ok(None) };
        let Some((table_name, column)) = owner else { return Ok(Some(None)) };
        let table = self.catalog.table(&self.stored(&table_name.text)).ok_or_else(|| no_table(table_name))?;
        let ordinal = table.column(&column.text).ok_or_else(|| {
            let message = format!("column \"{}\" of relation \"{}\" does not exist", column.text, table.name);
            Error::new(SqlState::UNDEFINED_COLUMN, message)
        })?;
        Ok(Some(Some((table.id.0, ordinal))))
    }

    /// nextval, currval, setval, lastval; `None` for other functions.
    pub(crate) fn sequence_call(
        &mut self,
        scope: &Rc<Scope>,
        name: &Name,
        args: &[ast::Expr],
        at: u32,
    ) -> Result<Option<Expr>> {
        let Some(function) = sequence_function(&name.text, args.len()) else { return Ok(None) };
        let mut bound = Vec::with_capacity(args.len());
        for (index, (arg, &ty)) in args.iter().zip(function.args).enumerate() {
            bound.push(if index == 0 {
                let wanted = match name.text.as_str() {
                    "nextval" => Privileges::USAGE | Privileges::UPDATE,
                    "setval" => Privileges::UPDATE,
                    _ => Privileges::USAGE | Privileges::SELECT,
                };
                match self.sequence_argument(scope, arg, wanted)? {
                    Some(sequence) => sequence,
                    None => return Ok(Some(Expr::Literal { value: Datum::Null, ty: SqlType::Int8 })),
                }
            } else {
                let value = self.expr(scope, arg)?;
                self.coerce(value, ty, CastContext::Implicit, location(arg))?
            });
        }
        Ok(Some(call(function, bound, at)))
    }

    /// The sequence that an argument names: its id. `None`: it is NULL. Errors: 0A000 where that is not known before the statement runs.
    fn sequence_argument(
        &mut self,
        scope: &Rc<Scope>,
        arg: &ast::Expr,
        wanted: Privileges,
    ) -> Result<Option<Expr>> {
        let mut literal = arg;
        while let ExprKind::Cast { input, ty } = &literal.kind
            && (ty.base() == SqlType::Text || *ty == SqlType::Reg(Reg::Class))
        {
            literal = input;
        }
        let bound;
        let text = match &literal.kind {
            ExprKind::String(text) | ExprKind::Regclass(text) => text.as_str(),
            _ => match self.expr(scope, arg)? {
                Expr::Literal { value: Datum::Null, .. } => return Ok(None),
                Expr::Literal { value: Datum::Text(text), .. } => {
                    bound = text;
                    &*bound
                }
                Expr::Literal { value: Datum::Int8(number), ty: SqlType::Reg(_) } => {
                    let mut sequences = self.catalog.sequences.keys();
                    let id = sequences.find(|id| crate::system::oids::of(**id) == number).copied();
                    bound = id.map_or_else(|| number.to_string(), |id| format!("#{id}")).into();
                    &*bound
                }
                _ => return Err(Error::unsupported("a sequence that is not named by a literal").at(arg.at)),
            },
        };
        let stored = text.strip_prefix('#').and_then(|id| id.parse::<u32>().ok());
        let sequence = match stored {
            Some(id) => self.catalog.sequences.get(&id),
            None => {
                let name = Name {
                    text: orrery_parse::relation_name(text, self.catalog.database_name())?,
                    at: literal.at,
                };
                let found = self.catalog.sequence(&self.stored(&name.text));
                if found.is_none() && self.is_taken(&self.stored(&name.text)) {
                    let message = format!("\"{}\" is not a sequence", name.text);
                    return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message));
                }
                if found.is_none() {
                    return Err(no_table(&name));
                }
                found
            }
        };
        let sequence = sequence.ok_or_else(|| Error::corrupt("a stored text names an unknown sequence"))?;
        let (id, name) = (sequence.id, sequence.name.clone().unwrap_or_default());
        self.require_usage(&name)?;
        self.require(id, ObjectKind::Sequence, wanted)?;
        self.found.sequences.push((literal.at, id));
        if !self.statement.sequences.contains(&id) {
            self.statement.sequences.push(id);
        }
        if self.inside.views.is_empty() && !self.found.relations.iter().any(|known| known.0 == id) {
            self.found.relations.push((id, name));
        }
        Ok(Some(Expr::Literal { value: Datum::Int8(i64::from(id)), ty: SqlType::Int8 }))
    }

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

    /// A DEFAULT as it is kept: sequences in it are named by their ids.
    pub(crate) fn stored_default(&mut self, text: &str) -> Result<String> {
        let tree = orrery_parse::expression(text)?;
        let (known, used) = (self.found.sequences.len(), self.statement.sequences.len());
        self.expr(&Rc::new(Scope::default()), &tree)?;
        self.statement.sequences.truncate(used);
        let found = self.found.sequences.split_off(known);
        if found.is_empty() {
            return Ok(text.to_owned());
        }
        orrery_parse::replace_strings(text, |at| {
            found.iter().find(|it| it.0 == at).map(|it| orrery_types::names::stored_name(it.1))
        })
    }

    /// `nextval` of one sequence, taken from what was reserved for the whole batch.
    pub(crate) fn next_value(&self, sequence: u32) -> Result<Expr> {
        let sequence = self.catalog.sequences.get(&sequence);
        let sequence = sequence.ok_or_else(|| Error::corrupt("a column has lost its sequence"))?;
        let literal = |value: i64| Expr::Literal { value: Datum::Int8(value), ty: SqlType::Int8 };
        let args = vec![literal(i64::from(sequence.id)), literal(sequence.increment)];
        Ok(call(orrery_expr::functions::nextval(), args, 0))
    }

    /// The sequence of a serial column: its default is `nextval` of it and nothing else.
    pub(crate) fn serial_sequence(&self, default: &str) -> Option<u32> {
        let id = default.strip_prefix("nextval('#")?.strip_suffix("'::regclass)")?;
        id.parse().ok().filter(|id| self.catalog.sequences.contains_key(id))
    }

    /// The definition of an identity or serial column's sequence; its owner and name come later.
    pub(crate) fn column_sequence(
        &self,
        ty: SqlType,
        options: &SequenceOptions,
        at: u32,
    ) -> Result<Sequence> {
        if !matches!(ty, SqlType::Int2 | SqlType::Int4 | SqlType::Int8) {
            let message = "identity column type must be smallint, integer, or bigint";
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message).at(at));
        }
        let mut sequence = Sequence { ty, ..Sequence::new(0, 1, 1, 0) };
        if let Some(name) = &options.name {
            let stored = Name { text: self.stored(&name.text).into_owned(), at: name.at };
            self.check_new_name(&stored, false)?;
            sequence.name = Some(stored.text);
        }
        apply_options(&mut sequence, options, true)?;
        if let Some(name) = &options.name {
            let name = self.new_name(name)?;
            self.check_new_name(&name, false)?;
            sequence.name = Some(name.text);
        }
        Ok(sequence)
    }
}

/// Errors: 42601 for SEQUENCE NAME of a sequence that has one already.
fn refuse_name(options: &SequenceOptions) -> Result<()> {
    match &options.name {
        Some(name) => {
            Err(Error::new(SqlState::SYNTAX_ERROR, "SEQUENCE NAME is an option of identity columns")
                .at(name.at))
        }
        None => Ok(()),
    }
}

/// The default text of a serial column.
pub(crate) fn serial_default(sequence: u32) -> String {
    format!("nextval({}::regclass)", orrery_types::names::stored_name(sequence))
}

fn call(function: &'static Scalar, args: Vec<Expr>, position: u32) -> Expr {
    let ty = SqlType::Int8;
    Expr::Call { function, args, ty, position }
}
