//! A session's settings in the form in which they travel between the nodes of a cluster.

use super::setting::{Setting, Value};
use super::tuning::Overrides;
use super::{Settings, table};
use orrery_base::{Result, stored};
use std::collections::BTreeMap;

/// See the module.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct SettingsImage {
    shown: BTreeMap<String, String>,
    custom: BTreeMap<String, String>,
    authorization: Option<String>,
    role: Option<String>,
    tuning: Overrides,
}
stored!(SettingsImage { shown, custom, authorization, role, tuning });

impl Settings {
    pub(crate) fn image(&self) -> SettingsImage {
        let shown = |it: &Setting| Some((it.name.to_owned(), it.value(self, None).map(Value::shown)?));
        SettingsImage {
            shown: table::all().filter(|it| it.system.is_none()).filter_map(shown).collect(),
            custom: self.custom.clone(),
            authorization: self.assumed.authorization.as_deref().map(str::to_owned),
            role: self.assumed.role.as_deref().map(str::to_owned),
            tuning: self.tuning,
        }
    }

    /// A setting that this release lacks, or has fixed at another value, is left out. Errors: those of SET.
    pub(crate) fn apply_image(&mut self, image: &SettingsImage) -> Result<()> {
        for (name, value) in &image.shown {
            if self.show(name).is_ok_and(|own| own != *value) {
                self.set(name, Some(value)).or_else(|it| {
                    if it.code() == orrery_base::SqlState::CANT_CHANGE_RUNTIME_PARAM {
                        Ok(())
                    } else {
                        Err(it)
                    }
                })?;
            }
        }
        // An image cannot tell a default from the same number that was set, and only the second overrides the measured effort.
        for name in ["hnsw.ef_search", "ivfflat.probes", "maintenance_work_mem"] {
            if !self.texts.contains_key(name) {
                self.set(name, None)?;
            }
        }
        (self.custom, self.tuning) = (image.custom.clone(), image.tuning);
        self.assumed.authorization = image.authorization.as_deref().map(Into::into);
        // SET cannot change it, and the image of an older node lacks it.
        if let Some(user) = image.shown.get(Settings::SYSTEM_USER).filter(|user| !user.is_empty()) {
            self.system_user.clone_from(user);
        }
        self.assumed.role = image.role.as_deref().map(Into::into);
        Ok(())
    }
}
