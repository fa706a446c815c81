//! Limits on binding. The parser limits one text, but views and functions put texts inside each other, and some constructs copy their
//! operands. So a short statement can expand to any depth and size.

use super::binder::Binder;
use super::queries::files::FileUse;
use orrery_base::limits::EXPANDED_DEPTH_MAX;
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_expr::Expr;
use orrery_plan::external::FileAccess;
use std::rc::Rc;
use std::sync::Arc;

/// About what binding one node costs, in bytes and in the governor's units of work.
const NODE_BYTES: usize = 128;
/// An expression may have this many nodes, and `COPY_FACTOR_MAX` more for each node that was bound.
const NODE_COUNT_FREE: usize = 1 << 19;
const COPY_FACTOR_MAX: usize = 8;
/// Planning, evaluating and dropping an expression recurse over it.
const HEIGHT_MAX: usize = 4000;
const WINDOW_COUNT_MAX: usize = 400;
/// A call of a SQL function takes as much stack as so many levels of expressions.
const CALL_LEVEL_COUNT: usize = 4;
/// The constants that folding adds to a statement's plan.
const FOLDED_BYTES_MAX: usize = 16 << 20;

/// What binding has used so far.
#[derive(Clone, Default)]
pub(super) struct Limits {
    pub(super) governor: Arc<Governor>,
    pub(super) files: Rc<FileUse>,
    /// See [`super::Signature::reads_catalog`].
    pub(super) reads_catalog: Rc<std::cell::Cell<bool>>,
    pub(super) narrowing: Rc<super::narrowing::Narrowing>,
    depth: usize,
    node_count: usize,
    folded_bytes: usize,
}

impl Limits {
    pub(super) fn new(
        governor: Arc<Governor>,
        access: FileAccess,
        arguments: Arc<[orrery_types::datum::Datum]>,
    ) -> Self {
        let files = Rc::new(FileUse { access, arguments, ..FileUse::default() });
        Limits {
            governor,
            files,
            reads_catalog: Rc::default(),
            narrowing: Rc::default(),
            depth: 0,
            node_count: 0,
            folded_bytes: 0,
        }
    }

    /// Checks an expression of which there will be so many copies. Errors: 54001, 53200, 57014.
    pub(super) fn check_copies(&self, expr: &Expr, copy_count: usize, at: u32) -> Result<()> {
        let (node_count, height) = expr.size();
        self.check_height(height, at)?;
        self.governor.spend(node_count)?;
        self.check_size(node_count.saturating_mul(copy_count), at)
    }

    /// Checks the height of an expression. Errors: 54001.
    pub(super) fn check_height(&self, height: usize, at: u32) -> Result<()> {
        if height > HEIGHT_MAX { Err(too_deep(at)) } else { Ok(()) }
    }

    /// Checks the size of an expression that is about to be made. Errors: 54001, 53200.
    pub(super) fn check_size(&self, node_count: usize, at: u32) -> Result<()> {
        if node_count > NODE_COUNT_FREE + COPY_FACTOR_MAX * self.node_count {
            let detail = "BETWEEN, IN, CASE, NULLIF and SQL functions repeat their operands, and here they are nested too often.";
            let error = Error::new(SqlState::STATEMENT_TOO_COMPLEX, "expression is too complex");
            return Err(error.with_detail(detail).at(at));
        }
        self.governor.check_held(node_count * NODE_BYTES)
    }

    /// Checks the number of a query's different windows, whose operators stand above each other. Errors: 54001.
    pub(super) fn check_window_count(count: usize) -> Result<()> {
        if count > WINDOW_COUNT_MAX {
            let message = format!("a query can have at most {WINDOW_COUNT_MAX} different windows");
            return Err(Error::new(SqlState::STATEMENT_TOO_COMPLEX, message));
        }
        Ok(())
    }

    /// The governor for folding a call whose arguments have so many bytes.
    pub(super) fn for_folding(&self, argument_bytes: usize) -> Governor {
        // Taking a literal apart, as into an array, takes many times its bytes for a moment.
        let left = FOLDED_BYTES_MAX.saturating_sub(self.folded_bytes);
        self.governor.with_value_limit(if left == 0 { 0 } else { left + 64 * argument_bytes })
    }

    /// Folding made the plan larger by so many bytes.
    pub(super) fn count_folded(&mut self, byte_count: usize) {
        self.folded_bytes += byte_count;
        self.governor.count_produced(byte_count);
    }
}

impl Binder<'_> {
    /// Enters an expression or a query; [`Binder::leave_level`] must follow unless this fails. Errors: 54001, 53200, 57014.
    #[inline]
    pub(super) fn enter_level(&mut self, at: u32) -> Result<()> {
        let limits = &mut self.shared.limits;
        if limits.depth + CALL_LEVEL_COUNT * self.calls.len() >= EXPANDED_DEPTH_MAX {
            return Err(too_deep(at));
        }
        limits.governor.spend(4 * NODE_BYTES)?;
        // The parser has counted the statement's own text.
        if !self.calls.is_empty() || !self.views.is_empty() {
            limits.governor.hold(4 * NODE_BYTES)?;
        }
        limits.node_count += 1;
        limits.depth += 1;
        Ok(())
    }

    #[inline]
    pub(super) fn leave_level(&mut self) {
        self.shared.limits.depth -= 1;
    }
}

#[cold]
fn too_deep(at: u32) -> Error {
    let detail = format!(
        "With its views and functions expanded, a statement may nest {EXPANDED_DEPTH_MAX} levels deep."
    );
    Error::new(SqlState::STATEMENT_TOO_COMPLEX, "statement is nested too deeply").with_detail(detail).at(at)
}
