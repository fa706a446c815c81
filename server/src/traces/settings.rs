//! The standard `OTEL_` environment variables.

use super::SpanContext;
use crate::config::invalid;
use crate::post::Target;
use orrery_base::Result;
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) struct Settings {
    pub(super) collector: Target,
    pub(super) resource: BTreeMap<String, String>,
    pub(super) sampler: Sampler,
    pub(super) queue_span_count: usize,
    pub(super) batch_span_count: usize,
    pub(super) delay: Duration,
}

pub(super) struct Sampler {
    follows_parent: bool,
    ratio: f64,
}

impl Sampler {
    /// Decides by the 56 bits of a trace's id that are random, so that all nodes agree.
    pub(super) fn takes(&self, parent: Option<SpanContext>, trace_id: u128) -> bool {
        const RANGE: u64 = 1 << 56;
        match parent {
            Some(parent) if self.follows_parent => parent.is_sampled,
            _ => trace_id as u64 % RANGE >= ((1.0 - self.ratio) * RANGE as f64) as u64,
        }
    }

    fn from_environment() -> Result<Sampler> {
        let name = variable("TRACES_SAMPLER")
            .map_or_else(|| "parentbased_always_on".to_owned(), |it| it.to_lowercase());
        let root = name.strip_prefix("parentbased_");
        let ratio = match root.unwrap_or(&name) {
            "always_on" => 1.0,
            "always_off" => 0.0,
            "traceidratio" => variable("TRACES_SAMPLER_ARG")
                .map_or(Some(1.0), |it| it.parse().ok())
                .filter(|it| (0.0..=1.0).contains(it))
                .ok_or_else(|| invalid("OTEL_TRACES_SAMPLER_ARG must be from 0 to 1"))?,
            _ => return Err(invalid(format!("OTEL_TRACES_SAMPLER={name} is not supported"))),
        };
        Ok(Sampler { follows_parent: root.is_some(), ratio })
    }
}

impl Settings {
    /// `None` unless an endpoint is named. Errors: F0000.
    pub(super) fn from_environment(node: Option<u16>) -> Result<Option<Settings>> {
        let is_off = variable("SDK_DISABLED").is_some_and(|it| it.eq_ignore_ascii_case("true"))
            || variable("TRACES_EXPORTER")
                .is_some_and(|all| !all.split(',').any(|it| it.trim().eq_ignore_ascii_case("otlp")));
        let own = variable("EXPORTER_OTLP_TRACES_ENDPOINT").map(|it| (it, ""));
        let endpoint = own.or_else(|| Some((variable("EXPORTER_OTLP_ENDPOINT")?, "/v1/traces")));
        let Some((url, suffix)) = endpoint.filter(|_| !is_off) else { return Ok(None) };
        if variable(&of_exporter("PROTOCOL")).is_some_and(|it| it != "http/protobuf") {
            return Err(invalid("OTEL_EXPORTER_OTLP_PROTOCOL must be http/protobuf"));
        }
        let timeout = Duration::from_millis(number(&of_exporter("TIMEOUT"), 10_000)?.into());
        let mut collector = Target::new(&url, suffix, variable(&of_exporter("CERTIFICATE")), timeout)?;
        pairs(&of_exporter("HEADERS"))?.iter().try_for_each(|it| collector.set_header(&it.0, &it.1))?;
        collector.set_header("content-type", "application/x-protobuf")?;

        let defaults = [("service.name", "orrery"), ("service.version", env!("CARGO_PKG_VERSION"))];
        let mut resource = BTreeMap::from(defaults.map(|it| (it.0.to_owned(), it.1.to_owned())));
        resource.extend(node.map(|it| ("service.instance.id".to_owned(), it.to_string())));
        resource.extend(pairs("RESOURCE_ATTRIBUTES")?);
        resource.extend(variable("SERVICE_NAME").map(|it| ("service.name".to_owned(), it)));
        let queue_span_count = number("BSP_MAX_QUEUE_SIZE", 2048)? as usize;
        Ok(Some(Settings {
            collector,
            resource,
            sampler: Sampler::from_environment()?,
            queue_span_count,
            batch_span_count: queue_span_count.min(number("BSP_MAX_EXPORT_BATCH_SIZE", 512)? as usize),
            delay: Duration::from_millis(number("BSP_SCHEDULE_DELAY", 5000)?.into()),
        }))
    }
}

fn variable(name: &str) -> Option<String> {
    std::env::var(format!("OTEL_{name}")).ok().filter(|it| !it.is_empty())
}

/// The variable for traces overrides that for all signals.
fn of_exporter(name: &str) -> String {
    let own = format!("EXPORTER_OTLP_TRACES_{name}");
    if variable(&own).is_some() { own } else { format!("EXPORTER_OTLP_{name}") }
}

fn number(name: &str, default: u32) -> Result<u32> {
    let number = variable(name).map_or(Some(default), |it| it.parse().ok()).filter(|it| *it > 0);
    number.ok_or_else(|| invalid(format!("OTEL_{name} must be a positive number")))
}

fn pairs(name: &str) -> Result<Vec<(String, String)>> {
    let decoded =
        |text: &str| percent_encoding::percent_decode_str(text.trim()).decode_utf8_lossy().into_owned();
    let list = variable(name).unwrap_or_default();
    let pairs =
        list.split_terminator(',').map(|pair| pair.split_once('=').map(|it| (decoded(it.0), decoded(it.1))));
    pairs.collect::<Option<_>>().ok_or_else(|| invalid(format!("OTEL_{name} must be a list of key=value")))
}
