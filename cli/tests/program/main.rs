//! The program `orrery`, run as its users run it.

mod common;
mod export;
mod files;
mod hints;
mod import;
mod index_methods;
mod log;
mod model;
mod old_definitions;
mod released;
mod replay;
mod scripts;
mod server;
mod shell;
mod terminal;
mod verbs;
mod workload;
