//! `math.random` with Redis's generator, POSIX's `lrand48`. That of C is shared by the whole process.

use super::failure;
use mlua::{Lua, Table};
use std::cell::Cell;
use std::rc::Rc;

#[derive(Clone, Copy, Default)]
pub(super) struct Generator {
    state: u64,
}

impl Generator {
    pub fn seeded(seed: u32) -> Generator {
        Generator { state: u64::from(seed) << 16 | 0x330e }
    }

    /// At least 0, and less than 1.
    fn draw(&mut self) -> f64 {
        self.state = self.state.wrapping_mul(0x5_deec_e66d).wrapping_add(0xb) & ((1 << 48) - 1);
        ((self.state >> 17) % i32::MAX as u64) as f64 / f64::from(i32::MAX)
    }
}

pub(super) fn library(lua: &Lua, generator: &Rc<Cell<Generator>>) -> mlua::Result<Table> {
    let shared = generator.clone();
    let random = lua.create_function(move |_, bounds: (Option<f64>, Option<f64>)| {
        let mut generator = shared.get();
        let fraction = generator.draw();
        shared.set(generator);
        let [low, high] = match bounds {
            (Some(low), Some(high)) => [low, high],
            (Some(high), None) => [1.0, high],
            (None, _) => return Ok(fraction),
        }
        .map(f64::trunc);
        if low > high {
            return Err(failure("bad argument to 'random' (interval is empty)"));
        }
        Ok((fraction * (high - low + 1.0)).floor() + low)
    })?;
    let shared = generator.clone();
    let seed = lua.create_function(move |_, seed: f64| {
        shared.set(Generator::seeded(seed as i64 as u32));
        Ok(())
    })?;
    lua.create_table_from([("random", random), ("randomseed", seed)])
}
