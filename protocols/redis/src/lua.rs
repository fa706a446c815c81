//! A Lua interpreter that runs one coroutine. Only strings cross its border, and Lua calls no Rust but the allocator and the hook.
//!
//! Lua raises errors with `longjmp`. Outside `lua_resume` only a failed allocation could raise one, so the memory limit holds only inside.
#![allow(
    unsafe_code,
    reason = "Lua's C interface; the safe wrapper `mlua` brings five more packages, and features below the engine"
)]

use crate::Bytes;
use mlua_sys::*;
use std::ffi::{CStr, c_int, c_void};

const MEMORY_BYTES_MAX: usize = 256 << 20;
/// The hook runs after so many instructions.
const SLICE_INSTRUCTION_COUNT: c_int = 1000;
/// A callback of `table.sort` or `string.gsub` cannot pause, so its slices are counted instead.
const UNPAUSED_SLICE_COUNT_MAX: usize = 20_000;

const LIBRARIES: [(&CStr, lua_CFunction); 6] = [
    (c"_G", luaopen_base),
    (c"coroutine", luaopen_coroutine),
    (c"math", luaopen_math),
    (c"string", luaopen_string),
    (c"table", luaopen_table),
    (c"utf8", luaopen_utf8),
];

unsafe extern "C" {
    fn realloc(block: *mut c_void, size: usize) -> *mut c_void;
    fn free(block: *mut c_void);
}

pub(crate) enum Stop {
    /// Its slice is over. Resume it without values.
    Paused,
    Yielded(Vec<Bytes>),
    Returned(Vec<Bytes>),
    /// It has exceeded a limit.
    Failed,
}

#[derive(Default)]
struct Usage {
    is_running: bool,
    byte_count: usize,
    bytes_max: usize,
    unpaused_slice_count: usize,
}

pub(crate) struct Lua {
    main: *mut lua_State,
    /// On the stack of `main`, which keeps it alive.
    coroutine: *mut lua_State,
    usage: *mut Usage,
}

// SAFETY: a Lua state has no ties to a thread, and this is its only owner.
unsafe impl Send for Lua {}

impl Lua {
    /// The first [`Lua::resume`] passes the program's arguments.
    pub(crate) fn new(program: &'static str, memory_limit_bytes: Option<usize>) -> Lua {
        let bytes_max = memory_limit_bytes.map_or(MEMORY_BYTES_MAX, |bytes| bytes.min(MEMORY_BYTES_MAX));
        let usage = Box::into_raw(Box::new(Usage { bytes_max, ..Usage::default() }));
        // SAFETY: `usage` outlives the state, and at most 7 of a new stack's 20 slots are used.
        unsafe {
            let main = lua_newstate(allocate, usage.cast());
            assert!(!main.is_null(), "there is memory for a Lua state");
            LIBRARIES.into_iter().for_each(|(name, open)| luaL_requiref(main, name.as_ptr(), open, 1));
            let coroutine = lua_newthread(main);
            let status = luaL_loadbufferx(
                coroutine,
                program.as_ptr().cast(),
                program.len(),
                c"=sandbox".as_ptr(),
                c"t".as_ptr(),
            );
            assert_eq!(status, LUA_OK, "our own program compiles");
            lua_sethook(coroutine, Some(pause), LUA_MASKCOUNT, SLICE_INSTRUCTION_COUNT);
            Lua { main, coroutine, usage }
        }
    }

    pub(crate) fn resume(&mut self, value: Option<&[u8]>) -> Stop {
        let (state, mut count) = (self.coroutine, 0);
        // SAFETY: the state is alive and not running, and the stack has a slot for the value. Lua leaves `count` values on it.
        unsafe {
            if let Some(value) = value {
                if lua_checkstack(state, 1) == 0 {
                    return Stop::Failed;
                }
                lua_pushlstring(state, value.as_ptr().cast(), value.len());
            }
            (*self.usage).is_running = true;
            let status = lua_resume(state, self.main, value.is_some().into(), &mut count);
            (*self.usage).is_running = false;
            match status {
                LUA_YIELD if count == 0 => Stop::Paused,
                LUA_YIELD => {
                    pop_strings(state, count, (*self.usage).bytes_max).map_or(Stop::Failed, Stop::Yielded)
                }
                LUA_OK => {
                    pop_strings(state, count, (*self.usage).bytes_max).map_or(Stop::Failed, Stop::Returned)
                }
                _ => Stop::Failed,
            }
        }
    }
}

impl Drop for Lua {
    fn drop(&mut self) {
        // SAFETY: both are ours, and nothing uses `usage` once the state is closed.
        unsafe {
            lua_close(self.main);
            drop(Box::from_raw(self.usage));
        }
    }
}

/// `None` if one is no string, or if the copies would be too large: Lua may hold one string many times.
///
/// # Safety
/// The stack has `count` values.
unsafe fn pop_strings(state: *mut lua_State, count: c_int, bytes_max: usize) -> Option<Vec<Bytes>> {
    let (mut strings, mut left) = (Vec::new(), bytes_max);
    // SAFETY: a string on the stack stays where it is, and is copied before it is popped.
    unsafe {
        for index in -count..0 {
            let mut length = 0;
            let start =
                (lua_type(state, index) == LUA_TSTRING).then(|| lua_tolstring(state, index, &mut length))?;
            left = left.checked_sub(length)?;
            strings.push(std::slice::from_raw_parts(start.cast::<u8>(), length).into());
        }
        lua_pop(state, count);
    }
    Some(strings)
}

unsafe extern "C" fn allocate(usage: *mut c_void, block: *mut c_void, old: usize, new: usize) -> *mut c_void {
    // SAFETY: Lua passes the pointer that `Lua::new` gave it, and null or a block from here.
    unsafe {
        // Without a block, `old` is the code of a type.
        let (usage, old) = (&mut *usage.cast::<Usage>(), if block.is_null() { 0 } else { old });
        let total = (usage.byte_count - old).saturating_add(new);
        let mut moved = std::ptr::null_mut();
        if new == 0 {
            free(block);
        } else if new <= old || !usage.is_running || total <= usage.bytes_max {
            moved = realloc(block, new);
        }
        if new == 0 || !moved.is_null() {
            usage.byte_count = total;
        }
        moved
    }
}

unsafe extern "C-unwind" fn pause(state: *mut lua_State, _: *mut lua_Debug) {
    // SAFETY: a count hook may end with a yield of no values, or with an error. That jumps over this frame, which has nothing to drop.
    unsafe {
        if lua_isyieldable(state) != 0 {
            lua_yield(state, 0);
            return;
        }
        let mut usage = std::ptr::null_mut();
        lua_getallocf(state, &mut usage);
        let usage = usage.cast::<Usage>();
        (*usage).unpaused_slice_count += 1;
        if (*usage).unpaused_slice_count > UNPAUSED_SLICE_COUNT_MAX {
            // From now on each instruction fails, so `pcall` cannot keep the callback going.
            lua_sethook(state, Some(pause), LUA_MASKCOUNT, 1);
            lua_pushstring(state, c"ERR a callback of the script runs for too long".as_ptr());
            lua_error(state);
        }
    }
}
