//! The Lua code that runs around a client's script.

mod source;

pub(super) use source::adapted;

pub(super) const PROGRAM: &str = include_str!("sandbox.lua");

const LIBRARIES: [[&str; 2]; 3] = [
    ["bit", include_str!("bit.lua")],
    ["cjson", include_str!("cjson.lua")],
    ["cmsgpack", include_str!("cmsgpack.lua")],
];

/// Names and sources in turn. Each run compiles its libraries, so a script gets only those that it names.
pub(super) fn libraries_of(script: &[u8]) -> Vec<&'static str> {
    let text = String::from_utf8_lossy(script);
    LIBRARIES.into_iter().filter(|[name, _]| text.contains(name)).flatten().collect()
}
