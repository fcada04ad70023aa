//! `vivace plan`: sizes a deployment from measured costs; see README.md.

mod cluster;
mod deployment;
mod laws;
mod machines;
mod quantity;
mod requests;
mod scalable;
mod single;
mod text;
mod values;
mod workload;

use std::io::Write;
use std::path::PathBuf;

use clap::Parser;

use crate::plan::deployment::Plan;
use crate::plan::workload::Workload;

/// Estimates replicas, partitions, CPUs, memory, disk, bucket size and requests from measured costs.
#[derive(Parser)]
#[command(name = "vivace plan", no_binary_name = true, bin_name = "vivace plan")]
struct Arguments {
    #[command(flatten)]
    workload: Workload,
    /// Write values for the Helm chart to this file; `-` prints them in place of the plan.
    #[arg(long, value_name = "FILE")]
    values: Option<PathBuf>,
    /// Print the plan as one JSON object.
    #[arg(long)]
    json: bool,
}

/// Does what the arguments after `plan` ask for, and gives the exit code.
pub fn run(arguments: &[String], out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    let outcome = match Arguments::try_parse_from(arguments) {
        Ok(arguments) => answer(&arguments, err),
        Err(error) if error.use_stderr() => Err((2, error.to_string())),
        Err(help) => Ok(help.to_string()),
    };
    // Whoever has closed a pipe has read enough.
    match outcome {
        Ok(text) => {
            let _ = out.write_all(text.as_bytes());
            0
        }
        Err((code, text)) => {
            let _ = writeln!(err, "{}", text.trim_end());
            code
        }
    }
}

/// The error has the exit code.
fn answer(arguments: &Arguments, err: &mut dyn Write) -> Result<String, (u8, String)> {
    let workload = &arguments.workload;
    let plan = Plan::new(workload).map_err(|why| (2, format!("error: {why}")))?;
    if let Some(warning) = text::overload_warning(workload, &plan) {
        let _ = writeln!(err, "{warning}");
    }
    let mut text = text::print(workload, &plan);
    if let Some(path) = &arguments.values {
        let values = values::print(workload, &plan);
        if path.as_os_str() == "-" {
            return Ok(values);
        }
        let name = path.display();
        std::fs::write(path, values)
            .map_err(|error| (1, format!("error: failed to write {name}: {error}")))?;
        text += &format!("\nWrote {name}. {}\n", values::usage(&plan));
    }
    match arguments.json {
        true => Ok(format!("{}\n", serde_json::json!(plan))),
        false => Ok(text),
    }
}
