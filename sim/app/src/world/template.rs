//! A migrated database, of which each run gets a copy.

use super::World;
use crate::host::Host;
use crate::script::{Action, Origin, SETUP, Step};
use orrery_base::Result;
use orrery_base::time::Micros;
use orrery_sim::disk::Disk;

/// What a migration has left on the disks. It is a function of its steps, which a replay file therefore holds.
pub struct Template {
    pub(crate) steps: Vec<Step>,
    disks: Vec<Disk>,
    elapsed: Micros,
}

impl Template {
    /// Errors: as [`World::apply`].
    pub(crate) fn new(is_cluster: bool, steps: Vec<Step>) -> Result<Template> {
        let mut world = World::after(Origin::of_migration(is_cluster), None, &steps)?;
        for number in Vec::from_iter(world.connections.keys().copied()) {
            world.apply(Step { actor: SETUP, action: Action::Close(number) })?;
        }
        let elapsed = world.elapsed();
        Ok(Template { steps, disks: world.host.into_disks()?, elapsed })
    }

    pub(super) fn copy_to(&self, host: &mut Host) {
        host.insert_disks(&self.disks);
        // The clock must not be behind the commits on the disks.
        host.skip_to((self.elapsed + 1).next_multiple_of(1_000_000));
    }
}
