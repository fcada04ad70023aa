mod counts;
mod files;
mod policies;
mod support;
