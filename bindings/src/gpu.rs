//! The GPU, which a process opens once for all its databases. Only builds with the feature `full` have one.

use crate::{Database, Options, Result};
use orrery_engine::Accelerator;
use std::sync::{Arc, OnceLock};

impl Database {
    /// Lets the GPU narrow the candidates in batches of vector searches and in index builds. The rows stay the same.
    /// Errors: 0A000 without the feature `full`, or through a server; 55000 without a device.
    pub fn use_gpu(&self) -> Result<()> {
        // Like the budgets of memory, it is the owner's to decide.
        #[cfg(unix)]
        if self.0.owners().is_some() {
            return shared_gpu().map(drop);
        }
        self.0.engine("the GPU")?.set_accelerator(shared_gpu()?);
        Ok(())
    }
}

impl Options {
    /// Parses the words of the shell and the server, and says whether they have `gpu=on`. The released struct has no field for it.
    #[doc(hidden)]
    pub fn parse_with_gpu(text: &str) -> Result<(Options, bool)> {
        let (gpu, others): (Vec<_>, Vec<_>) =
            text.split_whitespace().partition(|it| matches!(*it, "gpu=on" | "gpu=off"));
        Ok((others.join(" ").parse()?, gpu.last() == Some(&"gpu=on")))
    }
}

/// For the server, which drives the engine itself. Errors: as [`Database::use_gpu`].
pub fn shared_gpu() -> Result<Arc<dyn Accelerator>> {
    static GPU: OnceLock<Result<Arc<dyn Accelerator>>> = OnceLock::new();
    GPU.get_or_init(open).clone()
}

#[cfg(feature = "full")]
fn open() -> Result<Arc<dyn Accelerator>> {
    Ok(Arc::new(orrery_gpu::Gpu::open()?))
}

#[cfg(not(feature = "full"))]
fn open() -> Result<Arc<dyn Accelerator>> {
    Err(crate::Error::new(crate::SqlState::FEATURE_NOT_SUPPORTED, "this build has no GPU support")
        .with_hint("Build it with the feature full: cargo install --locked --path cli --features full"))
}

#[cfg(test)]
#[cfg(feature = "full")]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    /// Counts the products that the device gave, since the engine would hide its failure.
    #[derive(Debug, Default)]
    struct Counted(AtomicUsize);

    impl Accelerator for Counted {
        fn dot_products(&self, left: &[f32], right: &[f32], dimensions: usize) -> Option<Vec<f32>> {
            let products = shared_gpu().unwrap().dot_products(left, right, dimensions)?;
            self.0.fetch_add(1, Relaxed);
            Some(products)
        }
    }

    #[test]
    fn the_rows_and_the_index_are_those_of_the_cpu() {
        let counted = Arc::new(Counted::default());
        let both = [(); 2].map(|()| {
            Database::open_with(":memory:", &"seed=7 now=1700000000000000".parse().unwrap()).unwrap()
        });
        both[1].0.embedded().unwrap().set_accelerator(counted.clone());
        let run = |sql: &str| both.iter().for_each(|it| it.connect().run(sql).unwrap());
        run("create extension vector; create table t (id int primary key, v vector(200));
             insert into t select n, array_agg(sin(n % 50 * d) + sin(n * d * d::float8) / 99 order by d)
             from generate_series(1, 2500) n, generate_series(1, 200) d group by n");
        for op in ["<->", "<#>", "<=>"] {
            let near = format!("select id, v {op} q.v as d from t order by v {op} q.v limit 5");
            let sql = format!("select q.id, n.* from t q, lateral ({near}) n where q.id <= 20 order by 1, 2");
            let rows = |db: &Database| {
                Vec::from_iter(db.connect().query(&sql, &[]).unwrap().map(|it| it.unwrap().values().unwrap()))
            };
            assert_eq!(rows(&both[0]), rows(&both[1]));
            assert!(counted.0.swap(0, Relaxed) > 0, "{op}");
        }
        run("create index on t using ivfflat (v) with (lists = 50)");
        assert!(counted.0.load(Relaxed) > 0);
        assert_eq!(both[0].state_hash().unwrap(), both[1].state_hash().unwrap());
    }
}
