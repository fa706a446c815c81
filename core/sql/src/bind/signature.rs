//! What PostgreSQL's protocol says of a statement beyond the types that its plan computes with. Drivers choose their codecs by it.
//!
//! Only queries and changes of served sessions have a signature. Definitions never do, so nothing here reaches the catalog.

use crate::bind::binder::Binder;
use crate::bind::queries::declared::{Definition, definition};
use crate::bind::queries::scope::Scope;
use crate::bind::writes::DmlBinder;
use crate::system::{oids, type_modifier};
use orrery_expr::Expr;
use orrery_plan::logical::{Logical, Query};
use orrery_types::{Element, Reg, SqlType};
use std::collections::BTreeMap;

/// The columns of `pg_catalog` that are `"char"` in PostgreSQL, and those that are `oid[]`.
const CHAR_COLUMNS: &str = "aggkind amoppurpose amtype attalign attcompression attgenerated attidentity attstorage castcontext \
    castmethod collprovider confdeltype confmatchtype confupdtype contype datlocprovider defaclobjtype deptype ev_enabled ev_type \
    evtenabled oprkind partstrat polcmd privtype prokind proparallel provolatile relkind relpersistence relreplident tgenabled typalign \
    typcategory typdelim typstorage typtype";
const OIDS_COLUMNS: &str =
    "conexclop conffeqop conpfeqop conppeqop extconfig grolist polroles proallargtypes protrftypes";

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct Signature {
    /// The types that the places of undeclared parameters ask for, where the plan takes another.
    pub parameters: BTreeMap<usize, SqlType>,
    /// The OIDs of the domains that undeclared parameters are cast to.
    pub domains: BTreeMap<usize, u32>,
    /// One for each column of the result.
    pub columns: Vec<ColumnSource>,
    /// The files that binding opened. This field is filled for every statement.
    pub files: Vec<std::sync::Arc<orrery_plan::external::FileScan>>,
    /// The plan depends on objects that the statement does not name, as one over `pg_class` does. Filled for every statement too.
    pub reads_catalog: bool,
    /// Set if the plan must not run, because the values of a run decide which partitions to bind. Filled for every statement too.
    pub partition_tests: Option<std::sync::Arc<orrery_plan::optimize::pruning::PartitionTests>>,
}

/// Where a column of a result comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ColumnSource {
    /// `attrelid` and `attnum`, if it is a table's column.
    pub attribute: Option<(u32, u16)>,
    /// `atttypmod`; -1 for what is computed.
    pub modifier: i32,
    pub text_of: Option<TextOf>,
}

/// What a column of texts stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextOf {
    Void,
    /// The names of objects.
    Reg(Reg),
}

/// Whether a served session gives a parameter of this type as its text, which the plan holds against its own catalog.
pub fn is_passed_as_text(ty: SqlType) -> bool {
    match ty.element().unwrap_or(ty) {
        SqlType::Enum(_) | SqlType::Record(1..) => true,
        SqlType::Reg(kind) => kind != Reg::Oid,
        _ => false,
    }
}

impl Binder<'_> {
    /// Whether what is being bound has PostgreSQL's `"char"` and `oid[]`. A view keeps the types that it was defined with.
    pub(super) fn has_catalog_types(&self) -> bool {
        self.shared.signature.is_some() && self.views.is_empty()
    }

    /// A relation of the system with those types.
    pub(super) fn with_catalog_types(&mut self, (root, mut scope): (Logical, Scope)) -> (Logical, Scope) {
        if !self.has_catalog_types() {
            return (root, scope);
        }
        let mut exprs = Vec::new();
        for column in &mut scope.columns {
            let (names, ty) = match column.ty {
                SqlType::Text => (CHAR_COLUMNS, SqlType::QuotedChar),
                own if own.element() == Some(SqlType::Int8) => (OIDS_COLUMNS, SqlType::Array(Element::OID)),
                _ => continue,
            };
            if names.split(' ').any(|name| *name == *column.name) {
                let input = Box::new(self.column_expr(column.id));
                (column.id, column.ty) = (self.column(ty), ty);
                exprs.push((column.id, Expr::Cast { input, ty, explicit: true, position: 0 }));
            }
        }
        (if exprs.is_empty() { root } else { Logical::Extend { input: Box::new(root), exprs } }, scope)
    }

    /// The place of a parameter without a type asks for this one.
    pub(super) fn record_asked(&self, index: usize, ty: SqlType) {
        let Some(signature) = &self.shared.signature else { return };
        let is_told = match ty.element().unwrap_or(ty) {
            SqlType::Record(id) => id != 0 && !self.catalog.functions.contains_key(&id),
            SqlType::Enum(_) | SqlType::Reg(_) => true,
            _ => matches!(
                ty,
                SqlType::Varchar(_) | SqlType::Name | SqlType::QuotedChar | SqlType::Array(Element::OID)
            ),
        };
        match is_told {
            true => signature.borrow_mut().parameters.insert(index, ty.base_of_value()),
            false => signature.borrow_mut().parameters.remove(&index),
        };
    }

    /// A parameter that is compared with an `oid` is described as one, although the plan compares numbers. Drivers look up types so, and
    /// refuse to send an OID as a `bigint`.
    pub(super) fn beside_oid(&mut self, args: Vec<(Expr, u32)>) -> orrery_base::Result<Vec<(Expr, u32)>> {
        let oid = SqlType::Reg(Reg::Oid);
        if self.shared.signature.is_none() || args.iter().all(|it| it.0.ty() != oid) {
            return Ok(args);
        }
        let typed = |(arg, at): (Expr, u32)| {
            let Some(index) = self.shared.parameters.untyped(&arg) else { return Ok((arg, at)) };
            let number = self.coerce(arg, SqlType::Int8, orrery_types::CastContext::Implicit, at)?;
            self.record_asked(index, oid);
            Ok((number, at))
        };
        args.into_iter().map(typed).collect()
    }

    /// The statement's result is this query's.
    pub(super) fn record_result(&self, query: &Query) {
        let Some(signature) = &self.shared.signature else { return };
        let source = |(place, &id)| match definition(&query.root, id) {
            Some(Definition::Expr(_, expr)) => self.source(expr, self.declared_type(query, place)),
            _ => self.source(&self.column_expr(id), self.declared_type(query, place)),
        };
        signature.borrow_mut().columns = query.output.iter().enumerate().map(source).collect();
    }

    fn source(&self, expr: &Expr, mut declared: SqlType) -> ColumnSource {
        let mut attribute = None;
        if let Expr::Column { id, .. } = expr
            && let Some((occurrence, ordinal)) = self.shared.statement.columns[*id].origin
            && let table = &self.shared.statement.tables[occurrence]
            && let Some(column) = table.columns.get(ordinal)
        {
            attribute = Some((oids::of(table.id.0) as u32, table.column_number(ordinal) as u16));
            declared = column.assigned();
        }
        let text_of = match expr.ty() {
            SqlType::VOID => Some(TextOf::Void),
            SqlType::Reg(kind) if kind != Reg::Oid => Some(TextOf::Reg(kind)),
            _ => None,
        };
        ColumnSource { attribute, modifier: type_modifier(declared) as i32, text_of }
    }
}

impl DmlBinder<'_, '_> {
    /// The statement's result is RETURNING of these.
    pub(super) fn record_returning(&self, exprs: &[Expr]) {
        let Some(signature) = &self.binder.shared.signature else { return };
        let no_input = Logical::Values { columns: Vec::new(), rows: Vec::new() };
        signature.borrow_mut().columns =
            exprs.iter().map(|it| self.binder.source(it, self.binder.declared(&no_input, it))).collect();
    }
}
