//! `pg_relation_size` and the like: a subquery on `orrery.relation_sizes`, so that they may be asked for each row of a catalogue.

use crate::bind::expressions::expr::ExprBinder;
use crate::system::{SYSTEM_VIEW_SCHEMA, system_view};
use orrery_base::{Error, Result};
use orrery_expr::Expr;
use orrery_parse::ast::{self, Alias, ExprKind, Name, Select, SelectItem, SetExpr, TableExpr};
use orrery_types::{Reg, SqlType, names};

/// The functions, with the column each means.
const SIZES: [(&str, &str); 4] = [
    ("pg_indexes_size", "index_bytes"),
    ("pg_relation_size", "own_bytes"),
    ("pg_table_size", "own_bytes"),
    ("pg_total_relation_size", "total_bytes"),
];

const VIEW: &str = "relation_sizes";

impl ExprBinder<'_, '_> {
    /// A size, as the last checkpoint left it; NULL for what does not exist. `None`: another function.
    pub(crate) fn size_call(&mut self, name: &Name, args: &[ast::Expr], at: u32) -> Result<Option<Expr>> {
        let Some((_, column)) = SIZES.iter().find(|it| it.0 == name.text) else { return Ok(None) };
        let argument = match args {
            [argument] => argument.clone(),
            // Forks: there is one.
            [argument, _] if name.text == "pg_relation_size" => argument.clone(),
            _ => return Ok(None),
        };
        let expr = |kind| ast::Expr { kind, at };
        let cast = |input, ty| expr(ExprKind::Cast { input: Box::new(input), ty });
        let number = cast(cast(argument, SqlType::Reg(Reg::Class)), SqlType::Int8);
        let view =
            system_view(SYSTEM_VIEW_SCHEMA, VIEW).ok_or_else(|| Error::internal("no relation of sizes"))?;
        // No name of the argument's can mean a column of the view: these have names that cannot be written.
        let hidden = |column: &str| Name { text: format!("\u{1}{column}"), at };
        let shown = |column: &str| expr(ExprKind::Column { table: None, name: hidden(column) });
        let alias = Alias {
            name: hidden(VIEW),
            columns: view.columns.iter().map(|column| hidden(column.0)).collect(),
        };
        let from = TableExpr::Table {
            name: Name { text: names::written(SYSTEM_VIEW_SCHEMA, VIEW), at },
            alias: Some(alias),
            only: false,
        };
        let is_it = ExprKind::Binary {
            lookup: orrery_parse::ast::OperatorLookup::BuiltIn,
            op: "=".to_owned(),
            left: Box::new(shown(view.columns[0].0)),
            right: Box::new(number),
        };
        let select = Select {
            items: vec![SelectItem::Expr { expr: shown(column), alias: None }],
            from: vec![from],
            filter: Some(expr(is_it)),
            ..Select::empty(at)
        };
        let query = ast::Query { body: SetExpr::Select(Box::new(select)), ..ast::Query::empty(at) };
        self.expr(&expr(ExprKind::Subquery(Box::new(query)))).map(Some)
    }
}
