//! Sequences: their statements, and nextval and the like.

use crate::bind::definitions::DdlBinder;
use crate::bind::definitions::ddl::is_taken;
use crate::bind::queries::scope::no_table;
use crate::ddl::{Ddl, SequenceChange, apply_options};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::Scalar;
use orrery_parse::ast::{self, Name, SequenceOptions};
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, Sequence};
use orrery_types::datum::Datum;

impl DdlBinder<'_, '_> {
    pub(crate) fn create_sequence(&mut self, create: &ast::CreateSequence) -> Result<Ddl> {
        let ast::CreateSequence { name, temporary, if_not_exists, options } = create;
        let name = &self.names.temporary_name_if(*temporary, name)?;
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
        let Some(sequence) = self.catalog.sequence(&self.names.stored(&name.text)) else {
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
            (None, Some(schema)) => Some(self.names.name_in(schema, stored)?).filter(|it| it != stored),
            (None, None) => None,
        };
        if let Some(new) = &rename
            && is_taken(self.catalog, new)
        {
            return Err(Error::duplicate_relation(new));
        }
        let change = SequenceChange { id: sequence.id, options: options.clone(), owner, rename };
        let table = sequence.owner.and_then(|(table, _)| self.catalog.table_by_id(table).cloned());
        Ok(Ddl::AlterSequence(Box::new(change), table))
    }

    pub(crate) fn drop_sequence(&mut self, names: &[Name], if_exists: bool, cascade: bool) -> Result<Ddl> {
        let mut ids = Vec::with_capacity(names.len());
        let mut notice = None;
        for name in names {
            match self.catalog.sequence(&self.names.stored(&name.text)) {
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
        if is_taken(self.catalog, &self.names.stored(&name.text)) {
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
        let table =
            self.catalog.table(&self.names.stored(&table_name.text)).ok_or_else(|| no_table(table_name))?;
        let ordinal = table.column(&column.text).ok_or_else(|| {
            let message = format!("column \"{}\" of relation \"{}\" does not exist", column.text, table.name);
            Error::new(SqlState::UNDEFINED_COLUMN, message)
        })?;
        Ok(Some(Some((table.id.0, ordinal))))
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
            let stored = Name { text: self.names.stored(&name.text).into_owned(), at: name.at };
            self.check_new_name(&stored, false)?;
            sequence.name = Some(stored.text);
        }
        apply_options(&mut sequence, options, true)?;
        if let Some(name) = &options.name {
            let name = self.names.new_name(name)?;
            self.check_new_name(&name, false)?;
            sequence.name = Some(name.text);
        }
        Ok(sequence)
    }
}

/// `nextval` of one sequence, taken from what was reserved for the whole batch.
pub(crate) fn next_value(catalog: &Catalog, sequence: u32) -> Result<Expr> {
    let sequence = catalog.sequences.get(&sequence);
    let sequence = sequence.ok_or_else(|| Error::corrupt("a column has lost its sequence"))?;
    let literal = |value: i64| Expr::Literal { value: Datum::Int8(value), ty: SqlType::Int8 };
    let args = vec![literal(i64::from(sequence.id)), literal(sequence.increment)];
    Ok(call(orrery_expr::functions::nextval(), args, 0))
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

pub(crate) fn call(function: &'static Scalar, args: Vec<Expr>, position: u32) -> Expr {
    let ty = SqlType::Int8;
    Expr::Call { function, args, ty, position }
}
