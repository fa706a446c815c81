//! `moddatetime`: a trigger function that notes when a row was last updated. The binder writes it for each trigger.

use super::Extension;

pub const FUNCTION: &str = "moddatetime";

pub static EXTENSION: Extension = Extension {
    bound_elsewhere: FUNCTION,
    ..Extension::new("moddatetime", "1.0", "a trigger that keeps the time of a row's last update")
};
