//! Compiles Lua. The feature `vendored` of `mlua-sys` would also fetch LuaJIT.

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    let lua = lua_src::Build::new().build(lua_src::Lua51);
    println!("cargo:rustc-link-search=native={}", lua.lib_dir().display());
    // GNU ld reads this library before `mlua`, which calls it, and would leave out the objects that nothing has needed so far.
    for name in lua.libs() {
        println!("cargo:rustc-link-lib=static:+whole-archive={name}");
    }
}
