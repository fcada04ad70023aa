//! Blocks of the process as a whole: `memory`, `runtime`, `usage_report`.

use super::grpc_client::Backoff;
use crate::block::{block, choice};
use crate::effect::{own, unused};
use crate::types::Size;

choice! {
    /// How sockets are driven.
    pub enum NetDriver {
        /// io_uring where the kernel allows it, else epoll.
        Auto = "auto",
        IoUring = "io_uring",
        Epoll = "epoll",
    }
}

choice! {
    /// How files are written.
    pub enum DiskDriver {
        /// io_uring where the kernel allows it, else pwrite.
        Auto = "auto",
        IoUring = "io_uring",
        Pwrite = "pwrite",
        /// Only in programs that are built with the cargo feature of this name.
        Glommio = "glommio",
    }
}

choice! {
    /// When each shard is bound to a CPU.
    pub enum PinShards {
        /// Where the process has as many CPUs as shards, and the machine more.
        Auto = "auto",
        /// Wherever there are enough CPUs: for machines that nobody shares.
        Always = "always",
        Never = "never",
    }
}

block! {
    /// How the shards run. Vivace's own block.
    pub struct Runtime {
        /// Network I/O driver. `auto` uses io_uring where the kernel allows it, and epoll otherwise.
        driver: NetDriver;
        /// Disk I/O driver. `auto` uses io_uring where the kernel allows it, and pwrite otherwise. `glommio` needs the Cargo
        /// feature of that name.
        disk: DiskDriver;
        /// Pin each shard to a CPU. `auto` pins when CPUs are reserved for the process, `always` whenever there are enough CPUs.
        pin: PinShards;
        /// Alias of `pin`: true means `always`, false means `never`.
        pin_threads: Option<bool>;
    }
}

block! {
    /// The web page of the server, at `<http_api_prefix>/ui/`. Vivace's own block.
    pub struct Explorer {
        /// Serve the web UI at `<http_api_prefix>/ui/`.
        enabled: bool = true;
        /// URL template for the link from a span to its logs. Placeholders: `{traceId}`, `{spanId}`, `{service}`, `{from}` and
        /// `{to}` (Unix milliseconds).
        log_link: String;
        /// Named links from a span to logs and dashboards, at most 32.
        links: Vec<ExplorerLink>;
    }
}

block! {
    /// A link from a span to another site.
    pub struct ExplorerLink {
        /// Text of the link.
        name: String;
        /// URL template, with the scheme `http` or `https`. It has the placeholders of `log_link`, and `{span.KEY}` and
        /// `{resource.KEY}` for attributes. Values are percent-encoded.
        url: String;
    }
}

block! {
    /// The memory of the process.
    pub struct Memory {
        /// Memory limit of the process, at least 16MiB. 0 means the cgroup limit or the machine's memory, times
        /// `automemlimit_ratio`.
        #[effect(own())]
        limit: Size;
        /// Take the limit from the cgroup. Vivace does so anyway when `limit` is 0.
        #[effect(unused("the cgroup limit is always detected"))]
        automemlimit_enabled: bool;
        /// Fraction of the cgroup limit or the machine's memory to use when `limit` is 0.
        automemlimit_ratio: f64 = 0.8;
        /// Size of the in-memory cache of bloom filters, Parquet footers and columns. It takes half of the memory budget at most.
        /// 0 means 1/16 of the budget, at most 512MiB, or 256MiB per shard if that is more.
        #[effect(own())]
        block_cache: Size;
    }
}

block! {
    /// Anonymous statistics of use. Accepted; Vivace sends none.
    pub struct UsageReport {
        /// Send statistics. Accepted; Vivace sends none.
        reporting_enabled: bool = true;
        backoff: Backoff = Backoff { max_retries: 0, ..Backoff::default() };
    }
}
