//! Tests of the settings table.

use super::Settings;
use super::setting::Context;
use super::table;
use orrery_base::SqlState;
use std::collections::BTreeSet;

#[test]
fn set_and_show() {
    let mut settings = Settings::default();
    settings.set("TimeZone", Some("-05:30")).unwrap();
    settings.set("statement_timeout", Some("2s")).unwrap();
    settings.set("work_mem", Some("16MB")).unwrap();
    settings.set("client_encoding", Some("utf-8")).unwrap();
    assert_eq!(settings.show("timezone").unwrap(), "<+05:30>-05:30");
    assert_eq!(settings.show("statement_timeout").unwrap(), "2s");
    assert_eq!(settings.show("work_mem").unwrap(), "16MB");
}

#[test]
fn refusals_have_their_codes() {
    for (name, value, code) in [
        ("nonsense", "1", SqlState::UNDEFINED_OBJECT),
        ("orrery.nonsense", "1", SqlState::UNDEFINED_OBJECT),
        ("durability", "none", SqlState::UNDEFINED_OBJECT),
        ("work_mem", "4 cats", SqlState::INVALID_PARAMETER_VALUE),
        ("xmloption", "neither", SqlState::INVALID_PARAMETER_VALUE),
        ("memory.pool", "1GB", SqlState::CANT_CHANGE_RUNTIME_PARAM),
        ("orrery.tuning_space", "1GB", SqlState::CANT_CHANGE_RUNTIME_PARAM),
        ("idle_session_timeout", "1s", SqlState::CANT_CHANGE_RUNTIME_PARAM),
    ] {
        assert_eq!(Settings::default().set(name, Some(value)).unwrap_err().code(), code, "{name}");
    }
}

#[test]
fn connection_settings_apply_to_a_servers_client() {
    let mut settings = Settings::of_client();
    settings.set("idle_session_timeout", Some("60000")).unwrap();
    settings.set("log_min_duration_statement", Some("0")).unwrap();
    assert_eq!((settings.idle_session_timeout_ms, settings.slow_statement_ms), (60_000, Some(0)));
    assert_eq!(settings.show("idle_session_timeout").unwrap(), "1min");
    settings.set("idle_session_timeout", None).unwrap();
    settings.set("log_min_duration_statement", None).unwrap();
    assert_eq!(settings, Settings::of_client());
}

#[test]
fn names_are_unique_and_lower_case() {
    let mut names = BTreeSet::new();
    for setting in table::all() {
        assert!(names.insert(setting.name), "{} has two rows", setting.name);
        assert_eq!(setting.name, setting.name.to_ascii_lowercase());
    }
}

#[test]
fn a_rows_default_is_the_initial_value_and_what_reset_restores() {
    for initial in [Settings::default(), Settings::of_client()] {
        for setting in table::all().filter(|it| it.context != Context::Database && it.name != "durability") {
            assert_eq!(initial.show(setting.name).unwrap(), setting.default, "{}", setting.name);
            if setting.name != "transaction_isolation" {
                let mut reset = initial.clone();
                // A fact about the program cannot be reset.
                if let Err(error) = reset.set(setting.name, None) {
                    assert_eq!(error.code(), SqlState::CANT_CHANGE_RUNTIME_PARAM, "{}", setting.name);
                }
                assert_eq!(reset, initial, "{}", setting.name);
            }
        }
    }
}

/// The page's tables are generated from `pg_settings`, which omits these.
#[test]
fn the_reference_mentions_the_unlisted_settings() {
    let page = include_str!("../../../../../docs/reference/settings.md");
    for setting in table::all().filter(|setting| setting.context == Context::Unlisted) {
        assert!(page.contains(&format!("`{}`", setting.name)), "the page lacks {}", setting.name);
    }
}
