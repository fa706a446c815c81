//! FOR over a query. It reads a few rows ahead, as PostgreSQL does; a query that locks rows or calls volatile functions shows how many.

use crate::errors::with_context;
use crate::instance::Call;
use crate::statements::Rows;
use crate::{Host, QueryHandle, Statement};
use orrery_base::Result;
use orrery_parse::plpgsql::Source;
use orrery_types::catalog::Catalog;
use orrery_types::columns::Batch;
use orrery_types::datum::Datum;
use std::collections::VecDeque;
use std::sync::Arc;

const FIRST_FETCH_ROW_COUNT: usize = 10;
const LATER_FETCH_ROW_COUNT: usize = 50;

pub(crate) struct QueryLoop {
    pub(crate) rows: Rows,
    /// A catalog whose row types are those that the query was planned for.
    pub(crate) planned_under: Arc<Catalog>,
    ahead: VecDeque<Batch>,
    rest: Option<QueryHandle>,
    fetch_row_count: usize,
}

impl QueryLoop {
    /// Over `rows`, and then those of `rest`, which `host` has just begun.
    pub(crate) fn new(rows: Rows, rest: Option<QueryHandle>, host: &dyn Host) -> QueryLoop {
        let planned_under = host.catalog().clone();
        QueryLoop {
            rows,
            planned_under,
            ahead: VecDeque::new(),
            rest,
            fetch_row_count: FIRST_FETCH_ROW_COUNT,
        }
    }

    pub(crate) async fn next(&mut self, host: &mut dyn Host) -> Result<Option<Vec<Datum>>> {
        loop {
            if let Some(row) = self.rows.next().await? {
                return Ok(Some(row));
            }
            if self.ahead.is_empty() {
                self.fetch(host).await?;
            }
            let Some(batch) = self.ahead.pop_front() else { return Ok(None) };
            self.rows.go_on_with(batch);
        }
    }

    async fn fetch(&mut self, host: &mut dyn Host) -> Result<()> {
        let mut wanted = std::mem::replace(&mut self.fetch_row_count, LATER_FETCH_ROW_COUNT);
        while wanted > 0
            && let Some(rest) = &self.rest
        {
            match host.pull(rest.clone()).await? {
                Some(batch) => {
                    wanted = wanted.saturating_sub(batch.row_count);
                    self.ahead.push_back(batch);
                }
                None => self.rest = None,
            }
        }
        Ok(())
    }
}

impl Call<'_> {
    pub(crate) async fn begin_query_loop(&mut self, source: &Source) -> Result<QueryLoop> {
        if let Source::Static(id) = source {
            let mut fragment = self.take_fragment(*id, None)?;
            let values = fragment.values(&self.own.slots);
            let opened = self.open_query(&mut fragment.statement, values).await;
            self.put_back(*id, fragment);
            return opened;
        }
        let (mut statements, values) = self.statements_of(source).await?;
        let opened = match &mut statements[..] {
            [one] => self.open_query(one, values).await?,
            _ => QueryLoop::new(Rows::of(self.run_statements(statements, values).await?)?, None, self.host),
        };
        self.follow_catalog();
        Ok(opened)
    }

    async fn open_query(&mut self, statement: &mut Statement, values: Vec<Datum>) -> Result<QueryLoop> {
        let from = self.location();
        let opened = self.host.open(statement, values, from).await;
        let (output, rest) = opened.map_err(|error| {
            with_context(error, format_args!("SQL statement \"{}\"", statement.parsed.text))
        })?;
        Ok(QueryLoop::new(Rows::of(output)?, rest, self.host))
    }
}
