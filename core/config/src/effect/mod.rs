//! What the keys of a configuration do in this version. A key that does nothing is told of when it is set to something.

mod changes;
mod table;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

use self::changes::{Leaf, is_nothing};
use crate::blocks::object_stores::StoreKind;
use crate::blocks::receivers::{OtlpProtocols, OtlpReceiver, Receiver};
use crate::blocks::root::Config;
use crate::blocks::tenant_limits::Limits;
use crate::check::Warning;
use crate::field::{Field, Secrets};
use crate::load::Given;
use crate::types::Enabled;

/// What a key does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// What its meaning says; or it is refused.
    Works,
    /// Nothing, and nothing is missing for that reason.
    Needless(&'static str),
    /// Nothing, though it could be expected to; this happens instead.
    Missing(&'static str),
}

type Table = LazyLock<BTreeMap<String, Effect>>;

static TABLE: Table = LazyLock::new(|| table::keys().collect());
static OF_PARTS: Table = LazyLock::new(|| table::keys_of_parts().collect());

/// The effect of a key in a process with this target, with the key of the table that says it: the key itself or one above
/// it.
///
/// `path` has no names of single tenants or receivers.
pub fn effect_of<'p>(target: &str, path: &'p str) -> Option<(&'p str, Effect)> {
    let of_part = (target != "all").then(|| said_by(&OF_PARTS, path));
    of_part.flatten().or_else(|| said_by(&TABLE, path))
}

fn said_by<'p>(table: &Table, path: &'p str) -> Option<(&'p str, Effect)> {
    let mut key = path;
    loop {
        if let Some(effect) = table.get(key) {
            return Some((key, *effect));
        }
        key = &key[..key.rfind(['.', '['])?];
    }
}

/// Every key that the tables name, that of a single process and that of the parts of a cluster.
pub fn table_keys() -> [Vec<String>; 2] {
    [
        table::keys().map(|(key, _)| key).collect(),
        table::keys_of_parts().map(|(key, _)| key).collect(),
    ]
}

/// Keys of which the same is to be said.
#[derive(Default)]
struct Keys {
    /// The first ones, as messages name them.
    named: Vec<String>,
    /// The key of the table that the last one stands for.
    last: String,
    count: usize,
}

/// A key of a configuration that does nothing.
#[derive(Clone, Copy)]
struct Spot<'p> {
    path: &'p str,
    /// The key, or one above it, of which the table says so.
    section: &'p str,
}

impl<'p> Spot<'p> {
    /// `kind`: the path as the table has it, with `key` of the table. Both paths end alike.
    fn new(path: &'p str, kind: &str, key: &str) -> Spot<'p> {
        let section = &path[..path.len() - (kind.len() - key.len())];
        Spot { path, section }
    }
}

impl Keys {
    /// More are counted.
    const MOST: usize = 5;

    /// Of several keys of a section only the section is named.
    fn add(&mut self, spot: Spot<'_>, named: impl Fn(&str) -> String) {
        let is_more = self.last == spot.section;
        if !is_more {
            self.count += 1;
            self.last = spot.section.to_owned();
        }
        if self.count <= Self::MOST {
            if is_more {
                self.named.pop();
            }
            let key = if is_more { spot.section } else { spot.path };
            self.named.push(named(key));
        }
    }

    fn verb<T>(&self, one: T, several: T) -> T {
        if self.count == 1 { one } else { several }
    }
}

impl fmt::Display for Keys {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.named[..] {
            [one] => out.write_str(one),
            [some @ .., last] if self.count <= Self::MOST => {
                write!(out, "{} and {last}", some.join(", "))
            }
            [some @ .., _] => {
                let more = self.count - some.len();
                write!(out, "{} and {more} more", some.join(", "))
            }
            [] => Ok(()),
        }
    }
}

/// Keys that do nothing, by what is to be said of them.
#[derive(Default)]
pub(crate) struct Idle {
    missing: Vec<(&'static str, Keys)>,
    needless: Vec<(&'static str, Keys)>,
    /// Those that somebody wrote with the value that they have anyway.
    usual: Keys,
}

impl Idle {
    fn add(&mut self, effect: Effect, spot: Spot<'_>, named: impl Fn(&str) -> String) {
        let (groups, text) = match effect {
            Effect::Works => return,
            Effect::Needless(why) => (&mut self.needless, why),
            Effect::Missing(then) => (&mut self.missing, then),
        };
        match groups.iter_mut().find(|(other, _)| *other == text) {
            Some((_, keys)) => keys.add(spot, named),
            None => {
                let mut keys = Keys::default();
                keys.add(spot, named);
                groups.push((text, keys));
            }
        }
    }

    /// Keys that were expected to do something, as warnings.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = Warning> {
        self.missing.iter().map(|(then, keys)| {
            let are = keys.verb("is", "are");
            let what = format!("{keys} {are} configured, but not available in this version");
            Warning::new(what, *then)
        })
    }

    /// Keys that rightly do nothing.
    pub(crate) fn notes(&self) -> impl Iterator<Item = Warning> {
        let needless = self.needless.iter().map(|(why, keys)| {
            let have = keys.verb("has", "have");
            Warning::new(format!("{keys} {have} no effect here"), *why)
        });
        let keys = &self.usual;
        let usual = (keys.count > 0).then(|| {
            let what = keys.verb(
                "has its default, which has",
                "have their defaults, which have",
            );
            Warning::new(format!("{keys} {what} no effect here"), "")
        });
        needless.chain(usual)
    }
}

/// The keys of a configuration that are set to something and do nothing.
pub(crate) fn idle(config: &Config, given: &Given<'_>) -> Idle {
    let mut idle = Idle::default();
    // `kind`: the path as the table has it.
    let mut note = |leaf: Leaf<'_>, kind: &str, path: &str| {
        let Some((key, effect)) = effect_of(&config.target, kind) else {
            return;
        };
        let spot = Spot::new(path, kind, key);
        if leaf.is_changed {
            let effect = switched_off(config, path).unwrap_or(effect);
            idle.add(effect, spot, |key| given.named(key));
        } else if effect != Effect::Works && !is_nothing(leaf.value) && given.has(path) {
            idle.usual.add(spot, |key| given.named(key));
        }
    };
    let defaults = Config::default().write(Secrets::Shown);
    let tree = config.write(Secrets::Shown);
    changes::each(&defaults, &tree, "", &mut |leaf| {
        if !leaf.path.starts_with("distributor.receivers") {
            let path = leaf.path;
            note(leaf, path, path);
        }
    });
    for (name, receiver) in &config.distributor.receivers.0 {
        // Of the others `check` tells.
        let Receiver::Otlp(otlp) = receiver else {
            continue;
        };
        let all = OtlpReceiver {
            protocols: OtlpProtocols {
                grpc: Enabled(Some(Default::default())),
                http: Enabled(Some(Default::default())),
            },
        };
        const KIND: &str = "distributor.receivers.otlp";
        let own = format!("distributor.receivers.{name}");
        let (all, otlp) = (all.write(Secrets::Shown), otlp.write(Secrets::Shown));
        changes::each(&all, &otlp, KIND, &mut |leaf| {
            let kind = leaf.path;
            note(leaf, kind, &kind.replacen(KIND, &own, 1));
        });
    }
    idle
}

/// Keys that another key switches off.
fn switched_off(config: &Config, path: &str) -> Option<Effect> {
    let storage = &config.storage.trace;
    let user_overrides = &config.overrides.user_configurable_overrides;
    let stores = [
        ("storage.trace.local.", StoreKind::Local),
        ("storage.trace.s3.", StoreKind::S3),
        ("storage.trace.gcs.", StoreKind::Gcs),
        ("storage.trace.azure.", StoreKind::Azure),
    ];
    let other_store =
        |(store, kind): &(&str, StoreKind)| path.starts_with(store) && storage.backend != *kind;
    let why = if stores.iter().any(other_store) {
        "storage.trace.backend names another store"
    } else if path.starts_with("internal_server.") && !config.internal_server.enable {
        "internal_server.enable is false"
    } else if path.starts_with("overrides.user_configurable_overrides.") && !user_overrides.enabled
    {
        "overrides.user_configurable_overrides.enabled is false"
    } else {
        return None;
    };
    Some(Effect::Needless(why))
}

/// The limits of single tenants that do nothing in a process with this target. `named` says where one stands.
pub(crate) fn idle_limits<'l>(
    target: &str,
    tenants: impl IntoIterator<Item = (&'l String, &'l Limits)>,
    named: impl Fn(&str) -> String,
) -> Idle {
    const DEFAULTS: &str = "overrides.defaults";
    let mut idle = Idle::default();
    let nothing = Limits::zero().write(Secrets::Shown);
    for (tenant, limits) in tenants {
        let limits = limits.write(Secrets::Shown);
        changes::each(&nothing, &limits, DEFAULTS, &mut |leaf| {
            if leaf.is_changed
                && let Some((key, effect)) = effect_of(target, leaf.path)
                && effect != Effect::Works
            {
                let own = leaf
                    .path
                    .replacen(DEFAULTS, &format!("overrides.{tenant}"), 1);
                idle.add(effect, Spot::new(&own, leaf.path, key), &named);
            }
        });
    }
    idle
}
