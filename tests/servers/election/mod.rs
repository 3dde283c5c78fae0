//! Which node is promoted, and what a promotion waits for.

mod catch_up;
mod disqualification;
mod final_position;
mod full_wal_volume;
mod manual_promotion;
mod name_lookup;
mod newer_formats;
mod replay;
mod resumption;
mod scores;
mod skipped_timelines;
mod switchover;
mod votes;
mod wal_position;
