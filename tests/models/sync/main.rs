//! Explores the rules of synchronous commits exhaustively. The models supply a small cluster and the truth about it;
//! the decisions are the agent's own ([`real`]). No server is needed.
//!
//! | model | nodes | what it shows |
//! |---|---|---|
//! | [`guards`] | 2 to 4 | no order of steps that the guards allow loses an acknowledged commit |
//! | [`upkeep`] | 2 to 4 | nor do the steps that the agent picks, wherever it or the primary dies |
//! | [`rest`] | 2 to 4 | these steps soon come to an end, and commits are then acknowledged as promised |
//! | [`logs`] | 3 and 4 | the voter with the highest position has every commit that any voter has |
//! | [`copies`] | 2 and 3 | no election by an old copy of the record loses a commit, with two known exceptions |
//! | [`replaced`] | 3 | a record that a tool has rolled back or erased is recognized, with two known exceptions; an adoption removes it for good |
//! | [`zones`] | 2 to 4 | with `sync_zone`, the other zones can take over from the primary's with every commit |
//!
//! [`flaws`] removes one rule at a time, and expects a counterexample. `--nocapture` prints these, and the numbers of
//! states.
//!
//! The elections know no final positions and, outside of [`copies`], no disqualifications. So the record alone is shown
//! to suffice, which is what lets those two objections lapse.
//!
//! Not modelled: time, the order of names under `FIRST`, and a write that is in flight when the ring breaks.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod copies;
#[path = "../count.rs"]
mod count;
mod flaws;
mod guards;
mod logs;
mod real;
mod replaced;
mod rest;
mod search;
mod upkeep;
mod values;
mod world;
mod zones;
