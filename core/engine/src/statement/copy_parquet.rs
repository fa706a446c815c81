//! COPY from and to Parquet files, through the host's reader and encoder. The caller has checked the privilege and the sandbox.

use super::spool::SpoolReader;
use crate::state::prepared::Ready;
use crate::statement::result::{Execution, Tag};
use crate::statement::run::Running;
use orrery_base::Result;
use orrery_exec::spool::SpoolWriter;
use orrery_plan::external::FileEncoder;
use orrery_plan::external::{Condition, FileFormat, FileOption, FileRequest};
use orrery_sql::bind::CopyFrom;
use orrery_sql::copy::CopyIn;

/// COPY table FROM 'x.parquet'.
pub(super) async fn from_files(
    running: &mut Running<'_>,
    copy: &CopyFrom,
    ready: &Ready,
    path: &str,
    options: &[FileOption],
) -> Result<Execution> {
    let (cx, files) = (running.cx, running.scope.settings.files.files()?);
    let context = running.context(&ready.catalog, &[], &[])?;
    let mut into =
        CopyIn::new(copy.clone(), context.clone(), ready.catalog.clone(), running.state.settings.charset);
    let request = FileRequest {
        columns: Some(into.fields()),
        options: options.to_vec(),
        ..FileRequest::new(FileFormat::Parquet, vec![path.to_owned()])
    };
    // Opening blocks, and a server moves a task that has given way off its runtime's thread.
    cx.yield_now().await;
    let columns: Vec<usize> = (0..copy.columns.len()).collect();
    let mut rows = files.open(&request, &running.scope.governor)?.scan(
        &columns,
        Condition::TRUE,
        context.settings(),
        running.scope.governor.clone(),
    );
    let load = async {
        while let Some(batch) = orrery_exec::next_file_batch(cx, &mut *rows).await? {
            into.write_batch(cx, batch).await?;
        }
        into.finish(cx).await
    };
    Ok(Execution::Done(Tag::rows("COPY", running.serve_calls(&context, Box::pin(load)).await?)))
}

/// Shows all rows to the encoder, and keeps them to be read again.
pub(super) async fn survey(
    cx: &orrery_base::Cx,
    rows: &mut super::result::Rows,
    encoder: &mut dyn FileEncoder,
    mut spool: SpoolWriter,
) -> Result<SpoolReader> {
    while let Some(batch) = rows.pull(cx).await? {
        encoder.survey(&batch)?;
        spool.push(cx, batch).await?;
    }
    Ok(SpoolReader::whole(spool.finish(cx).await?, None))
}
