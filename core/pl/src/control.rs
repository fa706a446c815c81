//! The instruction loop, jumps and FOR loops.

use crate::instance::Call;
use crate::query_loop::QueryLoop;
use crate::row_changes::RowChanges;
use crate::scalar::integer;
use crate::statements::Rows;
use crate::variables::{RowType, fields_of};
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::FetchStep;
use orrery_parse::plpgsql::{Handlers, Label, LoopSource, Op, Reference, SqlId};
use orrery_types::LogicalType;
use orrery_types::SqlType;
use orrery_types::array::ArrayValue;
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use std::sync::Arc;

/// The host gets the chance to cancel, and to run other tasks, after so many instructions.
const PAUSE_INTERVAL: u32 = 256;
/// Instructions may be slow, so the host reads its clock after so many.
const CLOCK_INTERVAL: u32 = 16;

/// An entry of the control stack.
pub(crate) enum Control<'a> {
    /// A block without handlers.
    Block,
    /// A block whose subtransaction is open.
    Protected(&'a Handlers),
    /// The handler of this error runs.
    Handling(Error),
    /// A loop, and whether it has had a round.
    Loop(Progress, bool),
}

pub(crate) enum Progress {
    Range { next: i64, last: i64, step: i64 },
    Query(Box<QueryLoop>),
    Cursor(String),
    Array(Box<ArrayLoop>),
}

/// FOREACH
pub(crate) struct ArrayLoop {
    /// The elements or slices that have had no round yet.
    rest: std::vec::IntoIter<Datum>,
    ty: LogicalType,
    /// A catalog whose row types are those of the elements.
    made_under: Arc<Catalog>,
}

pub(crate) enum Flow {
    Next,
    Jump(Label),
    Return(Datum),
    /// An error that has its context already.
    RaiseAgain(Error),
}

impl<'a> Call<'a> {
    pub(crate) async fn run(&mut self) -> Result<Datum> {
        let mut count = 0u32;
        while let Some(instruction) = self.program.code.get(self.address) {
            count = count.wrapping_add(1);
            // No handler sees this error, so no loop outlives its cancellation.
            if count.is_multiple_of(CLOCK_INTERVAL)
                && (count.is_multiple_of(PAUSE_INTERVAL) || self.host.is_pause_due())
            {
                self.host.pause().await.map_err(|error| self.with_location(error))?;
            }
            let flow = match self.step_at_once(&instruction.op) {
                Some(flow) => flow,
                None => Box::pin(self.step(&instruction.op)).await,
            };
            match flow {
                Ok(Flow::Next) => self.address += 1,
                Ok(Flow::Jump(to)) => {
                    self.leave_to(to.depth);
                    self.address = to.address;
                }
                Ok(Flow::Return(value)) => {
                    self.leave_to(0);
                    return self.flush_rows().await.map(|()| value);
                }
                Ok(Flow::RaiseAgain(error)) => self.handle(error)?,
                Err(error) => self.handle(self.with_location(error))?,
            }
            self.run_integer_steps();
        }
        self.flush_rows().await?;
        self.implicit_result().map_err(|error| self.with_location(error))
    }

    /// Runs an instruction that needs no statement and whose expression is bound already. `None`: nothing was done.
    #[inline]
    fn step_at_once(&mut self, op: &'a Op) -> Option<Result<Flow>> {
        let (id, target, place) = match op {
            Op::Jump { condition: None, to } => return Some(Ok(Flow::Jump(*to))),
            Op::Next { targets, end } => return self.next_in_range(targets, *end).map(Ok),
            Op::BeginProtected(handlers) => return Some(Ok(self.begin_block(handlers))),
            Op::Jump { condition: Some((id, _)), .. } => (*id, SqlType::Bool.into(), None),
            Op::Assign(target, id) => self.place(target).ok().map(|(place, ty)| (*id, ty, Some(place)))?,
            Op::Return(Some(id)) => (*id, self.result_target(), None),
            _ => return None,
        };
        let own = &mut *self.own;
        let (scalar, LogicalType { ty, .. }) = own.cache.fragments[id]
            .as_ref()
            .filter(|it| it.is_valid(&own.slots, Some(target)))?
            .scalar
            .as_ref()?;
        Some(match (op, place) {
            (_, Some(_)) if matches!(target.ty, SqlType::Record(_) | SqlType::Unknown) => return None,
            (_, Some(place)) => scalar
                .evaluate_into(place, &mut own.slots, self.host)
                .and_then(|value| self.store(place, value))
                .map(|()| Flow::Next),
            (Op::Jump { condition: Some((_, when)), to }, _) => {
                scalar.evaluate(&own.slots, self.host).map(|value| jump_if(&value, *when, *to))
            }
            _ if ty.base_of_value() != own.routine.result || *ty == SqlType::Record(0) => return None,
            _ => scalar.evaluate(&own.slots, self.host).map(Flow::Return),
        })
    }

    async fn step(&mut self, op: &'a Op) -> Result<Flow> {
        match op {
            Op::Jump { condition: None, to } => return Ok(Flow::Jump(*to)),
            Op::Jump { condition: Some((id, when)), to } => {
                return Ok(jump_if(&self.value_as(*id, SqlType::Bool).await?, *when, *to));
            }
            Op::BeginProtected(handlers) => return Ok(self.begin_block(handlers)),
            Op::Next { targets, end } => {
                return Ok(if self.next(targets).await? { Flow::Next } else { Flow::Jump(*end) });
            }
            Op::Return(value) => return self.result(*value).await.map(Flow::Return),
            Op::ReturnQuery(source) => return self.return_query(source).await,
            Op::RaiseAgain => {
                return self.handled_error("RAISE without parameters").cloned().map(Flow::RaiseAgain);
            }
            Op::CaseNotFound => Err(Error::new(SqlState::CASE_NOT_FOUND, "case not found")
                .with_hint("CASE statement is missing ELSE part.")),
            Op::Initialize(variable, default) => self.initialize(*variable, *default).await,
            Op::Assign(target, value) => self.assign_expression(target, *value).await,
            Op::BeginLoop(source) => {
                self.begin_loop(source).await.map(|it| self.stack.push(Control::Loop(it, false)))
            }
            Op::ReturnNext(value) => self.return_next(*value).await,
            Op::Perform(id) => self.run_fragment(*id).await.map(|output| self.count_rows(output.row_count)),
            Op::Execute { source, into, cursor } => self.execute(source, into.as_ref(), *cursor).await,
            Op::Call(id, variables) => self.call_procedure(*id, variables).await,
            Op::Raise(raise) => self.raise(raise).await,
            Op::Assert(condition, message) => self.assert(*condition, *message).await,
            Op::GetDiagnostics(target, item) => self.get_diagnostics(target, *item).await,
            Op::Open { cursor, source, scroll } => self.open(*cursor, source, *scroll).await,
            Op::Fetch { cursor, direction, targets } => {
                self.fetch_statement(*cursor, *direction, targets).await
            }
            Op::Close(cursor) => self.cursor_name(*cursor).and_then(|name| self.host.close_cursor(&name)),
            Op::EndTransaction { commits, chain } => self.end_transaction(*commits, *chain).await,
        }
        .map(|()| Flow::Next)
    }

    fn begin_block(&mut self, handlers: &'a Handlers) -> Flow {
        if handlers.all.is_empty() {
            self.stack.push(Control::Block);
        } else {
            self.host.begin_subtransaction();
            self.stack.push(Control::Protected(handlers));
        }
        Flow::Next
    }

    #[inline]
    fn leave_to(&mut self, depth: usize) {
        while self.stack.len() > depth {
            match self.stack.pop() {
                Some(Control::Protected(_)) => self.host.end_subtransaction(true),
                Some(Control::Loop(progress, has_run)) => {
                    self.set_found(has_run);
                    if let Progress::Cursor(name) = progress {
                        let _closed_by_the_body = self.host.close_cursor(&name);
                    }
                }
                _ => {}
            }
        }
    }

    async fn begin_loop(&mut self, source: &LoopSource) -> Result<Progress> {
        Ok(match source {
            LoopSource::Range { from, to, step, is_reverse } => {
                let next = self.required_integer(*from, "lower bound of FOR loop").await?;
                let last = self.required_integer(*to, "upper bound of FOR loop").await?;
                let step = if let Some(step) = step {
                    self.required_integer(*step, "BY value of FOR loop").await?
                } else {
                    1
                };
                if step <= 0 {
                    return Err(Error::new(
                        SqlState::INVALID_PARAMETER_VALUE,
                        "BY value of FOR loop must be greater than zero",
                    ));
                }
                Progress::Range { next, last, step: if *is_reverse { -step } else { step } }
            }
            LoopSource::Query(source) => Progress::Query(Box::new(self.begin_query_loop(source).await?)),
            LoopSource::Cursor(cursor) => Progress::Cursor(self.cursor_name(*cursor)?),
            LoopSource::Array(array, slice) => match self.evaluate(*array, SqlType::Unknown.into()).await? {
                (Datum::Array(array), ty) => {
                    let (values, ty) = slices(Arc::unwrap_or_clone(array), ty, *slice)?;
                    let made_under = self.host.catalog().clone();
                    Progress::Array(Box::new(ArrayLoop { rest: values.into_iter(), ty, made_under }))
                }
                (Datum::Null, _) => {
                    return Err(Error::new(
                        SqlState::NULL_VALUE_NOT_ALLOWED,
                        "FOREACH expression must not be null",
                    ));
                }
                (_, ty) => {
                    return Err(Error::new(
                        SqlState::DATATYPE_MISMATCH,
                        format!("FOREACH expression must yield an array, not type {}", ty.ty.base_name()),
                    ));
                }
            },
        })
    }

    pub(crate) async fn required_integer(&mut self, id: SqlId, what: &str) -> Result<i64> {
        integer(&self.value_as(id, SqlType::Int4).await?)
            .ok_or_else(|| Error::new(SqlState::NULL_VALUE_NOT_ALLOWED, format!("{what} cannot be null")))
    }

    #[inline]
    fn next_in_range(&mut self, targets: &[Reference], end: Label) -> Option<Flow> {
        let Some(Control::Loop(Progress::Range { next, last, step }, has_run)) = self.stack.last_mut() else {
            return None;
        };
        if (*last - *next) * step.signum() < 0 {
            return Some(Flow::Jump(end));
        }
        self.own.slots[targets[0].variable].value = Datum::Int4(*next as i32);
        (*next, *has_run) = (*next + *step, true);
        Some(Flow::Next)
    }

    /// Returns whether the loop has another round.
    async fn next(&mut self, targets: &[Reference]) -> Result<bool> {
        let (row, row_type) = match self.stack.last_mut() {
            Some(Control::Loop(Progress::Array(array), has_run)) => {
                let Some(mut value) = array.rest.next() else { return Ok(false) };
                *has_run = true;
                let ty = array.ty.clone();
                let now = self.host.catalog();
                if !Arc::ptr_eq(&array.made_under, now)
                    && let Some(changes) =
                        RowChanges::since(self.own.resolver, [ty.ty], &mut array.made_under, now)
                {
                    changes.apply(&mut value, ty.ty);
                }
                return self.assign_element(targets, value, ty).await.map(|()| true);
            }
            Some(Control::Loop(Progress::Query(query), _)) => {
                (query.next(self.host).await?, query.rows.row_type.clone())
            }
            Some(Control::Loop(Progress::Cursor(name), _)) => {
                let name = name.clone();
                let mut rows = Rows::of(self.fetch(name, FetchStep::Forward(1), false).await?)?;
                (rows.next().await?, rows.row_type)
            }
            _ => return Err(Error::internal("a loop is missing from the control stack")),
        };
        // A function in the query may have changed a definition.
        self.follow_catalog();
        let has_row = row.is_some();
        let Some(Control::Loop(progress, has_run)) = self.stack.last_mut() else { return Ok(false) };
        // A query without rows sets the targets to NULL. Otherwise they keep the last row.
        if has_row || !*has_run {
            *has_run = has_row;
            let now = self.host.catalog();
            let changes = match progress {
                Progress::Query(query) if !Arc::ptr_eq(&query.planned_under, now) => {
                    let declared = targets.iter().map(|target| self.own.slots[target.variable].declared.ty);
                    let types = declared.chain(row_type.0.iter().map(|(_, column)| column.ty));
                    RowChanges::since(self.own.resolver, types, &mut query.planned_under, now)
                }
                _ => None,
            };
            let values = row.unwrap_or_default();
            match changes {
                Some(changes) => {
                    Box::pin(self.assign_older_row(targets, values, &row_type, &changes)).await?
                }
                None => self.assign_row(targets, values, &row_type).await?,
            }
        }
        Ok(has_row)
    }

    async fn assign_element(&mut self, targets: &[Reference], value: Datum, ty: LogicalType) -> Result<()> {
        let is_slice = ty.ty.element().is_some();
        if is_slice != self.declared_type(&targets[0])?.ty.element().is_some() {
            let message = if is_slice {
                "FOREACH ... SLICE loop variable must be of an array type"
            } else {
                "FOREACH loop variable must not be of an array type"
            };
            return Err(Error::new(SqlState::DATATYPE_MISMATCH, message));
        }
        if let [target] = targets {
            return self.assign(target, value, ty).await;
        }
        let row = self
            .row_type_of(&value, ty.ty)
            .or_else(|| value.is_null().then(|| Arc::new(RowType(Vec::new()))));
        let row = row.ok_or_else(|| {
            Error::new(SqlState::DATATYPE_MISMATCH, "cannot assign non-composite value to a row variable")
        })?;
        self.assign_row(targets, fields_of(&value), &row).await
    }
}

#[inline]
fn jump_if(condition: &Datum, when: bool, to: Label) -> Flow {
    if matches!(condition, Datum::Bool(true)) == when { Flow::Jump(to) } else { Flow::Next }
}

/// The elements of an array, or its slices of so many dimensions, and their type.
fn slices(array: ArrayValue, ty: LogicalType, dimension_count: usize) -> Result<(Vec<Datum>, LogicalType)> {
    let ArrayValue { element, dimensions, items } = array;
    if dimension_count == 0 {
        return Ok((items, LogicalType { ty: ty.ty.element().unwrap_or(element), ..ty }));
    }
    let Some(inner) = dimensions.len().checked_sub(dimension_count).map(|skipped| &dimensions[skipped..])
    else {
        let message =
            format!("slice dimension ({dimension_count}) is out of the valid range 0..{}", dimensions.len());
        return Err(Error::new(SqlState::ARRAY_SUBSCRIPT_ERROR, message));
    };
    let length = inner.iter().map(|it| it.length as usize).product::<usize>().max(1);
    let slice = |items: &[Datum]| {
        Datum::Array(ArrayValue { element, dimensions: inner.to_vec(), items: items.to_vec() }.into())
    };
    Ok((items.chunks(length).map(slice).collect(), ty))
}
