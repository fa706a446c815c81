//! Holding the search to an outline, or away from one choice: what is not wanted costs what a method that is switched off does.

use super::Planner;
use super::cost::switched;
use super::fingerprint::{mix, of_text};
use super::paths::{EquiJoin, Lookup, Path, PathOp};
use crate::Outline;
use crate::logical::ColumnId;
use orrery_types::catalog::Table;
use std::rc::Rc;

#[derive(Default)]
pub(super) enum Steering {
    #[default]
    Free,
    Only(Outline),
    Without(u64),
}

impl Planner {
    /// A way into a table or a join, at the price that the steering puts on it.
    pub(super) fn steered(&self, mut path: Path) -> Rc<Path> {
        let is_wanted = match &self.steering {
            Steering::Free => true,
            Steering::Only(outline) => self.choice(&path).is_some_and(|it| outline.choices().contains(&it)),
            Steering::Without(choice) => self.choice(&path) != Some(*choice),
        };
        path.startup += switched(is_wanted);
        path.total += switched(is_wanted);
        Rc::new(path)
    }

    /// Adds the choices of a candidate and of all below it.
    pub(super) fn choices(&self, path: &Path, into: &mut Vec<u64>) {
        into.extend(self.choice(path));
        path.inputs().into_iter().for_each(|input| self.choices(input, into));
    }

    /// What was chosen at its top, if there was anything to choose.
    fn choice(&self, path: &Path) -> Option<u64> {
        let way =
            |table: &Table, index: Option<usize>| index.map_or(0, |it| of_text(&table.indexes[it].name));
        let join = |method, left: &Path, right| mix(mix(method, self.relations(left)), right);
        Some(match &path.op {
            PathOp::Access(it) => {
                let how = u64::from(it.reverse)
                    + 2 * u64::from(it.bounds.is_unbounded())
                    + 4 * u64::from(it.bounds.nearest.is_some());
                mix(mix(self.relations(path), way(&it.table, it.index)), how)
            }
            PathOp::Equi(EquiJoin { left, right, sorted, .. }) => {
                join(1 + u64::from(*sorted), left, self.relations(right))
            }
            PathOp::Loop { left, right, .. } => join(3, left, self.relations(right)),
            PathOp::Lookup(Lookup { outer, table, columns, index, .. }) => {
                join(4, outer, mix(self.relation(table, columns), way(table, *index)))
            }
            _ => return None,
        })
    }

    /// A hash of the relations below, in whatever order they are joined.
    fn relations(&self, path: &Path) -> u64 {
        let below = path.inputs().into_iter().fold(0, |sum: u64, it| sum.wrapping_add(self.relations(it)));
        match &path.op {
            PathOp::Access(it) => self.relation(&it.table, &it.columns),
            PathOp::Lookup(it) => below.wrapping_add(self.relation(&it.table, &it.columns)),
            // Whether groups are formed before a join is a choice, too.
            PathOp::Aggregate { .. } | PathOp::Distinct { .. } => mix(below, 1),
            _ if below == 0 => 1,
            _ => below,
        }
    }

    /// A table, and which of its mentions in the statement. Not its occurrence: binding an index's expressions adds some.
    fn relation(&self, table: &Table, columns: &[(usize, ColumnId)]) -> u64 {
        let occurrence = columns.iter().find_map(|it| self.columns[it.1].origin).map_or(0, |it| it.0);
        let earlier = self.scanned.iter().filter(|it| it.0 == table.id && it.1 < occurrence).count();
        mix(table.id.0.into(), earlier as u64)
    }
}

impl Path {
    fn inputs(&self) -> Vec<&Path> {
        match &self.op {
            PathOp::Access(_)
            | PathOp::Values { .. }
            | PathOp::Series { .. }
            | PathOp::VirtualScan { .. }
            | PathOp::Working { .. } => Vec::new(),
            PathOp::Filter { input, .. }
            | PathOp::Extend { input, .. }
            | PathOp::Window { input, .. }
            | PathOp::Aggregate { input, .. }
            | PathOp::Sort { input, .. }
            | PathOp::LockRows { input, .. }
            | PathOp::Limit { input, .. }
            | PathOp::Distinct { input, .. }
            | PathOp::Lookup(Lookup { outer: input, .. }) => vec![input],
            PathOp::Equi(EquiJoin { left, right, .. })
            | PathOp::Loop { left, right, .. }
            | PathOp::Apply { left, right, .. } => vec![left, right],
            PathOp::With { shared: (shared, _), body: (body, _), .. } => vec![shared, body],
            PathOp::Recursive { anchor, step, .. } => vec![&anchor.0, &step.0],
            PathOp::Append { inputs, .. } => inputs.iter().map(|it| &*it.0).collect(),
        }
    }
}
