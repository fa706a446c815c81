//! Compiles Lua. The feature `vendored` of `mlua-sys` would also fetch LuaJIT.

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    lua_src::Build::new().build(lua_src::Lua51).print_cargo_metadata();
}
