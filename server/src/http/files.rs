//! The console's static files, which are part of the program.

use axum::Router;
use axum::http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::routing::get;

const POLICY: &str = "default-src 'self'; img-src data:; form-action 'none'; frame-ancestors 'none'";

macro_rules! files {
    ($($path:literal),+ $(,)?) => { &[$((concat!("/", $path), include_str!(concat!("../../page/", $path)))),+] };
}

const FILES: &[(&str, &str)] = files![
    "api.js",
    "index.html",
    "login.js",
    "page.css",
    "page.js",
    "query/ask.js",
    "query/completion.js",
    "query/editor.js",
    "query/export.js",
    "query/history.js",
    "query/plan.js",
    "query/results.js",
    "query/schema.js",
    "query/script.js",
    "query/tree.js",
    "ui/chart.js",
    "ui/dialog.js",
    "ui/dom.js",
    "ui/format.js",
    "ui/grid.js",
    "ui/lexer.js",
    "ui/panel.js",
    "ui/plot.js",
    "vendor/codemirror.js",
    "vendor/uplot.css",
    "vendor/uplot.js",
    "views/alerts.js",
    "views/cluster.js",
    "views/jobs.js",
    "views/overview.js",
    "views/questions.js",
    "views/query.js",
    "views/sessions.js",
    "views/settings.js",
    "views/shards.js",
    "views/statements.js",
    "views/tuning.js",
];

pub(super) fn router() -> Router {
    FILES.iter().fold(Router::new(), |router, &(path, text)| {
        let (path, kind) = match path {
            "/index.html" => ("/", "text/html; charset=utf-8"),
            _ if path.ends_with(".css") => (path, "text/css"),
            _ => (path, "text/javascript"),
        };
        let headers = [
            (CONTENT_TYPE, kind),
            (CONTENT_SECURITY_POLICY, POLICY),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (CACHE_CONTROL, "no-cache"),
        ];
        router.route(path, get((headers, text)))
    })
}
