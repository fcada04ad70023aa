//! `/debug/pprof/profile`: a CPU profile of the running process, in pprof's format. See README.md.

mod objects;
mod pprof;
mod recording;
mod sampling;

use std::pin::pin;
use std::sync::mpsc;
use std::time::Duration;

use http::{Method, StatusCode};
use vivace_shards::http::{Methods, RequestContext, Response, Router, response};
use vivace_shards::side;
use vivace_shards::time::timeout;

use crate::recording::{RecordingError, record};

/// The default of Go's handler.
const DEFAULT_SECONDS: u64 = 30;
const MAX_SECONDS: u64 = 600;

const SHUTDOWN_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Adds `/debug/pprof/profile`. Once `is_stopping`, a recording ends early, so that it does not delay the shutdown.
pub fn add_route(router: Router, is_stopping: impl Fn() -> bool + 'static) -> Router {
    let (get, path) = (Methods::only(&[Method::GET]), "/debug/pprof/profile");
    router.route(get, path, "debug_pprof_profile", async move |request| {
        profile(request, &is_stopping).await
    })
}

async fn profile(request: RequestContext, is_stopping: &dyn Fn() -> bool) -> Response {
    let Some(duration) = duration(request.query()) else {
        let message = format!("invalid seconds: expected a whole number from 1 to {MAX_SECONDS}");
        return response::error(StatusCode::BAD_REQUEST, &message);
    };
    // The recording ends when the request is dropped.
    let (is_wanted, abandoned) = mpsc::channel();
    let mut is_wanted = Some(is_wanted);
    let recorded = side::blocking(move || record(duration, &abandoned).map(pprof::encode));
    let mut recorded = pin!(recorded);
    let recorded = loop {
        if let Ok(recorded) = timeout(SHUTDOWN_POLL_INTERVAL, &mut recorded).await {
            break recorded;
        }
        is_wanted.take_if(|_| is_stopping());
    };
    match recorded {
        Ok(Ok(profile)) => response::with_type(StatusCode::OK, "application/octet-stream", profile),
        Ok(Err(error @ RecordingError::InProgress)) => {
            response::error(StatusCode::CONFLICT, &error.to_string())
        }
        Ok(Err(error)) => response::error(StatusCode::INTERNAL_SERVER_ERROR, &error.to_string()),
        Err(error) => response::error(StatusCode::INTERNAL_SERVER_ERROR, &error.to_string()),
    }
}

/// None: the parameter `seconds` is invalid.
fn duration(query: &str) -> Option<Duration> {
    let mut parameters = form_urlencoded::parse(query.as_bytes());
    let seconds = match parameters.find(|(name, _)| name == "seconds") {
        Some((_, seconds)) => seconds.parse().ok()?,
        None => DEFAULT_SECONDS,
    };
    (1..=MAX_SECONDS)
        .contains(&seconds)
        .then(|| Duration::from_secs(seconds))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seconds_have_a_default_and_bounds() {
        let seconds = |query| duration(query).map(|duration| duration.as_secs());
        assert_eq!(seconds(""), Some(30));
        assert_eq!(seconds("debug=1&seconds=600"), Some(600));
        for query in ["seconds=", "seconds=0", "seconds=601", "seconds=1s"] {
            assert_eq!(seconds(query), None, "{query}");
        }
    }
}
