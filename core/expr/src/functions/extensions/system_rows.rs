//! `tsm_system_rows`: a method of TABLESAMPLE, which the binder makes from the functions of [`crate::functions::sampling`].

use super::Extension;

pub const METHOD: &str = "system_rows";

pub static EXTENSION: Extension = Extension {
    bound_elsewhere: METHOD,
    ..Extension::new("tsm_system_rows", "1.0", "samples of a given number of rows")
};
