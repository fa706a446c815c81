//! The values of self-tuning's settings. ALTER SYSTEM sets them for the database and stores them in its file;
//! a session may override the switches for its own statements.

use super::values::{boolean, invalid, on_off};
use orrery_base::{Result, stored};

/// The values of `orrery.tuning`, in the order of their codes.
pub(super) const MODES: &[&str] = &["off", "advise", "auto"];
const MODE_BITS: u8 = 0b11;
const HIDE_BIT: u8 = 1 << 7;

/// One of self-tuning's settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TuningSetting {
    Mode,
    Feature(Feature),
    Monitor(MonitorPart),
    HideIndexes,
    Space,
    BuildTimeout,
    Model,
}

impl TuningSetting {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            TuningSetting::Mode => "orrery.tuning",
            TuningSetting::Feature(Feature::Log) => "orrery.tuning_log",
            TuningSetting::Feature(Feature::Guard) => "orrery.tuning_guard",
            TuningSetting::Feature(Feature::Indexes) => "orrery.tuning_indexes",
            TuningSetting::Feature(Feature::Estimates) => "orrery.tuning_estimates",
            TuningSetting::Feature(Feature::Network) => "orrery.tuning_network",
            TuningSetting::Monitor(MonitorPart::History) => "orrery.tuning_history",
            TuningSetting::Monitor(MonitorPart::Alerts) => "orrery.tuning_alerts",
            TuningSetting::Monitor(MonitorPart::WarmUp) => "orrery.tuning_warm_up",
            TuningSetting::Monitor(MonitorPart::QuietHours) => "orrery.tuning_quiet_hours",
            TuningSetting::Monitor(MonitorPart::Memory) => "orrery.tuning_memory",
            TuningSetting::HideIndexes => "orrery.tuning_hide_indexes",
            TuningSetting::Space => "orrery.tuning_space",
            TuningSetting::BuildTimeout => "orrery.tuning_build_timeout",
            TuningSetting::Model => "orrery.tuning_model",
        }
    }

    pub(crate) fn named(name: &str) -> Option<TuningSetting> {
        let others = [Self::Mode, Self::HideIndexes, Self::Space, Self::BuildTimeout, Self::Model];
        Feature::ALL
            .map(Self::Feature)
            .into_iter()
            .chain(others)
            .chain(MonitorPart::ALL.map(Self::Monitor))
            .find(|it| it.name() == name)
    }

    /// Its bits in [`Switches`]; none if it is not a switch.
    const fn mask(self) -> u8 {
        match self {
            TuningSetting::Mode => MODE_BITS,
            TuningSetting::HideIndexes => HIDE_BIT,
            TuningSetting::Feature(feature) => feature as u8,
            TuningSetting::Space
            | TuningSetting::BuildTimeout
            | TuningSetting::Model
            | TuningSetting::Monitor(_) => 0,
        }
    }

    /// Whether a session may override it.
    pub(super) const fn is_switch(self) -> bool {
        self.mask() != 0
    }
}

/// A part of the monitor. Its switch holds for the whole database. The value is its stored bit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MonitorPart {
    History = 1,
    Alerts = 2,
    WarmUp = 4,
    QuietHours = 8,
    Memory = 16,
}

impl MonitorPart {
    const ALL: [MonitorPart; 5] = [Self::History, Self::Alerts, Self::WarmUp, Self::QuietHours, Self::Memory];
}

/// A feature of self-tuning that has its own switch. The value is its bit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Feature {
    Log = 1 << 2,
    Guard = 1 << 3,
    Indexes = 1 << 4,
    Estimates = 1 << 5,
    Network = 1 << 6,
}

stored!(
    enum Feature {
        Log,
        Guard,
        Indexes,
        Estimates,
        Network,
    }
);

impl Feature {
    pub(crate) const ALL: [Feature; 5] =
        [Feature::Log, Feature::Guard, Feature::Indexes, Feature::Estimates, Feature::Network];

    /// The end of its setting's name.
    pub(crate) fn name(self) -> &'static str {
        &TuningSetting::Feature(self).name()["orrery.tuning_".len()..]
    }
}

/// The mode in the two lowest bits, a bit for each [`Feature`], and one for hiding indexes. The byte is stored in the file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Switches(pub(crate) u8);

impl Switches {
    /// `advise` mode with all features on.
    pub(crate) const DEFAULT: Switches = Switches(0b1111_1101);

    /// Those of a file. One from before indexes were hidden keeps them visible if it is in `auto`: its migrations may name them.
    pub(crate) fn from_saved(byte: u8) -> Switches {
        Switches(if Switches(byte).is_auto() { byte } else { byte | HIDE_BIT })
    }

    pub(crate) fn hides_indexes(self) -> bool {
        self.0 & HIDE_BIT != 0
    }

    pub(crate) fn is_off(self) -> bool {
        self.0 & MODE_BITS == 0
    }

    pub(crate) fn is_auto(self) -> bool {
        self.0 & MODE_BITS == 2
    }

    /// The same features in `advise` mode, even if tuning is off.
    pub(crate) fn for_advice(self) -> Switches {
        Switches(self.0 & !MODE_BITS | 1)
    }

    /// Whether a feature is active. Every feature except the estimates needs the plan log.
    pub(crate) fn has(self, feature: Feature) -> bool {
        let needed = feature as u8 | if feature == Feature::Estimates { 0 } else { Feature::Log as u8 };
        !self.is_off() && self.0 & needed == needed
    }

    /// A switch as SHOW prints it.
    pub(crate) fn show(self, switch: TuningSetting) -> String {
        match switch {
            TuningSetting::Mode => {
                MODES.get(usize::from(self.0 & MODE_BITS)).copied().unwrap_or_default().to_owned()
            }
            _ => on_off(self.0 & switch.mask() != 0),
        }
    }
}

/// The switches that a session overrides, and their values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Overrides {
    mask: u8,
    bits: u8,
}
orrery_base::stored!(Overrides { mask, bits });

impl Overrides {
    /// Overrides one switch with its default value.
    pub(crate) fn to_default(switch: TuningSetting) -> Overrides {
        Overrides { mask: switch.mask(), bits: Switches::DEFAULT.0 & switch.mask() }
    }

    /// Sets an override, or removes it if `value` is `None`. Errors: 22023.
    pub(crate) fn set(&mut self, switch: TuningSetting, value: Option<&str>) -> Result<()> {
        let (name, mask) = (switch.name(), switch.mask());
        let bits = match value {
            None => 0,
            Some(word) if switch == TuningSetting::Mode => {
                let code = MODES.iter().position(|it| it.eq_ignore_ascii_case(word));
                code.ok_or_else(|| invalid(name, word).with_hint("Available values: off, advise, auto."))?
                    as u8
            }
            Some(word) => mask * u8::from(boolean(name, word)?),
        };
        self.mask = if value.is_some() { self.mask | mask } else { self.mask & !mask };
        self.bits = self.bits & !mask | bits;
        Ok(())
    }

    /// Applies the overrides to the database's switches.
    pub(crate) fn over(self, switches: Switches) -> Switches {
        Switches(switches.0 & !self.mask | self.bits)
    }
}
