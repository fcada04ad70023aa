//! Limits the extra work of hedged requests to queriers, and ejects the queriers whose requests others keep answering.
//!
//! Each shard has its own state. A slow query or a common outage of the bucket ejects nobody, because its hedges do not win.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use vivace_shards::metrics::{counter, counter_vec};
use vivace_shards::time::Instant;

/// The budget counts answers: a hedge that loses or fails costs this many.
const HEDGE_COST: u32 = 10;
const MAX_BUDGET: u32 = 10 * HEDGE_COST;

/// A querier is ejected when others have answered so many of its requests in a row.
const LOSSES_TO_EJECT: u32 = 3;
/// An ejection lasts twice as long each time that it recurs without an answer in between.
const FIRST_EJECTION: Duration = Duration::from_secs(10);
const MAX_EJECTION: Duration = Duration::from_secs(60);
/// The losses of a querier that gets no more requests are forgotten after this time.
const FORGET_AFTER: Duration = Duration::from_secs(600);

pub(super) struct Hedging {
    budget: Cell<u32>,
    losses: RefCell<BTreeMap<SocketAddr, Losses>>,
}

/// The requests of one querier that others have answered since its last answer.
struct Losses {
    count: u32,
    last_at: Instant,
    /// When its last ejection began, and its length.
    ejection: Option<(Instant, Duration)>,
}

impl Losses {
    fn is_ejected(&self) -> bool {
        (self.ejection).is_some_and(|(since, length)| since.elapsed() < length)
    }
}

/// A hedge that is under way. It counts as lost unless [`Hedge::won`] is called.
pub(super) struct Hedge<'h> {
    hedging: &'h Hedging,
    cost: u32,
    outcome: &'static str,
}

impl Hedge<'_> {
    /// `loser` has not answered the request.
    pub fn won(mut self, loser: SocketAddr) {
        self.outcome = "won";
        self.hedging.add_budget(self.cost);
        self.hedging.add_loss(loser);
    }
}

impl Drop for Hedge<'_> {
    fn drop(&mut self) {
        let hedges = counter_vec(
            "vivace_query_frontend_hedged_requests_total",
            "Requests that were also sent to another querier, by outcome: won if that hedge or a later hedge answered first, else lost.",
            &["outcome"],
        );
        hedges.with_label_values(&[self.outcome]).inc();
    }
}

impl Default for Hedging {
    fn default() -> Self {
        Self {
            budget: Cell::new(MAX_BUDGET),
            losses: RefCell::default(),
        }
    }
}

impl Hedging {
    fn add_budget(&self, amount: u32) {
        self.budget.update(|budget| MAX_BUDGET.min(budget + amount));
    }

    pub fn answered(&self, querier: SocketAddr) {
        self.add_budget(1);
        let mut losses = self.losses.borrow_mut();
        // A querier without its bucket still answers some earlier requests from its caches.
        if losses.get(&querier).is_some_and(|one| !one.is_ejected()) {
            losses.remove(&querier);
        }
    }

    /// None: the budget is used up. `is_free`: the first querier is gone, so no work is done twice.
    pub fn begin(&self, is_free: bool) -> Option<Hedge<'_>> {
        let cost = if is_free { 0 } else { HEDGE_COST };
        self.budget.set(self.budget.get().checked_sub(cost)?);
        Some(Hedge {
            hedging: self,
            cost,
            outcome: "lost",
        })
    }

    fn add_loss(&self, querier: SocketAddr) {
        let (mut all, now) = (self.losses.borrow_mut(), Instant::now());
        all.retain(|_, losses| now - losses.last_at < FORGET_AFTER);
        let losses = all.entry(querier).or_insert(Losses {
            count: 0,
            last_at: now,
            ejection: None,
        });
        (losses.count, losses.last_at) = (losses.count.saturating_add(1), now);
        if losses.count < LOSSES_TO_EJECT || losses.is_ejected() {
            return;
        }
        let length =
            (losses.ejection).map_or(FIRST_EJECTION, |(_, last)| MAX_EJECTION.min(2 * last));
        losses.ejection = Some((now, length));
        counter(
            "vivace_query_frontend_querier_ejections_total",
            "Times that a shard stopped using a querier for a while, because other queriers kept answering its requests.",
        )
        .inc();
        tracing::warn!(%querier, duration = ?length, "ejecting a querier whose requests others had to answer; check its network and its access to the bucket");
    }

    /// Removes the queriers whose last request another querier has answered, unless that leaves none.
    pub fn remove_overtaken(&self, queriers: &mut Vec<SocketAddr>) {
        let losses = self.losses.borrow();
        let has_no_losses = |querier: &SocketAddr| !losses.contains_key(querier);
        if queriers.iter().any(has_no_losses) {
            queriers.retain(has_no_losses);
        }
    }

    /// Removes the ejected queriers from a list, but at most half of it.
    pub fn remove_ejected(&self, queriers: &mut Vec<SocketAddr>) {
        let (losses, mut removable) = (self.losses.borrow(), queriers.len() / 2);
        queriers.retain(|querier| {
            let is_removed = removable > 0 && losses.get(querier).is_some_and(Losses::is_ejected);
            removable -= usize::from(is_removed);
            !is_removed
        });
    }
}
