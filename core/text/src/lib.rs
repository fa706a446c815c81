//! Text search and trigrams (docs/guides/text-search.md). Vectors and queries come and go as their normal texts, which
//! [`orrery_types::text_backed`] defines. Nothing here reads the catalog: a [`Configuration`] describes itself.

pub mod collation;
mod configuration;
pub mod headline;
pub mod language;
pub mod matching;
pub mod parser;
pub mod queries;
pub mod rank;
pub mod rewrite;
pub mod substring;
pub mod trigram;
pub mod unaccent;
pub mod vectors;

pub use configuration::{Configuration, Dictionary, Lexized};
