//! The server: it accepts connections, decides who comes in, keeps the databases of a directory open, and drives their tasks. The
//! protocol is `orrery_wire`'s.
//!
//! [`Server`] knows its environment through the traits of [`platform`] alone, so that it runs in a simulation as it does on a machine
//! ([`system`]). Outside `system`, `archive`, `assist`, `traces` and the reading of JWT keys: every `select!` is biased, no map is ordered by a hash, and time, threads and randomness come from
//! the platform.

mod admission;
mod alerts;
pub mod archive;
pub mod assist;
mod attach;
mod auth;
mod best_effort;
mod clients;
pub mod cluster;
mod config;
mod connection;
mod database;
mod databases;
mod descriptors;
mod host;
mod http;
mod login;
mod memory_backstop;
mod metrics;
pub mod platform;
mod post;
mod protocols;
mod roles;
mod rules;
mod runner;
mod server;
mod socket;
#[cfg(unix)]
pub mod system;
mod tenants;
mod tls;
mod traces;

pub use auth::jwt::JwtIssuer;
pub use config::{Config, LogFormat, MysqlDialect};
#[cfg(unix)]
pub use http::file_console::FileConsole;
pub use http::{RestConfig, Token};
pub use server::{Protocol, Server};
