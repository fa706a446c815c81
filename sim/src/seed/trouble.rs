//! The troubles of a run: which it has, when they come, and which errors they make legal.

use super::Run;
use crate::disk::{Disk, DiskFaults};
use crate::injure::Injury;
use crate::knobs::Knobs;
use crate::workload::kv::Legal;
use orrery_base::rng::Rng;

/// What a shrinker may turn off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// Failing and short requests.
    Faults,
    /// The full disk.
    Full,
    /// Damage to files.
    Damage,
    /// `buggify!` points.
    Buggify,
    /// Dropped tasks.
    Drops,
    /// Checkpoints.
    Checkpoints,
    /// Slow disks.
    Latency,
    /// A clock that is set.
    Clock,
}

impl Trouble {
    /// All of them, with the names that the command line takes.
    pub const ALL: &'static [(Trouble, &'static str)] = &[
        (Trouble::Faults, "faults"),
        (Trouble::Full, "full"),
        (Trouble::Damage, "damage"),
        (Trouble::Buggify, "buggify"),
        (Trouble::Drops, "drops"),
        (Trouble::Checkpoints, "checkpoints"),
        (Trouble::Latency, "latency"),
        (Trouble::Clock, "clock"),
    ];
}

impl Run {
    pub(super) fn let_space_come_and_go(&mut self) {
        if !self.knobs.fills_up || !self.rng.chance(1, 200) {
            return;
        }
        let faults = &mut self.sim.disk.faults;
        if faults.capacity_bytes == u64::MAX {
            let free = self.rng.below(100_000);
            self.sim.disk.faults.capacity_bytes = self.sim.disk.used_bytes() + free;
            self.sim.event("disk", format_args!("has {free} bytes left"));
        } else {
            faults.capacity_bytes = u64::MAX;
            self.sim.event("disk", format_args!("has space again"));
        }
    }

    pub(super) fn injure(&mut self, how: impl Fn(Injury, &mut Disk, &mut Rng) -> bool) {
        let Some(injury) = self.knobs.injury.filter(|_| !self.injured) else { return };
        if how(injury, &mut self.sim.disk, &mut self.rng) {
            self.injured = true;
            self.damaged = injury.may_refuse();
            self.sim.event("disk", format_args!("{injury:?}"));
        }
    }

    pub(super) fn set_faults(&mut self, on: bool) {
        let quiet = DiskFaults {
            sector_bytes: self.knobs.faults.sector_bytes,
            short_per_mille: self.knobs.faults.short_per_mille,
            copies_on_write: self.knobs.faults.copies_on_write,
            ..Default::default()
        };
        orrery_base::task::lock(&self.objects.0).error_per_mille = if self.legal(on).io { 20 } else { 0 };
        self.sim.disk.faults = if on { self.knobs.faults.clone() } else { quiet };
    }

    pub(super) fn legal(&self, faults_on: bool) -> Legal {
        let faults = &self.knobs.faults;
        let rates = faults.read_error_per_mille + faults.write_error_per_mille + faults.sync_error_per_mille;
        Legal {
            io: faults_on && rates > 0,
            full: self.knobs.fills_up,
            damage: self.damaged,
            drops: self.knobs.drop_per_mille > 0,
            ..Legal::default()
        }
    }

    /// Whether the disk does all that it is asked for, in its own time.
    pub(super) fn is_disk_sound(&self) -> bool {
        let faults = &self.knobs.faults;
        let rates = faults.read_error_per_mille + faults.write_error_per_mille + faults.sync_error_per_mille;
        rates == 0 && !self.knobs.fills_up && self.knobs.injury.is_none()
    }

    /// Somebody sets the clock, forwards or back.
    pub(super) fn maybe_set_clock(&mut self) {
        let step_max = self.knobs.clock_step_micros_max;
        if step_max == 0 || !self.rng.chance(1, 300) {
            return;
        }
        let (now, step) = (self.sim.now(), self.rng.below(step_max));
        let is_back = self.rng.chance(1, 2);
        self.sim.set_clock(if is_back { now - step } else { now + step });
        self.count("sim: clock set", 1);
    }
}

pub(crate) fn turn_off(knobs: &mut Knobs, without: &[Trouble]) {
    for trouble in without {
        match trouble {
            Trouble::Faults => {
                let DiskFaults { sector_bytes, copies_on_write, .. } = knobs.faults;
                knobs.faults = DiskFaults { sector_bytes, copies_on_write, ..Default::default() };
            }
            Trouble::Full => knobs.fills_up = false,
            Trouble::Damage => knobs.injury = None,
            Trouble::Buggify => knobs.buggify_per_mille = 0,
            Trouble::Drops => knobs.drop_per_mille = 0,
            Trouble::Checkpoints => {}
            Trouble::Latency => knobs.pace.slow_per_mille = 0,
            Trouble::Clock => knobs.clock_step_micros_max = 0,
        }
    }
}
