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

    /// Looks only at a comment that ends or begins the text, since that cannot be inside a literal.
    pub(super) fn of_sql(sql: &str) -> Option<SpanContext> {
        let sql = sql.trim_matches(|it: char| it.is_ascii_whitespace() || it == ';');
        let last = sql.strip_suffix("*/").and_then(|it| it.rsplit_once("/*")).map(|it| it.1);
        let first = sql.strip_prefix("/*").and_then(|it| it.split_once("*/")).map(|it| it.0);
        let mut pairs = last.into_iter().chain(first).flat_map(|it| it.split(','));
        pairs.find_map(|it| SpanContext::parse(it.trim().strip_prefix("traceparent='")?.strip_suffix('\'')?))
    }
}
