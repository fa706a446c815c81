//! The [`LogicalType`] of expressions and columns. A collation passes through all that makes a text of texts. A domain passes only
//! through what hands a value on as it is: a name, a field, a subquery, an array, a window, or a choice among values of that domain.

use crate::bind::binder::Binder;
use crate::bind::expressions::composite::{field_domains, shape_by_id};
use crate::bind::expressions::expr::{ExprBinder, Located, location};
use orrery_base::Result;
use orrery_expr::functions::{self, ResultType, records};
use orrery_expr::{Expr, SubqueryUse};
use orrery_parse::ast;
use orrery_plan::logical::{ColumnId, ColumnInfo};
use orrery_types::catalog::{Catalog, UserTypeKind};
use orrery_types::datum::Datum;
use orrery_types::{Collation, LogicalType, RowFields, SqlType};

/// An expression with its domain. A cast to a domain or away from one may compute nothing, so the expression alone cannot tell.
pub(crate) struct Typed {
    pub(crate) expr: Expr,
    pub(crate) domain: Option<u32>,
}

impl From<Expr> for Typed {
    fn from(expr: Expr) -> Typed {
        Typed { expr, domain: None }
    }
}

/// The arguments of a call.
pub(crate) struct Arguments {
    pub(crate) values: Vec<Located>,
    pub(crate) domains: Vec<Option<u32>>,
}

impl From<Vec<Located>> for Arguments {
    fn from(values: Vec<Located>) -> Arguments {
        Arguments { domains: vec![None; values.len()], values }
    }
}

impl Arguments {
    /// The domain of a column of a built-in function that returns a set.
    pub(crate) fn set_domain(&self, catalog: &Catalog, function: &str, column: usize) -> Option<u32> {
        let (array, _) = self.values.get(column).filter(|_| function == "unnest")?;
        element_domain(catalog, array.ty(), self.domains[column])
    }

    /// The domain of the elements, should a built-in function of this name make an array of them, as `array_append` does.
    pub(crate) fn array_domain(&self, catalog: &Catalog, function: &str) -> Option<u32> {
        self.domains.iter().flatten().next()?;
        let overload = functions::scalars(function).iter().find(|overload| {
            overload.args.len() == self.values.len() && matches!(overload.result, ResultType::From(_))
        })?;
        let is_polymorphic =
            |parameter: &SqlType| matches!(*parameter, SqlType::Unknown | SqlType::ANY_ARRAY);
        // A literal is not checked against the domain, so beside one the array has none.
        let domains = self
            .domains
            .iter()
            .zip(overload.args)
            .filter(|(_, parameter)| is_polymorphic(parameter))
            .map(|(domain, _)| *domain);
        element_domain(catalog, SqlType::ANY_ARRAY, common_domain(domains))
    }
}

/// `domain`, if `ty` is an array of it. A domain over an array passes neither into arrays nor to its elements.
pub(crate) fn element_domain(catalog: &Catalog, ty: SqlType, domain: Option<u32>) -> Option<u32> {
    domain.filter(|&id| catalog.is_array_of_domain(ty, id))
}

/// A built-in aggregate of one argument that gives an array has gathered or chosen that argument's values.
pub(crate) fn aggregated_domain(
    catalog: &Catalog,
    result: SqlType,
    arguments: &[Option<u32>],
) -> Option<u32> {
    let &[domain] = arguments else { return None };
    element_domain(catalog, result, domain)
}

/// The domain of a choice among values (PostgreSQL's documentation, 10.5).
pub(crate) fn common_domain(domains: impl IntoIterator<Item = Option<u32>>) -> Option<u32> {
    domains.into_iter().reduce(|common, next| common.filter(|_| common == next)).flatten()
}

/// A declared type, with the collation of its domain.
pub(crate) fn in_domain(catalog: &Catalog, ty: SqlType, domain: Option<u32>) -> LogicalType {
    let collation = Collation::named(crate::system::collations::of_domain(catalog, domain).as_deref());
    LogicalType { domain, collation, ..ty.into() }
}

/// The type of a field of a table's row, a composite type or a function's result.
pub(crate) fn field_type(catalog: &Catalog, row: SqlType, place: usize) -> Option<LogicalType> {
    let SqlType::Record(id @ 1..) = row else { return None };
    if let Some(table) = catalog.table_by_id(id) {
        return catalog.access.shown_columns(table).nth(place).map(|(_, column)| column.logical_type());
    }
    if let Some(function) = catalog.functions.get(&id) {
        let declared = function.outputs().get(place)?.ty;
        return Some(in_domain(catalog, declared.plain()?, declared.domain()));
    }
    let UserTypeKind::Composite(fields) = &catalog.types.get(&id)?.kind else { return None };
    fields.get(place).map(|&(_, ty, domain)| in_domain(catalog, ty, domain))
}

/// The names and types of the fields of a row type.
pub(crate) fn row_fields(catalog: &Catalog, id: u32) -> Option<Vec<(String, LogicalType)>> {
    if let Some(table) = catalog.table_by_id(id) {
        return Some(
            catalog
                .access
                .shown_columns(table)
                .map(|(_, column)| (column.name.clone(), column.logical_type()))
                .collect(),
        );
    }
    let mut domains = field_domains(catalog, id).into_iter().map(|domain| domain.map(|domain| domain.id));
    let typed = |(name, ty): (String, SqlType)| (name, in_domain(catalog, ty, domains.next().flatten()));
    Some(shape_by_id(catalog, id)?.into_iter().map(typed).collect())
}

impl ExprBinder<'_, '_> {
    pub(crate) fn arguments(&mut self, trees: &[ast::Expr]) -> Result<Arguments> {
        let mut arguments = Arguments::from(Vec::new());
        for tree in trees {
            let Typed { expr, domain } = self.typed(tree)?;
            arguments.values.push((expr, location(tree)));
            arguments.domains.push(domain);
        }
        Ok(arguments)
    }
}

impl Binder<'_> {
    /// A new column.
    pub(crate) fn typed_column(&mut self, ty: LogicalType) -> ColumnId {
        self.meet_collation(&ty.collation);
        self.shared.statement.columns.push(ColumnInfo::computed(LogicalType { ty: ty.ty.layout(), ..ty }));
        self.shared.statement.columns.len() - 1
    }

    /// A new column for the values of an expression of this domain.
    pub(crate) fn column_in_domain(&mut self, expr: &Expr, domain: Option<u32>) -> ColumnId {
        let id = self.column_of(expr);
        self.shared.statement.columns[id].domain = domain;
        id
    }

    /// A new column for the values of several that have one type.
    pub(crate) fn common_column(&mut self, sources: &[ColumnId]) -> ColumnId {
        let columns = &self.shared.statement.columns;
        let domain = common_domain(sources.iter().map(|&id| columns[id].domain));
        let collation = sources
            .iter()
            .map(|&id| columns[id].collation.clone())
            .fold(Collation::Default, Collation::merged);
        let fields =
            sources.iter().map(|&id| columns[id].fields.clone()).fold(RowFields::Absent, RowFields::merged);
        self.typed_column(LogicalType { ty: columns[sources[0]].ty, domain, collation, fields })
    }

    pub(crate) fn column_types(&self, ids: &[ColumnId]) -> Vec<LogicalType> {
        ids.iter().map(|&id| self.shared.statement.columns[id].logical_type()).collect()
    }

    /// The type of an expression, unless a cast has changed only its domain.
    pub(crate) fn logical_type(&self, expr: &Expr) -> LogicalType {
        match self.referred_type(expr) {
            Some(referred) => LogicalType { ty: expr.ty(), ..referred },
            None => LogicalType {
                ty: expr.ty(),
                domain: None,
                collation: self.collation_of([expr]),
                fields: self.fields_of(expr),
            },
        }
    }

    /// A name, a field or a subquery, with the domain of what it refers to.
    pub(crate) fn reference(&mut self, expr: Expr) -> Typed {
        let Some(referred) = self.referred_type(&expr) else { return expr.into() };
        self.meet_collation(&referred.collation);
        Typed { expr, domain: referred.domain }
    }

    /// `None` for an expression that computes its value.
    pub(super) fn referred_type(&self, expr: &Expr) -> Option<LogicalType> {
        let statement = &self.shared.statement;
        let column = match expr {
            Expr::Column { id, .. } => *id,
            Expr::Param { index, .. } => match self.shared.parameters.column_for(*index) {
                Some(outer) => outer,
                None => return self.shared.called.as_ref()?.parameter_types.get(*index).cloned(),
            },
            Expr::Subquery { index, kind: SubqueryUse::Scalar, .. } => {
                *statement.subqueries.get(*index)?.output.first()?
            }
            Expr::Call { function, args, .. } if std::ptr::eq(*function, &records::FIELD) => {
                let [row, Expr::Literal { value: Datum::Int4(place), .. }] = &args[..] else { return None };
                // It is always some type, so that no caller walks a chain of fields a second time.
                let place = *place as usize;
                let anonymous =
                    || self.fields_of(row).known()?.fields.get(place).map(|(_, field)| field.clone());
                return Some(
                    field_type(self.catalog, row.ty(), place)
                        .or_else(anonymous)
                        .unwrap_or_else(|| expr.ty().into()),
                );
            }
            _ => return None,
        };
        statement.columns.get(column).map(ColumnInfo::logical_type)
    }
}
