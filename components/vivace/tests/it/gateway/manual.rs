//! The examples of docs/operate/gateway.md.

use super::{Guarded, prepare};
use crate::common::Result;

#[test]
fn the_commands_on_policies_tokens_and_tenants_run_in_their_order() -> Result {
    let own = Guarded::start(prepare("")?)?;
    let commands: Vec<Vec<_>> = include_str!("../../../../../docs/operate/gateway.md")
        .lines()
        .filter_map(|line| line.strip_prefix("vivace gateway "))
        .map(|line| {
            line.split(' ')
                .take_while(|word| *word != ">")
                .collect::<Vec<_>>()
        })
        .filter(|words| matches!(words[0], "policy" | "token" | "tenant"))
        .collect();
    assert!(commands.iter().any(|words| words[1] == "rotate"));
    for words in commands {
        own.run(&words)
            .map_err(|error| format!("{words:?}: {error}"))?;
    }
    Ok(())
}
