//! W3C Trace Context: a `traceparent`, from a header or from a comment as sqlcommenter writes it.

#[derive(Clone, Copy)]
pub(crate) struct SpanContext {
    pub(super) trace_id: u128,
    pub(super) span_id: u64,
    pub(super) is_sampled: bool,
}

impl SpanContext {
    /// `None` for an invalid one, which must be ignored.
    pub(crate) fn parse(traceparent: &str) -> Option<SpanContext> {
        let mut fields = traceparent.split('-');
        let mut hex = |length: usize| {
            let is_hex = |text: &&str| {
                text.len() == length && text.bytes().all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'))
            };
            u128::from_str_radix(fields.next().filter(is_hex)?, 16).ok()
        };
        let (version, trace_id, span_id, flags) = (hex(2)?, hex(32)?, hex(16)? as u64, hex(2)?);
        // Later versions may add fields.
        let is_valid =
            version != 0xff && (version > 0 || fields.next().is_none()) && trace_id != 0 && span_id != 0;
        is_valid.then_some(SpanContext { trace_id, span_id, is_sampled: flags & 1 == 1 })
    }

    /// Looks only at the comments that end or begin the text, since those cannot be inside a literal.
    pub(super) fn of_sql(sql: &str) -> Option<SpanContext> {
        let is_blank = |it: char| it.is_ascii_whitespace() || it == ';';
        let (mut before, mut after) = (sql, sql);
        let last = std::iter::from_fn(|| {
            let comment;
            (before, comment) = before.trim_end_matches(is_blank).strip_suffix("*/")?.rsplit_once("/*")?;
            Some(comment)
        });
        let first = std::iter::from_fn(|| {
            let comment;
            (comment, after) = after.trim_start_matches(is_blank).strip_prefix("/*")?.split_once("*/")?;
            Some(comment)
        });
        let mut pairs = last.chain(first).flat_map(|it| it.split(','));
        pairs.find_map(|it| SpanContext::parse(it.trim().strip_prefix("traceparent='")?.strip_suffix('\'')?))
    }
}
