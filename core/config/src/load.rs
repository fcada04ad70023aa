//! Text and flags → configuration. The caller reads the file.

use crate::blocks::root::Config;
use crate::check::{self, Warning};
use crate::effect;
use crate::error::{Error, Problem, Problems};
use crate::field::{Field, Reader, Secrets, read_value};
use crate::flags::{Invocation, Setting};
use crate::mended;
use crate::overrides::legacy;
use crate::text;
use crate::yaml::{self, Mark, Node};

/// What a start without a file runs with.
pub const EMBEDDED_DEFAULTS: &str = include_str!("default.yaml");

/// A configuration file that was read.
#[derive(Clone, Copy, Debug)]
pub struct Source<'a> {
    /// As messages name it.
    pub name: &'a str,
    pub text: &'a str,
}

/// Looks up an environment variable.
pub type Env<'a> = &'a dyn Fn(&str) -> Option<String>;

/// A configuration that can run.
#[derive(Clone, Debug)]
pub struct Loaded {
    pub config: Config,
    /// What the operator should know. `-config.verify` exits with 0 only when there is none.
    pub warnings: Vec<Warning>,
    /// Keys that rightly do nothing, which is worth a word when a configuration is checked.
    pub notes: Vec<Warning>,
    /// Whether somebody has set `backend_worker.compaction.block_retention`, to whatever value.
    pub has_retention: bool,
    /// The same for `live_store.max_block_bytes`.
    pub has_block_bytes: bool,
}

/// What an operator has set, and where.
#[derive(Clone, Copy)]
pub(crate) struct Given<'a> {
    pub root: &'a Node,
    pub settings: &'a [Setting],
}

impl Given<'_> {
    fn by_flag(&self, path: &str) -> bool {
        self.settings.iter().any(|setting| setting.path == path)
    }

    /// Whether a key was set, to whatever value.
    pub fn has(&self, path: &str) -> bool {
        self.by_flag(path) || find(self.root, path).is_some_and(|(_, rest)| rest.is_empty())
    }

    /// The place of a key in the file, or of the nearest one above it; none if a flag sets it.
    pub fn mark(&self, path: &str) -> Mark {
        match find(self.root, path) {
            Some((mark, _)) if !self.by_flag(path) => mark,
            _ => Mark::default(),
        }
    }

    /// A key as messages name it.
    pub fn named(&self, path: &str) -> String {
        match find(self.root, path) {
            Some((mark, _)) if !self.by_flag(path) => format!("{path} (line {})", mark.line),
            _ => path.to_string(),
        }
    }
}

/// Follows a path as far as it goes: the place of the last key, and what is left of the path.
fn find<'p>(node: &Node, path: &'p str) -> Option<(Mark, &'p str)> {
    node.entries().iter().find_map(|entry| {
        let rest = path.strip_prefix(entry.key.as_str())?;
        if rest.is_empty() || rest.starts_with('[') {
            return (!entry.value.is_null()).then_some((entry.mark, ""));
        }
        let rest = rest.strip_prefix('.')?;
        Some(find(&entry.value, rest).unwrap_or((entry.mark, rest)))
    })
}

/// Loads a configuration: built-in defaults, then the file (or the embedded defaults without one), then flags.
///
/// All problems of the file come at once, also those of keys that contradict each other.
pub fn load(
    invocation: &Invocation,
    file: Option<Source<'_>>,
    env: Env<'_>,
) -> Result<Loaded, Error> {
    let source = file.unwrap_or(Source {
        name: "embedded defaults",
        text: EMBEDDED_DEFAULTS,
    });
    let root = parse_text(source, invocation.expand_env && file.is_some(), env)?;
    let mut problems = root.problems;
    let legacy_flag = invocation
        .settings
        .iter()
        .any(|s| s.path == "overrides.enable_legacy_overrides" && s.value == "true");
    let mut reader = Reader::default();
    let (written, is_legacy) = legacy::translate_config(root.root, legacy_flag, &mut reader);
    let root = crate::tempo2::translate(written.clone(), &mut reader);
    let mut config = Config::default();
    read_value(&mut config, &root, &mut reader);
    problems.append(&mut reader.problems);
    let given = Given {
        root: &root,
        settings: &invocation.settings,
    };
    let placed = |mut problem: Problem| {
        problem.mark = given.mark(&problem.path);
        problem
    };
    if !problems.is_empty() {
        // What else is wrong may follow from these; but for the target, which stands for itself.
        let has_flag = |path| given.by_flag(path);
        let needs_flags = config.is_scalable_single_binary() && has_flag("ingest.kafka.topic");
        if !has_flag("target") && !needs_flags {
            problems.extend(check::target(&config).into_iter().map(placed));
        }
        return Err(Error::Parse(Problems {
            mended: mended::lines(&reader.moved, &written),
            ..sorted(source, problems)
        }));
    }
    apply(&invocation.settings, &mut config)?;
    crate::scalable::apply_defaults(&mut config, &given);
    let fatal = check::fatal(&config);
    if !fatal.is_empty() {
        let list = fatal.into_iter().map(placed).collect();
        return Err(Error::Invalid(sorted(source, list)));
    }
    let idle = effect::idle(&config, &given);
    let mut warnings = Warning::of_doubts(&reader.doubts);
    warnings.extend(check::warnings(&config, is_legacy, &given));
    warnings.extend(idle.warnings());
    Ok(Loaded {
        has_retention: given.has("backend_worker.compaction.block_retention"),
        has_block_bytes: given.has("live_store.max_block_bytes"),
        warnings,
        notes: idle.notes().collect(),
        config,
    })
}

/// Puts what flags say into a configuration.
fn apply(settings: &[Setting], config: &mut Config) -> Result<(), Error> {
    for setting in settings {
        setting.apply(config).map_err(|message| {
            Error::Invalid(Problems {
                source: String::new(),
                list: vec![Problem {
                    mark: Mark::default(),
                    path: String::new(),
                    message,
                }],
                mended: String::new(),
            })
        })?;
    }
    Ok(())
}

/// Expands and parses one text.
pub(crate) fn parse_text(
    source: Source<'_>,
    expand: bool,
    env: Env<'_>,
) -> Result<yaml::Parsed, Error> {
    let expanded;
    let text = if expand {
        expanded = crate::env::expand(source.text, env).map_err(|error| Error::Expansion {
            file: source.name.to_string(),
            line: error.line,
            message: error.message.to_string(),
        })?;
        &expanded
    } else {
        source.text
    };
    yaml::parse(text).map_err(|problem| {
        Error::Parse(Problems {
            source: source.name.to_string(),
            list: vec![problem],
            mended: String::new(),
        })
    })
}

/// Problems in the order of the text, with what nobody can see in it.
pub(crate) fn sorted(source: Source<'_>, mut list: Vec<Problem>) -> Problems {
    list.extend(text::false_space_problem(source.text));
    list.sort_by_key(|problem| problem.mark);
    Problems {
        source: source.name.to_string(),
        list,
        mended: String::new(),
    }
}

/// What `/status/config` prints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum View {
    /// Every key.
    Full,
    /// The keys that are not at their built-in defaults.
    Diff,
    /// The built-in defaults.
    Defaults,
}

impl View {
    /// The view that a query's `mode` names; the error is the body of the answer, whose status is 500.
    pub fn of_mode(mode: Option<&str>) -> Result<View, String> {
        match mode {
            None | Some("") => Ok(View::Full),
            Some("diff") => Ok(View::Diff),
            Some("defaults") => Ok(View::Defaults),
            Some(other) => Err(format!("unknown value for mode query parameter: {other}")),
        }
    }
}

impl Config {
    /// The configuration as YAML with a leading `---`, secrets masked.
    pub fn to_yaml(&self, view: View) -> String {
        let defaults = || Config::default().write(Secrets::Masked);
        let node: Node = match view {
            View::Full => self.write(Secrets::Masked),
            View::Defaults => defaults(),
            View::Diff => yaml::diff(&defaults(), &self.write(Secrets::Masked)),
        };
        format!("---\n{}", yaml::print(&node))
    }
}
