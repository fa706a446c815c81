//! Changes of a generated column's expression.

use super::alter::At;
use super::change::Change;
use super::rewrite::{Fill, keep_all, validate};
use crate::bind::{Alter, refuse_virtual};
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{self, Name};
use orrery_types::catalog::Table;
use std::sync::Arc;

impl Change {
    /// Computes the column anew in all rows. The caller checks the foreign keys over it.
    pub(super) async fn set_expression(
        &mut self,
        at: At<'_>,
        before: &Arc<Table>,
        name: &Name,
        tree: &ast::Expr,
    ) -> Result<()> {
        let alter = Alter::new(&self.catalog, before).under(at.ctx.format);
        let ordinal = alter.column(name)?;
        if before.columns[ordinal].generated.is_none() {
            return Err(not_generated(before, name));
        }
        let expression = alter.generation(ordinal, tree)?;
        let (old, indexes) = self.drop_indexes_over(before, &[ordinal], &[])?;
        let mut new = (*old).clone();
        new.columns[ordinal].generated = Some(expression);

        let changed = Arc::new(new.clone());
        let alter = Alter::new(&self.catalog, &changed);
        let mut fills = keep_all(&old);
        let (_, value) = alter
            .generated()?
            .into_iter()
            .find(|(generated, _)| *generated == ordinal)
            .expect("the column is generated");
        fills[ordinal] = Fill::Expr(value);
        let mut checks = alter.checks()?;
        checks.retain(|(rule, _)| {
            !new.checks.iter().any(|check| check.unchecked && rule.is_check(&check.name))
        });

        let (new, _) = self.rewrite(at, &old, new, &mut fills).await?;
        self.put_altered(new.clone())?;
        validate(at.cx, at.ctx, &new, new.columns[ordinal].not_null.then_some(ordinal).as_slice(), &checks)
            .await?;
        self.index_again(at, before, &indexes).await
    }

    /// The column keeps its values, as an ordinary one.
    pub(super) fn drop_expression(&mut self, table: &Arc<Table>, name: &Name, if_exists: bool) -> Result<()> {
        let ordinal = Alter::new(&self.catalog, table).column(name)?;
        refuse_virtual([&table.columns[ordinal]].into_iter(), "DROP EXPRESSION actions")?;
        let mut new = (**table).clone();
        match new.columns[ordinal].generated.take() {
            Some(_) => self.put_altered(new),
            None if if_exists => Ok(()),
            None => Err(not_generated(table, name)),
        }
    }
}

fn not_generated(table: &Table, name: &Name) -> Error {
    Error::new(
        SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
        format!("column \"{}\" of relation \"{}\" is not a generated column", name.text, table.name),
    )
}
