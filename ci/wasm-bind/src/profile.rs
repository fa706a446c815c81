//! Makes a module record which of its functions run, and widens that profile to what similar programs would run.

use std::collections::BTreeSet;
use walrus::ir::{Const, GlobalSet, Instr, Value, Visitor, dfs_in_order};
use walrus::{ConstExpr, FunctionId, FunctionKind, InstrLocId, Module, ValType};

/// A callee of so few instructions is usually a variant of what has run, such as the same step for another type.
const CALLEE_SIZE_MAX: u64 = 400;

/// Function number N gets an exported global `ranN`, which it sets to 1.
pub fn instrument(module: &mut Module) {
    for (id, function) in module.funcs.iter_local_mut() {
        let global = module.globals.add_local(ValType::I32, true, false, ConstExpr::Value(Value::I32(0)));
        module.exports.add(&format!("ran{}", id.index()), global);
        let mark: [Instr; 2] = [Const { value: Value::I32(1) }.into(), GlobalSet { global }.into()];
        let entry = function.entry_block();
        function
            .block_mut(entry)
            .instrs
            .splice(..0, mark.map(|instruction| (instruction, InstrLocId::default())));
    }
}

/// The functions with these numbers, and all that they reach through calls of small ones.
pub fn with_small_callees(module: &Module, profile: &BTreeSet<usize>) -> BTreeSet<FunctionId> {
    let has_run = |id: &FunctionId| profile.contains(&id.index());
    let mut calls = Calls { pending: module.funcs.iter_local().map(|(id, _)| id).filter(has_run).collect() };
    let mut seen = BTreeSet::new();
    let mut kept = BTreeSet::new();
    while let Some(id) = calls.pending.pop() {
        if seen.insert(id)
            && let FunctionKind::Local(function) = &module.funcs.get(id).kind
            && (has_run(&id) || function.size() <= CALLEE_SIZE_MAX)
        {
            kept.insert(id);
            dfs_in_order(&mut calls, function, function.entry_block());
        }
    }
    kept
}

struct Calls {
    pending: Vec<FunctionId>,
}

impl Visitor<'_> for Calls {
    fn visit_function_id(&mut self, callee: &FunctionId) {
        self.pending.push(*callee);
    }
}
