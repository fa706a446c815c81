//! Splits a module into a first part, which has all state and the functions of a profile, and the rest.
//!
//! In the first part, each other function is a stub that calls through a table. The rest imports what it needs from the first
//! part, and fills that table when it is instantiated. A stub that finds its slot empty asks the host for that (`wasm/js/rest.js`).

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use walrus::ir::Value;
use walrus::{
    ConstExpr, ElementItems, ElementKind, FunctionBuilder, FunctionId, FunctionKind, GlobalKind, ImportKind,
    ImportedFunction, Module, RefType, Result, TableId, ValType,
};

/// Each part that calls a function of so few instructions has its own copy, because a call between the parts costs more.
const COPIED_SIZE_MAX: u64 = 64;
/// The name under which the rest imports.
const FIRST: &str = "first";

pub struct Parts {
    pub first: Vec<u8>,
    pub rest: Vec<u8>,
}

/// `profile` has the numbers of the functions that have run.
pub fn split(whole: &[u8], profile: &BTreeSet<usize>) -> Result<Parts> {
    let mut first = Part::of(whole, profile)?;
    let mut rest = Part::of(whole, profile)?;
    // With the hash in their names, parts of different builds fail to link.
    let mut hasher = DefaultHasher::new();
    (whole, profile).hash(&mut hasher);
    share_state(&mut first.module, &mut rest.module, hasher.finish());
    rest.keep_deferred();
    share_functions(&mut first.module, &mut rest.module);
    first.stub_deferred();
    Ok(Parts { first: first.module.emit_wasm(), rest: rest.module.emit_wasm() })
}

/// Both parts begin as the whole module, so their items have the same numbers.
struct Part {
    module: Module,
    /// The functions that only the rest has, in the order of their slots.
    deferred: Vec<FunctionId>,
    slots: TableId,
}

impl Part {
    fn of(whole: &[u8], profile: &BTreeSet<usize>) -> Result<Part> {
        let mut module = Module::from_buffer(whole)?;
        let kept = crate::profile::with_small_callees(&module, profile);
        let unused = module
            .funcs
            .iter_local()
            .filter(|(id, function)| !kept.contains(id) && function.size() > COPIED_SIZE_MAX);
        let deferred = Vec::from_iter(unused.map(|(id, _)| id));
        let count = deferred.len() as u64;
        let slots = module.tables.add_local(false, count, Some(count), RefType::FUNCREF);
        Ok(Part { module, deferred, slots })
    }

    /// Turns the other functions into imports, and drops all that would initialise the state once more.
    fn keep_deferred(&mut self) {
        let module = &mut self.module;
        module.start = None;
        module.exports = Default::default();
        module.data = Default::default();
        module.elements = Default::default();
        for function in module.funcs.iter_mut() {
            let is_kept =
                |size| size <= COPIED_SIZE_MAX || self.deferred.binary_search(&function.id()).is_ok();
            if !matches!(&function.kind, FunctionKind::Local(local) if is_kept(local.size())) {
                let import = module.imports.add(FIRST, "", function.id());
                function.kind = FunctionKind::Import(ImportedFunction { import, ty: function.ty() });
            }
        }
        let place = ElementKind::Active { table: self.slots, offset: ConstExpr::Value(Value::I32(0)) };
        module.elements.add(place, ElementItems::Functions(self.deferred.clone()));
        walrus::passes::gc::run(module);
    }

    fn stub_deferred(&mut self) {
        let filled = self.add_slot_check();
        for (slot, id) in (0..).zip(&self.deferred) {
            let function = self.module.funcs.get_mut(*id).kind.unwrap_local_mut();
            let arguments = function.args.clone();
            let ty = function.ty();
            let mut body = function.builder_mut().func_body();
            body.instrs_mut().clear();
            for argument in arguments {
                body.local_get(argument);
            }
            body.i32_const(slot).call(filled).call_indirect(ty, self.slots);
        }
        walrus::passes::gc::run(&mut self.module);
    }

    /// Adds a function that takes the number of a slot, and returns it once that is filled.
    fn add_slot_check(&mut self) -> FunctionId {
        let module = &mut self.module;
        let without_values = module.types.add(&[], &[]);
        let (load_rest, _) = module.add_import_func("./host.js", "loadRest", without_values);
        let slot = module.locals.add(ValType::I32);
        let mut check = FunctionBuilder::new(&mut module.types, &[ValType::I32], &[ValType::I32]);
        check
            .func_body()
            .local_get(slot)
            .table_get(self.slots)
            .ref_is_null()
            .if_else(
                None,
                |if_empty| {
                    if_empty.call(load_rest);
                },
                |_| {},
            )
            .local_get(slot);
        check.finish(vec![slot], &mut module.funcs)
    }
}

/// Replaces all imports of the rest by the memories, tables and globals of the first part.
fn share_state(first: &mut Module, rest: &mut Module, build: u64) {
    rest.imports = Default::default();
    let name = |kind: &str, number: usize| format!("{kind}{number}_{build:x}");
    for (own, memory) in first.memories.iter().zip(rest.memories.iter_mut()) {
        let name = name("memory", own.id().index());
        first.exports.add(&name, own.id());
        memory.import = Some(rest.imports.add(FIRST, &name, memory.id()));
        memory.data_segments.clear();
    }
    for (own, table) in first.tables.iter().zip(rest.tables.iter_mut()) {
        let name = name("table", own.id().index());
        first.exports.add(&name, own.id());
        table.import = Some(rest.imports.add(FIRST, &name, table.id()));
        table.elem_segments.clear();
    }
    for (own, global) in
        first.globals.iter().zip(Vec::from_iter(rest.globals.iter().map(|global| global.id())))
    {
        let name = name("global", own.id().index());
        first.exports.add(&name, own.id());
        rest.globals.get_mut(global).kind = GlobalKind::Import(rest.imports.add(FIRST, &name, global));
    }
}

/// Exports the functions that the rest imports, under short names.
fn share_functions(first: &mut Module, rest: &mut Module) {
    let functions = Vec::from_iter(first.funcs.iter().map(|function| function.id()));
    for (number, import) in rest.imports.iter_mut().enumerate() {
        if let ImportKind::Function(function) = import.kind {
            import.name = format!("f{number}");
            first.exports.add(&import.name, functions[function.index()]);
        }
    }
}
