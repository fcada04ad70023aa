//! The effect of each key, and the warnings and notes for keys that are set but have none.

mod changes;
mod rule;
pub(crate) mod why;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

use self::changes::{Leaf, is_nothing};
pub(crate) use self::rule::{own, refused, unsupported, unused, works};
use crate::blocks::object_stores::StoreKind;
use crate::blocks::receivers::{
    JaegerProtocols, JaegerReceiver, OtlpProtocols, OtlpReceiver, Receiver,
};
use crate::blocks::root::Config;
use crate::blocks::tenant_limits::Limits;
use crate::check::Warning;
use crate::field::{Field, KeyInfo, Secrets};
use crate::load::Given;
use crate::types::Enabled;
use crate::yaml::Node;

/// What a key does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// A key of Tempo that works as described.
    Works,
    /// A key that only Vivace has.
    Own,
    /// Has no effect and needs none, for this reason. `-config.verify` prints a note.
    Needless(&'static str),
    /// Not supported; the text says what happens instead. Setting it causes a warning.
    Missing(&'static str),
    /// Setting it is an error, for this reason. The code that would use the key reports it.
    Refused(&'static str),
}

impl Effect {
    /// Whether the key is accepted but does nothing.
    pub fn is_ignored(self) -> bool {
        matches!(self, Effect::Needless(_) | Effect::Missing(_))
    }
}

/// The deployment mode, on which the effect of some keys depends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// `target: all`.
    Monolithic,
    /// Any other target.
    Microservices,
}

static KEYS: LazyLock<BTreeMap<String, KeyInfo>> = LazyLock::new(|| {
    let mut keys = Vec::new();
    Config::default().describe("", "", &mut keys);
    keys.into_iter()
        .map(|key| (key.path.clone(), key))
        .collect()
});

/// The effect of a key in a process with this target, and the key or section that declares it.
///
/// `path` has no names of single tenants or receivers.
pub fn effect_of<'p>(target: &str, path: &'p str) -> Option<(&'p str, Effect)> {
    let mode = match target {
        "all" => Mode::Monolithic,
        _ => Mode::Microservices,
    };
    let mut known = path;
    loop {
        if let Some(key) = KEYS.get(known) {
            let (section, effect) = key.effects[mode as usize];
            return Some((&path[..section], effect));
        }
        known = &known[..known.rfind(['.', '['])?];
    }
}

/// Keys of which the same is to be said.
#[derive(Default)]
struct Keys {
    /// The first ones, as messages name them.
    named: Vec<String>,
    /// The section that declares the effect of the last one.
    last: String,
    count: usize,
}

/// A key of a configuration that does nothing.
#[derive(Clone, Copy)]
struct Spot<'p> {
    path: &'p str,
    /// The key, or one above it, that declares the effect.
    section: &'p str,
}

impl<'p> Spot<'p> {
    /// `kind`: the declared path, with its section `key`. Both paths end alike.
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
            Effect::Works | Effect::Own | Effect::Refused(_) => return,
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
            let what = format!("{keys} {are} not supported and {are} ignored");
            Warning::new(what, *then)
        })
    }

    /// Keys that rightly do nothing.
    pub(crate) fn notes(&self) -> impl Iterator<Item = Warning> {
        let needless = self.needless.iter().map(|(why, keys)| {
            let have = keys.verb("has", "have");
            Warning::new(format!("{keys} {have} no effect"), *why)
        });
        let keys = &self.usual;
        let usual = (keys.count > 0).then(|| {
            let what = keys.verb(
                "is set to its default and has",
                "are set to their defaults and have",
            );
            Warning::new(format!("{keys} {what} no effect"), "")
        });
        needless.chain(usual)
    }
}

/// The keys of a configuration that are set to something and do nothing, except those that only the built-in file sets.
pub(crate) fn idle(config: &Config, given: &Given<'_>, is_built_in: &dyn Fn(&str) -> bool) -> Idle {
    let mut idle = Idle::default();
    // `kind`: the declared path, without the name of a receiver.
    let mut note = |leaf: Leaf<'_>, kind: &str, path: &str| {
        let Some((key, effect)) = effect_of(&config.target, kind).filter(|_| !is_built_in(path))
        else {
            return;
        };
        let spot = Spot::new(path, kind, key);
        if leaf.is_changed {
            let effect = switched_off(config, path).unwrap_or(effect);
            idle.add(effect, spot, |key| given.named(key));
        } else if effect.is_ignored() && !is_nothing(leaf.value) && given.has(path) {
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
        let (kind, all, own) = beside_defaults(receiver);
        let kinds = format!("distributor.receivers.{kind}");
        let named = format!("distributor.receivers.{name}");
        changes::each(&all, &own, &kinds, &mut |leaf| {
            let kind = leaf.path;
            note(leaf, kind, &kind.replacen(&kinds, &named, 1));
        });
    }
    idle
}

/// A receiver's kind, the defaults of that kind with every protocol on, and the receiver.
fn beside_defaults(receiver: &Receiver) -> (&'static str, Node, Node) {
    fn on<T: Default>() -> Enabled<T> {
        Enabled(Some(T::default()))
    }
    fn both<T: Field>(kind: &'static str, all: T, own: &T) -> (&'static str, Node, Node) {
        (kind, all.write(Secrets::Shown), own.write(Secrets::Shown))
    }
    match receiver {
        Receiver::Otlp(own) => {
            let protocols = OtlpProtocols {
                grpc: on(),
                http: on(),
            };
            both("otlp", OtlpReceiver { protocols }, own)
        }
        Receiver::Jaeger(own) => {
            let protocols = JaegerProtocols {
                grpc: on(),
                thrift_http: on(),
                thrift_binary: on(),
                thrift_compact: on(),
            };
            both(
                "jaeger",
                JaegerReceiver {
                    protocols,
                    ..Default::default()
                },
                own,
            )
        }
        Receiver::Zipkin(own) => both("zipkin", Default::default(), own.as_ref()),
        Receiver::Kafka(own) => both("kafka", Default::default(), own.as_ref()),
    }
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
        "storage.trace.backend selects another backend"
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
    base: &Limits,
    tenants: impl IntoIterator<Item = (&'l String, &'l Limits)>,
    named: impl Fn(&str) -> String,
) -> Idle {
    const DEFAULTS: &str = "overrides.defaults";
    let mut idle = Idle::default();
    let base = base.write(Secrets::Shown);
    for (tenant, limits) in tenants {
        let limits = limits.write(Secrets::Shown);
        changes::each(&base, &limits, DEFAULTS, &mut |leaf| {
            if leaf.is_changed
                && let Some((key, effect)) = effect_of(target, leaf.path)
                && effect.is_ignored()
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
