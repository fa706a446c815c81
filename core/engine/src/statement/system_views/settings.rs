//! The rows of `pg_settings`, and the values of `current_setting()`.

use crate::state::identity;
use crate::state::settings::setting::{Context, Kind, Setting, Value};
use crate::state::settings::{Settings, table};
use crate::statement::environment::StatementEnvironment;
use crate::statement::system_views::{ViewRows, array, opt, text};
use orrery_base::Result;
use orrery_types::SqlType;
use orrery_types::catalog::access::SUPERUSER_SETTINGS;
use orrery_types::datum::Datum;

pub(crate) fn shown_settings(environment: &StatementEnvironment) -> Result<ViewRows> {
    let row = |setting: &Setting| {
        let value = setting.value(&environment.settings, Some(&environment.db));
        Ok(vec![text(setting.name), opt(value.map(Value::shown))])
    };
    let custom = environment.settings.custom_values().map(|(name, value)| Ok(vec![text(name), text(value)]));
    let derived = identity::DERIVED.map(|name| {
        Ok(vec![text(name), text(identity::shown(&environment.catalog, &environment.settings, name))])
    });
    table::all()
        .filter(|setting| setting.context != Context::Unlisted && !identity::DERIVED.contains(&setting.name))
        .map(row)
        .chain(derived)
        .chain(environment.modes.shown().map(|(name, value)| Ok(vec![text(name), text(value)])))
        .chain(custom)
        .collect()
}

pub(crate) fn setting_rows(environment: &StatementEnvironment) -> ViewRows {
    let defaults = Settings::default();
    let row = |setting: &Setting| {
        let value = |settings: &Settings| {
            if identity::DERIVED.contains(&setting.name) {
                return identity::shown(&environment.catalog, settings, setting.name);
            }
            setting.value(settings, Some(&environment.db)).map(Value::in_base_unit).unwrap_or_default()
        };
        let (now, default) = (value(&environment.settings), value(&defaults));
        let source = if now == default { "default" } else { "session" };
        let choices = match setting.kind {
            Kind::Enum(words) => array(SqlType::Text, words.iter().map(text)),
            _ => Datum::Null,
        };
        vec![
            text(setting.name),
            text(now),
            opt(setting.kind.unit()),
            text(setting.category),
            text(setting.description),
            Datum::Null,
            text(if SUPERUSER_SETTINGS.contains(&setting.name) {
                "superuser"
            } else {
                setting.context.name()
            }),
            text(setting.kind.type_name()),
            text(source),
            opt(setting.range.map(|it| it.0.to_string())),
            opt(setting
                .range
                .map(|it| if it.1 < f64::MAX { it.1.to_string() } else { "1.79769e+308".to_owned() })),
            choices,
            text(&default),
            text(&default),
            Datum::Null,
            Datum::Null,
            Datum::Bool(false),
        ]
    };
    table::listed().into_iter().map(row).collect()
}
