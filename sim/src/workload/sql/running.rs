//! How the SQL clients run their statements, and how they learn when one asks for a commit.

use super::{Answer, Client};
use crate::history::Statement;
use orrery_base::kv::Isolation;
use orrery_base::task::{Task, lock};
use orrery_base::{Error, Result, Timestamp};
use orrery_engine::{Admits, Execution, FastStep, Prepared};
use orrery_types::columns::datum_at;
use orrery_types::datum::Datum;
use std::sync::Arc;

impl Client {
    pub(super) async fn control(&mut self, text: &str) -> Result<()> {
        let prepared = self.session.prepare(text)?;
        let task = self.session.execute(&prepared, vec![]);
        self.tracked(task).await.map(drop)
    }

    /// Runs a query, perhaps on the short path.
    pub(super) async fn query(&mut self, text: &str, params: Vec<Datum>) -> Result<Answer> {
        self.run_statement(text, params, true).await
    }

    pub(super) async fn change(&mut self, text: &str, params: Vec<Datum>) -> Result<Answer> {
        self.run_statement(text, params, false).await
    }

    /// A row by COPY, as [`Client::row_params`] and the value of `prev` have it.
    pub(super) async fn copy_row(&mut self, table: u64, params: &[Datum], previous: &str) -> Result<()> {
        let text = |value: &Datum| match value {
            Datum::Null => "\\N".to_owned(),
            Datum::Int8(value) => value.to_string(),
            Datum::Text(value) => value.replace('\\', "\\\\"),
            other => format!("{other:?}"),
        };
        let [id, value, k, u, p] = [0, 1, 2, 3, 4].map(|place| text(&params[place]));
        let previous = if previous == "NULL" { "\\N" } else { previous };
        let line = format!("{id}\t{value}\t{previous}\t{k}\t{u}\t{p}\n");
        let floor = self.snapshot_floor();
        let prepared = self.session.prepare(&format!("COPY t{table} (id, v, prev, k, u, p) FROM STDIN"))?;
        let copy = self.cx.run(self.session.copy_in(&prepared)).await?;
        let copy = self.cx.run(copy.write(line.into_bytes())).await?;
        self.tracked(copy.finish()).await?;
        self.record_statement(floor)
    }

    /// A snapshot may not be older than this.
    fn snapshot_floor(&self) -> Timestamp {
        match self.isolation {
            Isolation::ReadCommitted => lock(&self.shared.log).history.newest_acked,
            _ => self.floor,
        }
    }

    fn record_statement(&mut self, floor: Timestamp) -> Result<()> {
        let Some(snapshot) = self.session.last_snapshot() else {
            return Err(Error::internal("a statement without a snapshot"));
        };
        self.with_record(|record| record.statements.push(Statement { snapshot, floor }));
        Ok(())
    }

    async fn run_statement(&mut self, text: &str, params: Vec<Datum>, is_query: bool) -> Result<Answer> {
        let floor = self.snapshot_floor();
        let prepared = self.session.prepare(text)?;
        let short = if self.in_block { self.rng.chance(1, 2) } else { self.number.is_multiple_of(2) };
        let answer = match if short { self.run_fast(&prepared, &params).await? } else { None } {
            Some(answer) => answer,
            None => {
                let task = self.session.execute(&prepared, params);
                match self.tracked(task).await? {
                    Execution::Done(tag) => Answer { rows: vec![], row_count: tag.row_count.unwrap_or(0) },
                    Execution::Rows(rows) => self.collect(rows).await?,
                }
            }
        };
        if is_query && answer.row_count != answer.rows.len() as u64 {
            self.fail(format!("{} rows are counted as {}", answer.rows.len(), answer.row_count));
        }
        self.record_statement(floor)?;
        Ok(answer)
    }

    /// The path without tasks (`Session::try_fast`); `None` when it leaves the statement to the general one.
    async fn run_fast(&mut self, prepared: &Arc<Prepared>, params: &[Datum]) -> Result<Option<Answer>> {
        let now = self.cx.now();
        loop {
            let mut rows = vec![];
            let step = self.session.try_fast(prepared, params, &|| now, Admits::All, &mut |found| {
                rows.extend(found.rows().map(|row| {
                    (0..row.column_count()).map(|index| row.value(index).map(Datum::from)).collect()
                }));
                true
            });
            let rows = rows.into_iter().collect::<Result<Vec<Vec<Datum>>>>()?;
            match step {
                FastStep::Done(row_count) => {
                    return Ok(Some(Answer { rows, row_count }));
                }
                FastStep::Commit(row_count, task) => {
                    self.tracked(task).await?;
                    return Ok(Some(Answer { rows, row_count }));
                }
                FastStep::Load(task) => self.cx.run(task).await?,
                FastStep::General => return Ok(None),
            }
        }
    }

    pub(super) async fn collect(&mut self, mut rows: orrery_engine::Rows) -> Result<Answer> {
        let types: Vec<_> = rows.fields().iter().map(|field| field.ty).collect();
        let mut all = vec![];
        loop {
            let (rest, batch) = self.cx.run(rows.next_batch()).await?;
            rows = rest;
            let Some(batch) = batch else { break };
            for row in 0..batch.row_count {
                let columns = batch.columns.iter().zip(&types);
                let datums = columns.map(|(column, &ty)| datum_at(&**column, ty, row));
                all.push(datums.collect::<Result<Vec<Datum>>>()?);
            }
        }
        Ok(Answer { row_count: rows.tag().row_count.unwrap_or(0), rows: all })
    }

    /// Runs a task and notes when it asks the store for a commit.
    pub(super) async fn tracked<T>(&self, task: Task<T>) -> T {
        let sim = self.cx.hooks();
        let mut running = std::pin::pin!(self.cx.run(task));
        std::future::poll_fn(|context| {
            let before = sim.probe_count(COMMIT_PROBE);
            let answer = running.as_mut().poll(context);
            if sim.probe_count(COMMIT_PROBE) > before {
                let history = &mut lock(&self.shared.log).history;
                let order = history.commit_count;
                history.commit_count += 1;
                history.txns[self.record].commit_order.get_or_insert(order);
            }
            answer
        })
        .await
    }
}

/// Reached in the poll in which a transaction asks for its commit, all its locks held.
const COMMIT_PROBE: &str = "commit: asked for";
