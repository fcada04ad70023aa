//! Every format, in every way of saving it, gives the same spans.

mod formats;
mod samples;
