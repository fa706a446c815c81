//! What the interpreter needs from the binder and from the session.

use crate::Type;
use orrery_base::{BoxFuture, Result};
use orrery_expr::Expr;
use orrery_expr::functions::EvalContext;
use orrery_parse::Parsed;
use orrery_parse::ast::TypeName;
use orrery_types::catalog::Catalog;
use orrery_types::columns::Batch;
use orrery_types::datum::Datum;
use orrery_types::notice::Notice;
use orrery_types::text::FormatSettings;
use orrery_types::{LogicalType, SqlType};
use std::any::Any;
use std::fmt;
use std::sync::Arc;

pub trait Resolver: Sync {
    fn named_type(&self, catalog: &Catalog, name: &TypeName) -> Result<Type>;
    /// The fields of a composite type, a table or a view.
    fn fields(&self, catalog: &Catalog, id: u32) -> Option<Vec<(String, LogicalType)>>;
    /// Binds `SELECT expression`. `None`: it must run as a query, which also reports its errors.
    fn expression(
        &self,
        catalog: &Catalog,
        statement: &Statement,
        format: FormatSettings,
    ) -> Option<(Expr, LogicalType)>;
    /// A value that is not NULL, as its type's output function writes it.
    fn output_text(
        &self,
        catalog: &Catalog,
        value: &Datum,
        ty: LogicalType,
        format: FormatSettings,
    ) -> Result<String>;
    /// For each output parameter of the procedure that a CALL means: its name, and the position of its argument.
    fn call_outputs(&self, catalog: &Catalog, statement: &Statement) -> Result<Vec<(String, Option<usize>)>>;
}

pub trait Host: Send + Sync {
    /// The catalog of the latest statement.
    fn catalog(&self) -> &Arc<Catalog>;
    fn format(&self) -> FormatSettings;
    fn context(&self) -> EvalContext<'_>;
    /// Whether a pause is due by the clock, however few instructions have run.
    fn is_pause_due(&self) -> bool;
    /// Lets other tasks run. Errors: 57014.
    fn pause(&self) -> BoxFuture<'_, Result<()>>;
    /// Runs a statement to its end.
    fn execute<'a>(
        &'a mut self,
        statement: &'a mut Statement,
        values: Vec<Datum>,
        from: Location,
    ) -> BoxFuture<'a, Result<Output>>;
    /// Runs the statement of a FOR loop. It may return only the first rows, and the query for the others.
    fn open<'a>(
        &'a mut self,
        statement: &'a mut Statement,
        values: Vec<Datum>,
        from: Location,
    ) -> BoxFuture<'a, Result<(Output, Option<QueryHandle>)>>;

    /// The next rows of such a query.
    fn pull(&mut self, query: QueryHandle) -> BoxFuture<'_, Result<Option<Batch>>>;

    /// Adds rows to the result of a set-returning function.
    fn emit(&mut self, rows: Batch) -> BoxFuture<'_, Result<()>>;
    fn begin_subtransaction(&mut self);
    fn end_subtransaction(&mut self, commits: bool);
    /// COMMIT or ROLLBACK. Errors: 2D000 outside of a procedure that owns its transaction.
    fn end_transaction(&mut self, commits: bool, chain: bool) -> BoxFuture<'_, Result<()>>;
    fn notice(&mut self, notice: Notice);
    /// Where the calls around this one are, innermost first.
    fn callers(&self) -> Vec<Location>;
    fn unused_cursor_name(&self) -> String;
    fn close_cursor(&mut self, name: &str) -> Result<()>;
    /// The value of a setting, if it was set.
    fn setting(&self, name: &str) -> Option<String>;
}

/// A query that the host has begun. Dropping it ends the query.
pub type QueryHandle = Arc<dyn Any + Send + Sync>;

pub struct Statement {
    pub parsed: Arc<Parsed>,
    pub param_types: Vec<SqlType>,
    /// What the host keeps for the next run.
    pub prepared: Option<Arc<dyn Any + Send + Sync>>,
}

pub struct Output {
    pub command: &'static str,
    pub row_count: u64,
    /// `None`: a statement that returns no rows.
    pub rows: Option<Box<dyn RowSource>>,
}

pub trait RowSource: Send {
    /// The name and the type of a column; `None` after the last.
    fn column(&self, position: usize) -> Option<(&str, LogicalType)>;
    fn next(&mut self) -> BoxFuture<'_, Result<Option<Batch>>>;
}

/// A place in a routine. It displays as a line of an error's context.
#[derive(Clone)]
pub struct Location {
    /// Such as `PL/pgSQL function f(integer)`.
    pub(crate) routine: Arc<str>,
    pub(crate) line: u32,
    pub(crate) kind: &'static str,
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Location { routine, line: 0, .. } => write!(f, "{routine}"),
            Location { routine, line, kind: "" } => write!(f, "{routine} statement {line}"),
            Location { routine, line, kind } => write!(f, "{routine} line {line} {kind}"),
        }
    }
}
