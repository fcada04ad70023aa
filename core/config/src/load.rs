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
use crate::unexpanded;
use crate::yaml::{self, Mark, Node};

/// What a start without a file runs with.
pub const EMBEDDED_DEFAULTS: &str = include_str!("default.yaml");

const LOG_PATH: &str = "ingest_log.embedded.path";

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
    /// Names the default receivers that an overlay has turned off. That may be meant, so it is no warning.
    pub receivers_note: Option<Warning>,
    /// Names a `${VARIABLE}` that was not expanded. A check may leave out the flag on purpose, so it is no warning.
    pub variables_note: Option<Warning>,
    /// Whether somebody has set `backend_worker.compaction.block_retention`, to whatever value.
    pub has_retention: bool,
    /// The same for `live_store.max_block_bytes`.
    pub has_block_bytes: bool,
    /// The same for `ingest_log.embedded.segment_size`.
    pub has_segment_size: bool,
    /// The same for `ingest_log.embedded.min_free_bytes`.
    pub has_min_free_bytes: bool,
    /// An overlay or a flag has moved the built-in `storage.trace.wal.path`, and the ingest log still has its built-in path.
    pub is_log_left_behind: bool,
}

impl Loaded {
    /// Lets the ingest log follow `storage.trace.wal.path`, unless its built-in folder `has_files`: those may be acknowledged spans.
    /// Fails if both folders have files, since either log would be abandoned.
    pub fn move_log_with_wal(&mut self, has_files: impl Fn(&str) -> bool) -> Result<(), Error> {
        if !self.is_log_left_behind {
            return Ok(());
        }
        let built_in = std::mem::take(&mut self.config.ingest_log.embedded.path);
        let moved = self.config.ingest_log_path();
        self.is_log_left_behind = has_files(&built_in);
        if self.is_log_left_behind && has_files(&moved) {
            let message = format!(
                "there are ingest logs in both {built_in} and {moved}; set this key to use the first, or move the first away to use the second. Either may have spans that are not in blocks"
            );
            let list = vec![Problem {
                mark: Mark::default(),
                path: LOG_PATH.to_owned(),
                message,
            }];
            return Err(Error::Invalid(Problems {
                source: String::new(),
                list,
                mended: String::new(),
            }));
        }
        if self.is_log_left_behind {
            self.config.ingest_log.embedded.path = built_in;
        }
        Ok(())
    }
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
        self.by_flag(path) || has_key(self.root, path)
    }

    /// The place of a key in the file, or of the nearest one above it; none if a flag sets it.
    pub fn mark(&self, path: &str) -> Mark {
        match find(self.root, path) {
            Some((mark, _)) if !self.by_flag(path) => mark,
            _ => Mark::default(),
        }
    }

    fn placed(&self, mut problem: Problem) -> Problem {
        problem.mark = self.mark(&problem.path);
        problem
    }

    /// A key as messages name it.
    pub fn named(&self, path: &str) -> String {
        match find(self.root, path) {
            Some((mark, _)) if mark.line > 0 && !self.by_flag(path) => {
                format!("{path} (line {})", mark.line)
            }
            _ => path.to_string(),
        }
    }
}

fn has_key(root: &Node, path: &str) -> bool {
    find(root, path).is_some_and(|(_, rest)| rest.is_empty())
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
    load_with_overlays(invocation, file, &[], env)
}

/// As [`load`], with the files of `-config.overlay` between the file and the flags.
pub fn load_with_overlays(
    invocation: &Invocation,
    file: Option<Source<'_>>,
    overlays: &[Source<'_>],
    env: Env<'_>,
) -> Result<Loaded, Error> {
    let sources = file.iter().chain(overlays).copied();
    let hint = unexpanded::hint(sources.filter(|_| !invocation.expand_env));
    match load_layers(invocation, file, overlays, env) {
        Ok(loaded) => Ok(Loaded {
            variables_note: hint.map(|hint| Warning::new(hint, "")),
            ..loaded
        }),
        Err(error) => Err(unexpanded::with_hint(error, hint)),
    }
}

fn load_layers(
    invocation: &Invocation,
    file: Option<Source<'_>>,
    overlays: &[Source<'_>],
    env: Env<'_>,
) -> Result<Loaded, Error> {
    let mut source = file.unwrap_or(Source {
        name: "embedded defaults",
        text: EMBEDDED_DEFAULTS,
    });
    let parsed = parse_text(source, invocation.expand_env && file.is_some(), env)?;
    let mut files = read(invocation, source, parsed, None)?;
    let first_wal_path = files.config.storage.trace.wal.path.clone();
    let built_in = file.is_none().then(|| files.root.clone());
    let (mut overlaid, mut receivers_note) = (Vec::new(), None);
    for overlay in overlays {
        source = *overlay;
        let parsed = parse_text(source, invocation.expand_env, env)?;
        overlaid.push(parsed.root.clone());
        let had_default_receivers = files.config.distributor.receivers.0.is_empty();
        files = read(invocation, source, parsed, Some(files))?;
        if had_default_receivers {
            receivers_note = crate::overlay::disabled_receivers(
                source.name,
                &files.config.distributor.receivers,
            );
        }
    }
    let Files {
        root,
        mut config,
        doubts,
        is_legacy,
    } = files;
    let given = Given {
        root: &root,
        settings: &invocation.settings,
    };
    apply(&invocation.settings, &mut config)?;
    crate::read_only::apply(&mut config);
    crate::scalable::apply_defaults(&mut config, &given);
    let fatal = check::fatal(&config);
    if !fatal.is_empty() {
        let list = fatal.into_iter().map(|one| given.placed(one)).collect();
        return Err(Error::Invalid(sorted(source, list)));
    }
    let is_built_in = |path: &str| {
        built_in.as_ref().is_some_and(|root| has_key(root, path))
            && !overlaid.iter().any(|root| has_key(root, path))
            && !given.by_flag(path)
    };
    let idle = effect::idle(&config, &given, &is_built_in);
    let mut warnings = Warning::of_doubts(&doubts);
    warnings.extend(check::warnings(&config, is_legacy, &given));
    warnings.extend(idle.warnings());
    Ok(Loaded {
        has_retention: given.has("backend_worker.compaction.block_retention"),
        has_block_bytes: given.has("live_store.max_block_bytes"),
        has_segment_size: given.has("ingest_log.embedded.segment_size"),
        has_min_free_bytes: given.has("ingest_log.embedded.min_free_bytes"),
        is_log_left_behind: config.target == "all"
            && !config.read_only
            && config.storage.trace.wal.path != first_wal_path
            && is_built_in(LOG_PATH),
        warnings,
        notes: idle.notes().collect(),
        receivers_note,
        variables_note: None,
        config,
    })
}

/// The files that were read so far, merged.
struct Files {
    root: Node,
    config: Config,
    doubts: Vec<Problem>,
    is_legacy: bool,
}

/// Reads one more file. Those `below` it had no problem, so any problem is this file's.
fn read(
    invocation: &Invocation,
    source: Source<'_>,
    parsed: yaml::Parsed,
    below: Option<Files>,
) -> Result<Files, Error> {
    let mut problems = parsed.problems;
    let legacy_flag = invocation
        .settings
        .iter()
        .any(|s| s.path == "overrides.enable_legacy_overrides" && s.value == "true");
    let mut reader = Reader::default();
    let (written, mut is_legacy) = legacy::translate_config(parsed.root, legacy_flag, &mut reader);
    let mut root = crate::tempo2::translate(written.clone(), &mut reader);
    let mut doubts = Vec::new();
    if let Some(below) = below {
        root = crate::overlay::merged(below.root, root);
        is_legacy |= below.is_legacy;
        doubts = below.doubts;
    }
    let mut config = Config::default();
    read_value(&mut config, &root, &mut reader);
    problems.append(&mut reader.problems);
    if problems.is_empty() {
        // Those without a line were found in a file below already.
        doubts.extend(reader.doubts.into_iter().filter(|one| one.mark.line > 0));
        return Ok(Files {
            root,
            config,
            doubts,
            is_legacy,
        });
    }
    let given = Given {
        root: &root,
        settings: &invocation.settings,
    };
    // What else is wrong may follow from these; but for the target, which stands for itself.
    let needs_flags = config.is_scalable_single_binary() && given.by_flag("ingest.kafka.topic");
    if !given.by_flag("target") && !needs_flags {
        let target = check::target(&config).into_iter();
        problems.extend(target.map(|one| given.placed(one)));
    }
    Err(Error::Parse(Problems {
        mended: mended::lines(&reader.moved, &written),
        ..sorted(source, problems)
    }))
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
