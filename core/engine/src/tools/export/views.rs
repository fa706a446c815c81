//! Views, and functions that read relations and are checked at creation, in dependency order.

use super::syntax::{self, path};
use super::{Script, relations, routines};
use orrery_base::Result;
use orrery_parse::has_name;
use orrery_types::catalog::{Function, View, is_temporary};
use orrery_types::names;
use std::collections::BTreeSet;
use std::sync::Arc;

/// What is to be made, and the ids of what was.
struct Order {
    views: Vec<Arc<View>>,
    functions: Vec<Arc<Function>>,
    made: BTreeSet<u32>,
}

impl Script<'_> {
    /// Errors: what binding a view's text gives.
    pub(super) fn views(&mut self) -> Result<()> {
        let all = self.catalog.views.values().filter(|it| !is_temporary(&it.name));
        let views = all.chain(self.catalog.materialized.values()).cloned().collect();
        let functions = std::mem::take(&mut self.late);
        let mut order = Order { views, functions, made: BTreeSet::new() };
        for function in order.functions.clone() {
            self.late_function(&mut order, &function)?;
        }
        for view in order.views.clone() {
            self.view(&mut order, &view)?;
        }
        if !self.catalog.functions.is_empty() {
            self.out.after.push("RESET check_function_bodies".to_owned());
        }
        Ok(())
    }

    fn late_function(&mut self, order: &mut Order, function: &Function) -> Result<()> {
        if !order.made.insert(function.id) {
            return Ok(());
        }
        let is_read = |it: &&Arc<View>| has_name(&function.body, names::last(&it.name));
        for view in order.views.iter().filter(is_read).cloned().collect::<Vec<_>>() {
            self.view(order, &view)?;
        }
        self.out.after.push(routines::function_statement(self.catalog, function));
        Ok(())
    }

    /// A view after those it reads: replacing one may make it read a younger one.
    fn view(&mut self, order: &mut Order, view: &View) -> Result<()> {
        if !order.made.insert(view.id) {
            return Ok(());
        }
        let functions = order.functions.iter().filter(|it| view.depends.contains(&it.id));
        for function in functions.cloned().collect::<Vec<_>>() {
            self.late_function(order, &function)?;
        }
        let views = order.views.iter().filter(|it| view.depends.contains(&it.id));
        for read in views.cloned().collect::<Vec<_>>() {
            self.view(order, &read)?;
        }
        let catalog = self.catalog;
        self.out.after.push(syntax::view(catalog, view)?);
        if let Some(table) = catalog.table_by_id(view.id) {
            let indexes = table.indexes.iter().map(|index| relations::create_index(catalog, table, index));
            self.out.after.extend(indexes);
        }
        if view.materialized == Some(true) {
            let statements =
                if catalog.access.is_empty() { &mut self.out.after } else { &mut self.refreshes };
            statements.push(format!("REFRESH MATERIALIZED VIEW {}", path(catalog, &view.name)));
        }
        Ok(())
    }
}
