//! Time travel (`AS OF SYSTEM TIME`): the statement reads an earlier MVCC snapshot in a separate transaction,
//! under the schema of that time.

use crate::state::catalog_view::Viewpoint;
use crate::state::params::Params;
use crate::state::prepared::Prepared;
use crate::state::transaction::{OwnCatalog, Scope};
use crate::statement::result::Execution;
use crate::statement::run::Running;
use orrery_base::kv::Isolation;
use orrery_base::kv::Transaction;
use orrery_base::{Error, Result, SqlState, Timestamp};
use orrery_exec::Query;
use orrery_parse as parse;
use orrery_parse::AsOf;
use orrery_plan::Statement;
use orrery_sql::bind::{self, Bound};
use orrery_types::catalog::{Entries, Index, Table};
use orrery_types::columns::datum_at;
use orrery_types::datum::Datum;
use std::sync::Arc;

impl Running<'_> {
    /// Evaluates the AS OF expression to a commit timestamp. Errors: those of the expression; 22023 and 22007
    /// if it is not a time; 0A000 if it reads tables.
    async fn time_of(&mut self, as_of: &AsOf) -> Result<Timestamp> {
        // Use the exact commit timestamp: a follower cannot know, without asking the leader, that the rest of
        // that microsecond has no commit.
        let store = &self.session.db.store;
        if store.is_following()
            && as_of.text.replace(char::is_whitespace, "").eq_ignore_ascii_case("follower_read()")
        {
            return Ok(store.published());
        }
        let raw = self.constant(&as_of.text).await?;
        let is_ago = match &raw {
            Datum::Interval(_) => true,
            Datum::Text(text) => text.trim_start().starts_with('-'),
            _ => false,
        };
        let text = &as_of.text;
        let timestamp = match is_ago {
            true => self.constant(&format!("statement_timestamp() + ({text})::interval")).await?,
            false => self.constant(&format!("({text})::timestamptz")).await?,
        };
        match timestamp {
            // Include every commit of this microsecond.
            Datum::Timestamptz(micros) if (0..i64::MAX >> 12).contains(&micros) => {
                Ok(Timestamp(Timestamp::from_micros(micros as u64 + 1).0 - 1))
            }
            _ => Err(Error::new(
                SqlState::INVALID_PARAMETER_VALUE,
                "AS OF SYSTEM TIME is not a time that can be read",
            )),
        }
    }

    async fn constant(&mut self, text: &str) -> Result<Datum> {
        let parsed = parse::statements(&format!("select {text}"))?.pop();
        let parsed = parsed.ok_or_else(|| Error::internal("a SELECT is a statement"))?;
        let catalog = crate::statement::bind::catalog(&self.session.db, self.cx, self.scope).await?;
        let catalog = self.scope.view.of(&catalog);
        let Bound::Dml(Statement::Query(plan)) = bind::bind(&parsed, &catalog, &[], self.scope.settings)?
        else {
            return Err(Error::internal("a SELECT is a query"));
        };
        if !plan.tables.is_empty() || !plan.sequences.is_empty() {
            return Err(Error::unsupported("AS OF SYSTEM TIME with an expression that is not constant"));
        }
        let ty = plan.root.fields[0].ty;
        let context = self.context(&catalog, &[], &[])?;
        let mut query = Query::open(plan, context);
        match query.next(self.cx).await? {
            Some(batch) => datum_at(&*batch.columns[0], ty, 0),
            None => Ok(Datum::Null),
        }
    }

    /// Runs a statement in a transaction of its own at the statement's time. Errors: those of
    /// [`Running::time_of`] and `orrery_store::Store::begin_at` (72000, 22023).
    pub(crate) async fn run_as_of(
        &mut self,
        as_of: &AsOf,
        prepared: &Arc<Prepared>,
        params: Params,
    ) -> Result<Execution> {
        let mut scope = self.scope_as_of(as_of).await?;
        let mut as_of_run = Running { scope: &mut scope, ..self.reborrow() };
        if let Some(number) = prepared.shard_part {
            Box::pin(as_of_run.confine_to_part(prepared, number)).await?;
        }
        Box::pin(as_of_run.prepared(prepared, params)).await
    }

    /// Begins the read-only transaction of a statement with AS OF.
    pub(crate) async fn scope_as_of(&mut self, as_of: &AsOf) -> Result<Scope> {
        let at = self.time_of(as_of).await.map_err(|error| error.at(as_of.at))?;
        let txn = self.session.db.store.begin_at(self.cx, at).await.map_err(|error| error.at(as_of.at))?;
        let mut scope = Scope {
            governor: self.scope.governor.clone(),
            txn,
            isolation: Isolation::RepeatableRead,
            read_only: true,
            settings: self.scope.settings,
            start: self.scope.start,
            own: OwnCatalog::default(),
            // Temporary tables have no history.
            view: self.session.db.views.at(Viewpoint { temporary: None, ..self.scope.view.from.clone() }),
            is_time_travel: true,
            ends_restore: false,
            is_locking: false,
            calls: Default::default(),
            guided: None,
            features: self.scope.features.clone(),
        };
        self.avoid_purged_indexes(&mut scope).await?;
        Ok(scope)
    }

    /// An erasure takes all history of a table's indexes, so earlier times are read without them.
    async fn avoid_purged_indexes(&self, scope: &mut Scope) -> Result<()> {
        let mut catalog = crate::statement::bind::catalog(&self.session.db, self.cx, scope).await?;
        let is_purged = |index: &Index| scope.txn.versions_since(index.tree).is_err();
        for table in catalog.clone().tables.values().filter(|it| it.indexes.iter().any(is_purged)) {
            let mut table = Table::clone(table);
            table
                .indexes
                .iter_mut()
                .filter(|it| is_purged(it))
                .for_each(|it| it.entries = Entries::AfterSnapshot);
            Arc::make_mut(&mut catalog).insert_table(table);
        }
        scope.own.catalog = Some(catalog);
        Ok(())
    }
}
