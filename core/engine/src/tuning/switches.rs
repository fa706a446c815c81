//! Self-tuning's settings. The database has them all (ALTER SYSTEM), and keeps them; a session may set the switches for its own statements.

use super::Tuner;
use crate::session::settings::{
    MEMORY_UNITS, TIME_UNITS, boolean, bytes, in_units, invalid, milliseconds, on_off,
};
use orrery_base::stored;
use orrery_base::{Error, Result, SqlState};
use orrery_learn::Network;
use orrery_learn::trust::Trust;
use std::sync::atomic::Ordering;

const MODE: &str = "orrery.tuning";
const SPACE: &str = "orrery.tuning_space";
const BUILD_TIMEOUT: &str = "orrery.tuning_build_timeout";
const MODEL: &str = "orrery.tuning_model";
const MODES: &[&str] = &["off", "advise", "auto"];
const MODE_BITS: u8 = 0b11;

/// Names, what they are for, and the words that they take where those are not `on` and `off`; `None`: the database's alone.
pub(crate) const SETTINGS: [(&str, &str, Option<&[&str]>); 9] = [
    (MODE, "Whether the database tunes itself; auto builds and drops indexes, too.", Some(MODES)),
    (Part::Log.setting(), "Whether plans are logged, and the log is kept in the file.", Some(&[])),
    (Part::Guard.setting(), "Whether a plan that measures worse than the one before goes back.", Some(&[])),
    (Part::Indexes.setting(), "Whether statements count for advice on indexes.", Some(&[])),
    (Part::Estimates.setting(), "Whether estimates of rows learn from what was counted.", Some(&[])),
    (Part::Network.setting(), "Whether the learned cost model is scored, and may choose plans.", Some(&[])),
    (SPACE, "What indexes that are made by themselves may take; 0: as much as the tables.", None),
    (BUILD_TIMEOUT, "How long building one may keep a table's writers waiting.", None),
    (MODEL, "The learned cost model: a trained one's file, in hexadecimal.", None),
];

/// What can be switched off by itself. The value is its bit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    Log = 1 << 2,
    Guard = 1 << 3,
    Indexes = 1 << 4,
    Estimates = 1 << 5,
    Network = 1 << 6,
}
stored!(
    enum Part {
        Log,
        Guard,
        Indexes,
        Estimates,
        Network,
    }
);

impl Part {
    pub(super) const ALL: [Part; 5] = [Part::Log, Part::Guard, Part::Indexes, Part::Estimates, Part::Network];

    const fn setting(self) -> &'static str {
        match self {
            Part::Log => "orrery.tuning_log",
            Part::Guard => "orrery.tuning_guard",
            Part::Indexes => "orrery.tuning_indexes",
            Part::Estimates => "orrery.tuning_estimates",
            Part::Network => "orrery.tuning_network",
        }
    }

    pub(super) fn name(self) -> &'static str {
        &self.setting()[MODE.len() + 1..]
    }
}

/// The mode in the two lowest bits, and a bit for each [`Part`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Switches(pub(super) u8);

impl Switches {
    pub(super) const DEFAULT: Switches = Switches(0b111_1101);

    pub(super) fn is_off(self) -> bool {
        self.0 & MODE_BITS == 0
    }

    pub(super) fn is_auto(self) -> bool {
        self.0 & MODE_BITS == 2
    }

    /// The same parts, even if it is off.
    pub(super) fn for_advice(self) -> Switches {
        Switches(self.0 & !MODE_BITS | 1)
    }

    /// All parts but the estimates live on the log.
    pub(super) fn has(self, part: Part) -> bool {
        let needed = part as u8 | if part == Part::Estimates { 0 } else { Part::Log as u8 };
        !self.is_off() && self.0 & needed == needed
    }
}

/// The switches that were set, and to what.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Overrides {
    mask: u8,
    bits: u8,
}

impl Overrides {
    /// `false` if no switch has this name. Errors: 22023; 55P02 for a setting of the database's alone.
    pub(crate) fn set(&mut self, name: &str, value: Option<&str>) -> Result<bool> {
        if [SPACE, BUILD_TIMEOUT, MODEL].contains(&name) {
            let message = format!("parameter \"{name}\" cannot be changed for a session");
            let hint = format!("use ALTER SYSTEM SET {name}");
            return Err(Error::new(SqlState::CANT_CHANGE_RUNTIME_PARAM, message).with_hint(hint));
        }
        let Some(mask) = mask_of(name) else { return Ok(false) };
        let bits = match value {
            None => 0,
            Some(word) if mask == MODE_BITS => {
                let place = MODES.iter().position(|it| it.eq_ignore_ascii_case(word));
                place.ok_or_else(|| invalid(name, word).with_hint("Available values: off, advise, auto."))?
                    as u8
            }
            Some(word) => mask * u8::from(boolean(name, word)?),
        };
        self.mask = if value.is_some() { self.mask | mask } else { self.mask & !mask };
        self.bits = self.bits & !mask | bits;
        Ok(true)
    }

    /// As SHOW has a switch, where the database has its defaults.
    pub(crate) fn show(self, name: &str) -> Option<String> {
        shown(self.over(Switches::DEFAULT), name)
    }

    fn over(self, switches: Switches) -> Switches {
        Switches(switches.0 & !self.mask | self.bits)
    }
}

/// What the indexes that are built by themselves may cost.
#[derive(Clone, Copy, Debug)]
pub(super) struct Budget {
    /// 0: as many as the tables have.
    pub(super) bytes: u64,
    /// 0: there is no limit.
    pub(super) build_ms: u64,
}
stored!(Budget { bytes, build_ms });

impl Default for Budget {
    fn default() -> Self {
        Budget { bytes: 0, build_ms: 10_000 }
    }
}

impl Tuner {
    /// Those of a session.
    pub(crate) fn switches(&self, own: Overrides) -> Switches {
        own.over(Switches(self.switches.load(Ordering::Relaxed)))
    }

    /// SHOW; `None` if it is none of [`SETTINGS`].
    pub(crate) fn show(&self, own: Overrides, name: &str) -> Option<String> {
        match name {
            SPACE => Some(in_units(self.state().budget.bytes >> 10, MEMORY_UNITS)),
            BUILD_TIMEOUT => Some(in_units(self.state().budget.build_ms, TIME_UNITS)),
            MODEL => Some(if self.state().model.is_some() { "own" } else { "shipped" }.to_owned()),
            _ => shown(self.switches(own), name),
        }
    }

    /// ALTER SYSTEM; `false` if it is none of [`SETTINGS`]. `None`: the default. Errors: 22023.
    pub(crate) fn set(&self, name: &str, value: Option<&str>) -> Result<bool> {
        match (name, value) {
            (SPACE, None | Some("0")) => self.state().budget.bytes = 0,
            (SPACE, Some(value)) => self.state().budget.bytes = bytes(name, value)? as u64,
            (BUILD_TIMEOUT, None) => self.state().budget.build_ms = Budget::default().build_ms,
            (BUILD_TIMEOUT, Some(value)) => self.state().budget.build_ms = milliseconds(name, value)?,
            (MODEL, _) => self.set_model(value.map(from_hexadecimal).transpose()?)?,
            _ => {
                let Some(mask) = mask_of(name) else { return Ok(false) };
                let mut change = Overrides { mask, bits: Switches::DEFAULT.0 & mask };
                if value.is_some() {
                    change.set(name, value)?;
                }
                // What was said by hand of the part's trust ends here.
                for part in [Part::Estimates, Part::Network].into_iter().filter(|it| *it as u8 == mask) {
                    self.state().trust(part).is_by_hand = false;
                }
                self.switches.update(Ordering::Relaxed, Ordering::Relaxed, |it| change.over(Switches(it)).0);
            }
        }
        Ok(true)
    }

    /// A new network begins in shadow. It may have been trained on the statements that are logged by now.
    fn set_model(&self, model: Option<Vec<u8>>) -> Result<()> {
        model.as_deref().map(Network::from_bytes).transpose()?;
        for logged in self.statements.list() {
            logged.record().tuned.is_known_to_model =
                model.is_some() && !orrery_learn::is_held_out(logged.id);
        }
        let mut state = self.state();
        (state.model, state.network, state.calibration) = (model, None, None);
        state.network_trust = Trust::new(false);
        self.replan();
        Ok(())
    }
}

fn mask_of(name: &str) -> Option<u8> {
    let part = || Part::ALL.into_iter().find(|it| it.setting() == name).map(|it| it as u8);
    if name == MODE { Some(MODE_BITS) } else { part() }
}

fn shown(switches: Switches, name: &str) -> Option<String> {
    Some(match mask_of(name)? {
        MODE_BITS => (*MODES.get(usize::from(switches.0 & MODE_BITS))?).to_owned(),
        mask => on_off(switches.0 & mask != 0),
    })
}

fn from_hexadecimal(text: &str) -> Result<Vec<u8>> {
    let digits: Option<Vec<u32>> =
        text.chars().filter(|it| !it.is_whitespace()).map(|it| it.to_digit(16)).collect();
    let digits = digits.filter(|it| it.len() % 2 == 0).ok_or_else(|| {
        let message = format!("parameter \"{MODEL}\" takes the bytes of a model's file, in hexadecimal");
        Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
    })?;
    Ok(digits.chunks(2).map(|pair| (pair[0] * 16 + pair[1]) as u8).collect())
}
