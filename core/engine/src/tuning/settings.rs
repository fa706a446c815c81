//! ALTER SYSTEM and SHOW for self-tuning's database-wide settings.

use super::Tuner;
use super::directives::Directive;
use crate::state::database::DatabaseState;
use crate::state::settings::setting::Value;
use crate::state::settings::tuning::{Feature, Overrides, Switches, TuningSetting};
use crate::state::settings::values::{boolean, bytes, milliseconds, on_off};
use crate::state::tuning_hooks::TuningHooks as _;
use orrery_base::Cx;
use orrery_base::{Error, Result, SqlState, stored};
use orrery_learn::Network;
use orrery_learn::trust::Trust;
use std::sync::atomic::Ordering;

/// The limits for automatic indexes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Budget {
    /// The space limit; 0 means as much as the tables use.
    pub(super) bytes: u64,
    /// The build timeout; 0 means none.
    pub(super) build_ms: u64,
}
stored!(Budget { bytes, build_ms });

impl Tuner {
    /// The database's value of a setting, as SHOW prints it.
    pub(super) fn show(&self, setting: TuningSetting) -> String {
        match setting {
            TuningSetting::Monitor(part) => on_off(self.monitor().is_on(part)),
            TuningSetting::Space => Value::Bytes(self.state().budget.bytes).shown(),
            TuningSetting::BuildTimeout => Value::Milliseconds(self.state().budget.build_ms).shown(),
            TuningSetting::Model => if self.state().model.is_some() { "own" } else { "shipped" }.to_owned(),
            TuningSetting::Mode | TuningSetting::Feature(_) | TuningSetting::HideIndexes => {
                self.switches(Overrides::default()).show(setting)
            }
        }
    }

    /// Runs ALTER SYSTEM. Errors: 22023, those of a commit.
    pub(super) async fn alter(
        &self,
        db: &DatabaseState,
        cx: &Cx,
        setting: TuningSetting,
        value: Option<&str>,
    ) -> Result<()> {
        // A trial on a blank tuner keeps an invalid value from being stored.
        Tuner::new(Default::default()).set(setting, value)?;
        let mut directives =
            vec![Directive::Setting { name: setting.name().to_owned(), value: value.map(str::to_owned) }];
        // Setting a feature ends a manual override of its trust.
        match setting {
            TuningSetting::Feature(feature @ (Feature::Estimates | Feature::Network)) => {
                directives.push(Directive::Trust { feature, is_trusted: None })
            }
            TuningSetting::Model => {
                directives.push(Directive::Trust { feature: Feature::Network, is_trusted: None })
            }
            _ => {}
        }
        self.direct(db, cx, directives).await?;
        if let TuningSetting::Monitor(part) = setting {
            self.monitor().forget_reverts(part);
        }
        self.apply_levels(&db.store);
        Ok(())
    }

    /// Changes the database's value in memory. `None` means the default. Errors: 22023.
    pub(super) fn set(&self, setting: TuningSetting, value: Option<&str>) -> Result<()> {
        let name = setting.name();
        match (setting, value) {
            (TuningSetting::Space, None | Some("0")) => self.state().budget.bytes = 0,
            (TuningSetting::Space, Some(value)) => self.state().budget.bytes = bytes(name, value)? as u64,
            (TuningSetting::BuildTimeout, None) => self.state().budget.build_ms = Budget::default().build_ms,
            (TuningSetting::BuildTimeout, Some(value)) => {
                self.state().budget.build_ms = milliseconds(name, value)?
            }
            (TuningSetting::Monitor(part), _) => {
                let is_on = value.map_or(Ok(true), |it| boolean(name, it))?;
                self.monitor().switch(part, is_on)
            }
            (TuningSetting::Model, _) => self.set_model(value.map(from_hexadecimal).transpose()?)?,
            (TuningSetting::Mode | TuningSetting::Feature(_) | TuningSetting::HideIndexes, _) => {
                let mut change = Overrides::to_default(setting);
                if value.is_some() {
                    change.set(setting, value)?;
                }

                self.switches.update(Ordering::Relaxed, Ordering::Relaxed, |it| change.over(Switches(it)).0);
            }
        }
        Ok(())
    }

    /// Installs a cost model, which starts in shadow mode. It may have been trained on the statements logged
    /// so far.
    fn set_model(&self, model: Option<Vec<u8>>) -> Result<()> {
        model.as_deref().map(Network::from_bytes).transpose()?;
        if self.state().model == model {
            return Ok(());
        }
        for logged in self.statements.list() {
            logged.record().history.is_known_to_model =
                model.is_some() && !orrery_learn::is_held_out(logged.id);
        }
        let mut state = self.state();
        (state.model, state.network, state.calibration) = (model, None, None);
        state.network_trust = Trust::new(false);
        self.replan();
        Ok(())
    }
}

fn from_hexadecimal(text: &str) -> Result<Vec<u8>> {
    let digits: Option<Vec<u32>> =
        text.chars().filter(|it| !it.is_whitespace()).map(|it| it.to_digit(16)).collect();
    let digits = digits.filter(|it| it.len() % 2 == 0).ok_or_else(|| {
        let name = TuningSetting::Model.name();
        let message = format!("parameter \"{name}\" takes the bytes of a model's file, in hexadecimal");
        Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
    })?;
    Ok(digits.chunks(2).map(|pair| (pair[0] * 16 + pair[1]) as u8).collect())
}
