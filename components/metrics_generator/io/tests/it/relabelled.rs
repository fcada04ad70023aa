//! Relabelling gives what Prometheus gives. It is asked for the labels of scrape targets, which go through the same steps.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use vivace_config::blocks::remote_write::{Relabel, RelabelAction};
use vivace_metrics_generator_io::TenantSettings;
use vivace_testkit::asynchronous::eventually_some;

use super::prometheus::{Prometheus, Release};
use super::receiver::{Receiver, status};
use super::support::{PATIENCE, Result, endpoint, endpoints, now_ms, numbers, open};

type Labels = BTreeMap<String, String>;

/// What every series and target has, beside its name.
const LABELS: [(&str, &str); 4] = [("a", "1"), ("b", "x-2"), ("c", "Ünï"), ("job", "j")];

fn step(action: RelabelAction, source: &str, regex: &str, target: &str, to: &str) -> Relabel {
    let sources = source.split(',').filter(|source| !source.is_empty());
    Relabel {
        source_labels: sources.map(str::to_owned).collect(),
        regex: regex.into(),
        target_label: target.into(),
        replacement: to.into(),
        modulus: 100_000,
        action,
        ..Relabel::default()
    }
}

fn steps() -> Vec<Relabel> {
    use RelabelAction::{
        Drop, DropEqual, HashMod, Keep, KeepEqual, LabelDrop, LabelMap, Lowercase, Replace,
        Uppercase,
    };
    vec![
        step(Replace, "b", r"(\w)-(?P<n>\d)", "d", "${n}$1$$"),
        step(Replace, "b", "(.)-(.)", "d", "$1_$2"),
        step(Replace, "b", "(.)-(.)", "d", "$1-$2-$"),
        step(Replace, "b", "x", "d", "y"),
        step(Replace, "c", r"(\w*)", "d", "ascii"),
        step(Replace, "c", r"[^\d]*", "d", "no digits"),
        step(Replace, "a,b", "1;x-2", "a", ""),
        step(Replace, "b", "(.)-.", "new_$1", "z"),
        step(Replace, "nothing", "", "d", "empty"),
        step(Keep, "a", "1|2", "", "$1"),
        step(Keep, "b", "x", "", "$1"),
        step(Drop, "b", "x.*", "", "$1"),
        step(LabelMap, "", "(a|b)", "", "new_$1"),
        step(LabelDrop, "", "a|b", "", "$1"),
        step(Uppercase, "c", "(.*)", "d", "$1"),
        step(Lowercase, "c", "(.*)", "c", "$1"),
        step(HashMod, "a,b", "(.*)", "d", "$1"),
        step(HashMod, "c", "(.*)", "d", "$1"),
        step(KeepEqual, "a", "(.*)", "a", "$1"),
        step(DropEqual, "a", "(.*)", "a", "$1"),
    ]
}

/// A target for each step, with the step's number as its path. JSON is YAML too.
fn scrapes(steps: &[Relabel]) -> String {
    let of = |(index, step): (usize, &Relabel)| {
        let action = step.action.as_str();
        let mut written = json!({"action": action});
        let mut set = |key: &str, value: Value| written[key] = value;
        if !step.source_labels.is_empty() {
            set("source_labels", json!(step.source_labels));
        }
        if !step.target_label.is_empty() {
            set("target_label", json!(step.target_label));
        }
        // Refused where they mean nothing.
        if !matches!(action, "keepequal" | "dropequal") {
            set("regex", json!(step.regex));
            set("replacement", json!(step.replacement));
        }
        if action == "hashmod" {
            set("modulus", json!(step.modulus));
        }
        json!({
            "job_name": index.to_string(),
            "metrics_path": format!("/{index}"),
            "scrape_interval": "1h",
            "static_configs": [{"targets": ["SELF"], "labels": Labels::from(LABELS.map(owned))}],
            "relabel_configs": [written],
        })
    };
    let scrapes: Vec<_> = steps.iter().enumerate().map(of).collect();
    json!({"scrape_configs": scrapes}).to_string()
}

fn owned((name, value): (&str, &str)) -> (String, String) {
    (name.to_owned(), value.to_owned())
}

#[tokio::test]
#[ignore = "needs the Prometheus that is built with Go: ./test.sh soak"]
async fn as_prometheus_does_it() -> Result {
    let steps = steps();
    let Some(server) = Prometheus::with_config(Release::Module, &scrapes(&steps)).await? else {
        return Ok(());
    };
    let targets = eventually_some("targets", || async {
        let found = server.targets().await?;
        Ok((found.len() == steps.len()).then_some(found))
    })
    .await?;
    for (index, step) in steps.into_iter().enumerate() {
        let about = format!("{step:?}");
        let receiver = Receiver::start(|_, _| status(200)).await?;
        let mut write = endpoint(&receiver.url());
        write.write_relabel_configs = vec![step];
        let folder = tempfile::tempdir()?;
        let (mut writer, _) = open(
            folder.path(),
            &endpoints(&[write])?,
            TenantSettings::default(),
        )?;
        let mut labels = vec![("__name__", "m")];
        labels.extend(LABELS);
        writer.append(b"", &numbers(now_ms(), &[(&labels, 1.0)]))?;
        writer.close(PATIENCE).await;
        let mut sent = None;
        if let Some(seen) = receiver.seen().first() {
            let series = seen.message()?.timeseries.remove(0);
            let labels = series.labels.into_iter().map(|one| (one.name, one.value));
            sent = Some(labels.filter(|(name, _)| name != "__name__").collect());
        }
        assert_eq!(&sent, &targets[&format!("/{index}")], "{about}");
    }
    Ok(())
}
