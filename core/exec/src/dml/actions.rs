//! Works off a statement's queue of foreign-key checks and actions (FK2).

use super::referrers::{Referrers, ReferringRow};
use orrery_base::kv::{Isolation, RowLock};
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_plan::{Referrer, Related, Relations};
use orrery_types::catalog::triggers::Operation;
use orrery_types::catalog::{Action, ForeignKey, Table};
use orrery_types::datum::Datum;

use super::ahead::EventsAhead;
use super::change::RowsToChange;
use super::foreign::{Event, converted, must_be_free, must_be_one, must_refer, pick, related};
use super::tables::{TableChange, Tables};
use super::triggers::Occasion;
use super::writer::RowWriter;
use super::{Target, changed_concurrently};
use crate::query::reserve_sequences;

impl RowWriter<'_> {
    /// Works the queue off, or leaves it to the end of the statement that this one is a part of (CTE2). Errors: 23503; of actions, those of
    /// UPDATE and DELETE.
    pub(super) async fn settle(&mut self, cx: &Cx) -> Result<()> {
        if let (Some(parts), Some(referential)) = (&self.runtime.context.parts, &mut self.referential) {
            parts.leave(referential.relations, std::mem::take(&mut referential.queue));
        }
        self.work_off(cx).await
    }

    pub(super) fn enqueue(&mut self, events: impl IntoIterator<Item = Event>) {
        if let Some(referential) = &mut self.referential {
            referential.queue.extend(events);
        }
    }

    pub(super) async fn work_off(&mut self, cx: &Cx) -> Result<()> {
        let context = &self.runtime.context;
        let mut ahead = EventsAhead::default();
        while let Some(referential) = &mut self.referential {
            if ahead.is_used_up() {
                ahead = match referential.has_many_sharded_checks(context) {
                    true => Box::pin(referential.work_ahead(cx, context)).await?,
                    false => EventsAhead::unprepared(referential.queue.len()),
                };
            }
            // A trigger may have made other rows refer to the key since the search.
            let referring = ahead.take_next().filter(|_| !context.has_nested_writes());
            let Some(event) = referential.queue.pop_front() else { break };
            cx.charge(256).await?;
            if referential.is_skipped(context, &event)?
                || referential.waits(context.deferred.as_deref(), &event)?
            {
                continue;
            }
            let relations = referential.relations;
            match event {
                Event::Trigger(queued) => self.fire_queued(*queued).await?,
                // An action, a trigger or a function may have changed the row again.
                event @ Event::Refers { .. } if self.has_changed_referrers || context.has_nested_writes() => {
                    Box::pin(event.check_late(cx, context, relations, None)).await?
                }
                Event::Refers { table, key, values, .. } => {
                    let child = &related(relations, table)?.table;
                    let parent = related(relations, child.foreign_keys[key].target)?;
                    must_refer(
                        cx,
                        context,
                        child,
                        &child.foreign_keys[key],
                        (&parent.table, &parent.parts),
                        &values,
                    )
                    .await?;
                }
                Event::Repeats { table, index, values } => {
                    must_be_one(cx, context, &related(relations, table)?.table, index, &values).await?
                }
                Event::Left { table, referrer, old, new } => {
                    self.is_cascading = true;
                    let parent = related(relations, table)?;
                    self.act(cx, relations, (parent, referrer), &old, new.as_deref(), referring).await?;
                    self.is_cascading = false;
                    if new.is_some() || parent.referrers[referrer].key.on_delete == Action::SetDefault {
                        ahead.forget_searches();
                    }
                }
            }
        }
        Ok(())
    }

    /// Does ON UPDATE, or without a `new` key ON DELETE, to the rows that refer to the `old` one. `referring` are their keys, if those
    /// were searched for ahead.
    async fn act(
        &mut self,
        cx: &Cx,
        relations: &Relations,
        (parent, referrer): (&Related, usize),
        old: &[Datum],
        new: Option<&[Datum]>,
        referring: Option<Vec<Vec<u8>>>,
    ) -> Result<()> {
        let (context, Referrer { table, key }) = (&self.runtime.context, &parent.referrers[referrer]);
        let action = if new.is_some() { key.on_update } else { key.on_delete };
        let child = related(relations, *table)?;
        if matches!(action, Action::NoAction | Action::Restrict) {
            return match referring.is_some_and(|keys| keys.is_empty()) {
                true => Ok(()),
                false => must_be_free(cx, context, &parent.table, (&child.table, key), action, old).await,
            };
        }
        let target = Target::for_writing(context, &child.table, &child.generated);
        let for_child =
            |values| converted(values, &parent.table, &key.target_columns, &child.table, &key.columns);
        let Some(wanted) = for_child(old) else { return Ok(()) };
        let columns =
            if new.is_none() && !key.delete_columns.is_empty() { &key.delete_columns } else { &key.columns };
        let deletes = action == Action::Cascade && new.is_none();
        let occasion =
            Occasion::of_statement(if deletes { Operation::Delete } else { Operation::Update }, columns);
        self.begin_operation(cx, child.table.id.0, occasion).await?;
        self.set_assigned(columns.iter().copied());
        let lock = if deletes { RowLock::Update } else { RowLock::NoKeyUpdate };
        let mut referrers = Referrers::new(&target, key, &wanted, lock).with_found(referring);
        while let Some(ReferringRow { key: row_key, row, is_newer }) = referrers.next(cx).await? {
            // The snapshot has another version of it (FK3).
            if is_newer && context.txn.isolation() != Isolation::ReadCommitted {
                return Err(changed_concurrently("update"));
            }
            self.has_changed_referrers = true;
            let mut found = RowsToChange::one(row_key, row);
            let values = match (action, new) {
                (Action::Cascade, None) => {
                    self.before_change(cx, &target, &mut found, None).await?;
                    if let Some(row) = found.rows.first() {
                        self.delete(cx, &target, (&found.keys[0], row), None).await?;
                    }
                    continue;
                }
                (Action::Cascade, Some(new)) => {
                    for_child(new).ok_or_else(|| out_of_range(&child.table, key))?
                }
                (Action::SetDefault, _) => self.defaults(cx, child, columns).await?,
                _ => vec![Datum::Null; columns.len()],
            };
            let mut new_rows = found.rows.clone();
            columns.iter().zip(values).for_each(|(column, value)| new_rows[0][*column] = value);
            self.before_change(cx, &target, &mut found, Some(&mut new_rows)).await?;
            if new_rows.is_empty() {
                continue;
            }
            if let Some(root) = &child.root {
                let tables = Tables::new(context, TableChange::of_table(&child.table), Some(root));
                if Box::pin(tables.move_row(cx, self, &child.table, &found, &new_rows[0])).await? {
                    continue;
                }
            }
            self.update(cx, &target, (&child.generated, &child.checks), &found, &mut new_rows).await?;
            if action == Action::SetDefault {
                // The same value again must be there, too.
                let place = child.table.foreign_keys.iter().position(|it| it.name == key.name);
                let place = place.ok_or_else(|| Error::internal("a foreign key that is not its table's"))?;
                self.enqueue([Event::Refers {
                    table: child.table.id.0,
                    key: place,
                    values: pick(&new_rows[0], &key.columns),
                    chunk: None,
                }]);
            }
        }
        self.end_operation(cx, occasion).await
    }

    async fn defaults(&self, cx: &Cx, child: &Related, columns: &[usize]) -> Result<Vec<Datum>> {
        let mut values = Vec::with_capacity(columns.len());
        for &column in columns {
            let default = &child.defaults[column];
            reserve_sequences(cx, self.runtime, std::slice::from_ref(default), 1).await?;
            values.push(self.runtime.value(cx, default).await?);
        }
        Ok(values)
    }
}

fn out_of_range(child: &Table, key: &ForeignKey) -> Error {
    let ty = child.columns[key.columns[0]].ty;
    Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("{} out of range", ty.name()))
}
