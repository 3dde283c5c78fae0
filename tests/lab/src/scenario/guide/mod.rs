//! A reader types the guide's chapters in their order, into three machines that have nothing installed. The manual's
//! transcripts are from here, unless a command needs a cluster of another kind.

mod backups;
mod bad_night;
mod chapter;
mod other_pages;
mod routine;
mod setting_up;

use super::Verdict;
use super::readme_from_bare_machines::create_the_clients_table;
use crate::error::Result;
use crate::harness::{Client, Lab};

pub(super) fn the_guide(lab: &Lab) -> Verdict {
    setting_up::install(lab)?;
    setting_up::create(lab)?;
    setting_up::connect_an_application(lab)?;
    backups::back_up_and_restore(lab)?;
    let client = begin_to_write(lab)?;
    routine::switch_over(lab)?;
    routine::patch(lab)?;
    routine::monitor(lab)?;
    bad_night::live_through(lab, client)?;
    other_pages::type_their_commands(lab)
}

/// Only after the restore, which would take its rows back.
fn begin_to_write(lab: &Lab) -> Result<Client> {
    create_the_clients_table(lab)?;
    chapter::when_well(lab, "srv1", "pgbaton hba add --yes 'host all client all trust'")?;
    let client = lab.patient_client()?;
    client.wait_for_rows(50).map(|()| client)
}
