//! The registry of extensions. Each describes itself in its module, and is listed in [`registry`].
//!
//! The functions that exist only after CREATE EXTENSION are kept apart from the others, so that in a database without
//! the extension they make no call ambiguous and compete with no user's function.

mod built_in;
pub mod citext;
mod cube;
mod earthdistance;
mod fuzzystrmatch;
pub mod hstore;
mod intarray;
mod ltree;
mod members;
pub mod moddatetime;
pub mod system_rows;
pub mod tablefunc;
pub mod time_series;
mod trigrams;
mod unaccent;
pub mod vectors;

pub use members::{Member, Members};

use super::Scalar;
use super::sets::SetFunction;
use orrery_types::SqlType;
use orrery_types::catalog::CatalogFormat;
use std::collections::BTreeMap;
use std::sync::LazyLock;

pub struct Extension {
    pub name: &'static str,
    /// That of PostgreSQL 15, if it ships with it.
    pub version: &'static str,
    pub comment: &'static str,
    pub availability: Availability,
    /// All that must be created before it, in the order in which CASCADE creates them.
    pub requires: &'static [&'static Extension],
    /// What CREATE EXTENSION puts into the catalog.
    pub members: &'static [Member],
    scalars: &'static [&'static [Scalar]],
    sets: &'static [SetFunction],
    /// The names of its functions that the binder rewrites, or that are written in SQL, with blanks between them.
    bound_elsewhere: &'static str,
    /// Likewise, the names of its functions that give 0A000.
    unbuilt: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Availability {
    /// It exists once the catalog has recorded it, which needs this format.
    Created(CatalogFormat),
    /// It works without being created, so a CREATE EXTENSION that cannot be recorded only gives a notice.
    BuiltIn,
    /// Dumps and frameworks ask for it, but it is neither listed nor recorded.
    Unlisted,
}

impl Extension {
    const fn new(name: &'static str, version: &'static str, comment: &'static str) -> Extension {
        Extension {
            name,
            version,
            comment,
            availability: Availability::Created(CatalogFormat::V12),
            requires: &[],
            members: &[],
            scalars: &[],
            sets: &[],
            bound_elsewhere: "",
            unbuilt: "",
        }
    }

    pub fn must_be_created(&self) -> bool {
        matches!(self.availability, Availability::Created(_))
    }

    /// Whether it has this function only in PostgreSQL.
    pub fn lacks(&self, function: &str) -> bool {
        self.unbuilt.split_whitespace().any(|name| name == function)
    }

    fn scalars(&self) -> impl Iterator<Item = &'static Scalar> + use<> {
        self.scalars.iter().copied().flatten()
    }
}

/// The numbers of functions and operators follow this order, so a new extension goes to the end.
pub fn registry() -> impl Iterator<Item = &'static Extension> {
    static MODULES: &[&Extension] = &[
        &citext::EXTENSION,
        &hstore::EXTENSION,
        &trigrams::EXTENSION,
        &unaccent::EXTENSION,
        &vectors::EXTENSION,
        &time_series::EXTENSION,
        &cube::EXTENSION,
        &earthdistance::EXTENSION,
        &fuzzystrmatch::EXTENSION,
        &intarray::EXTENSION,
        &ltree::EXTENSION,
        &system_rows::EXTENSION,
        &tablefunc::EXTENSION,
        &moddatetime::EXTENSION,
    ];
    MODULES.iter().copied().chain(built_in::EXTENSIONS)
}

pub fn named(name: &str) -> Option<&'static Extension> {
    registry().find(|extension| extension.name == name)
}

/// An extension's name, and one of its functions.
type Entry = (&'static str, &'static Scalar);

/// The functions and operators that exist only after CREATE EXTENSION.
pub fn all() -> impl Iterator<Item = Entry> {
    registry()
        .filter(|extension| extension.must_be_created())
        .flat_map(|extension| extension.scalars().map(move |function| (extension.name, function)))
}

/// The overloads of a function or operator.
pub fn scalars(name: &str) -> &'static [Entry] {
    static INDEX: LazyLock<BTreeMap<&str, Vec<Entry>>> = LazyLock::new(|| {
        let mut index: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (extension, function) in all() {
            index.entry(function.name).or_default().push((extension, function));
        }
        index
    });
    INDEX.get(name).map_or(&[], Vec::as_slice)
}

/// The extension in whose schema PostgreSQL has all functions of this name.
pub fn of_function(name: &str) -> Option<&'static Extension> {
    static INDEX: LazyLock<BTreeMap<&str, &Extension>> = LazyLock::new(|| {
        let mut index = BTreeMap::new();
        for extension in registry() {
            // An overload of a built-in function, such as `replace` of `citext`, does not make the name the extension's.
            let is_own = |name: &&str| !extension.must_be_created() || super::scalars(name).is_empty();
            let signatures = extension.scalars().chain(extension.sets.iter().map(|set| &set.signature));
            let others =
                [extension.bound_elsewhere, extension.unbuilt].into_iter().flat_map(str::split_whitespace);
            index.extend(
                signatures
                    .map(|function| function.name)
                    .filter(is_own)
                    .chain(others)
                    .map(|name| (name, extension)),
            );
        }
        index
    });
    INDEX.get(name).copied()
}

pub fn of_type(ty: SqlType) -> Option<&'static Extension> {
    registry().find(|extension| extension.members.iter().any(|member| member.ty() == Some(ty.base())))
}

/// The name of the extension whose operator an operand of this type selects.
pub fn of_operator(op: &str, operand: SqlType) -> Option<&'static str> {
    let mut overloads = scalars(op).iter();
    if let Some(extension) = of_type(operand) {
        // The built-in `||` takes a value of any type beside a text.
        let is_own = op != "||" || overloads.any(|(_, function)| function.args.contains(&operand.base()));
        return is_own.then_some(extension.name);
    }
    // If another operand has a type of the extension, that one selects the operator.
    let is_selected = |function: &Scalar| {
        function.args.first() == Some(&operand) && function.args.iter().all(|ty| of_type(*ty).is_none())
    };
    overloads.find(|(_, function)| is_selected(function)).map(|(extension, _)| *extension)
}

pub(super) fn sets() -> impl Iterator<Item = &'static SetFunction> {
    registry().flat_map(|extension| extension.sets)
}
