//! CSV and JSON as people save them. What form a file has is recognised, and what can be read in two ways is refused with the option that
//! decides. `orrery import` and the SQL functions share this; messages name the options of the first, and [`error`] translates them.

pub mod columns;
pub mod convert;
pub mod copy_text;
pub mod csv;
pub mod dates;
pub mod decode;
pub mod error;
mod groups;
pub mod infer;
pub mod json;
pub mod layout;
pub mod looks;
mod numbers;
pub mod options;
pub mod rows;
