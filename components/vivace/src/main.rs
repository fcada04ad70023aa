//! `vivace`: see README.md, or `vivace -help`.

use std::process::ExitCode;

// Cargo would warn that it is unused. Cargo.toml says why it is there.
use getrandom as _;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    vivace::main(&arguments)
}
