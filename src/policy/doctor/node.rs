//! What `validate-all` says about the parameters and about this node's instance.

use super::facts::{Facts, Known};
use super::sheet::{Checked, Grade, Sheet};

pub(super) fn parameters(facts: &Facts, sheet: &mut Sheet) -> Checked {
    for failure in facts.parameters.complaints() {
        sheet.error(failure.to_string());
    }
    Ok(())
}

pub(super) fn instance(facts: &Facts, sheet: &mut Sheet) -> Checked {
    let local = facts.local.as_ref()?;
    for complaint in &local.complaints {
        sheet.error(complaint);
    }
    pass_on(Grade::Error, &local.listening, sheet)
}

pub(super) fn upstream(facts: &Facts, sheet: &mut Sheet) -> Checked {
    pass_on(Grade::Error, &facts.local.as_ref()?.upstream, sheet)
}

pub(super) fn rejoin(facts: &Facts, sheet: &mut Sheet) -> Checked {
    let local = facts.local.as_ref()?;
    if let Some(text) = &local.programs {
        sheet.warn(text);
    }
    pass_on(Grade::Warning, &local.parent, sheet)
}

pub(super) fn login(facts: &Facts, sheet: &mut Sheet) -> Checked {
    let (local, role) = (facts.local.as_ref()?, &facts.parameters.pguser);
    if let Some(text) = local.login.as_ref()? {
        sheet.error(format!("{text}; see \"The agent's role\" in pgbaton-setup(7)"));
    } else if local.needs_password {
        sheet.note(format!(
            "pg_hba.conf asks the agent's role {role} for a password, so changing that shuts the agent out on all \
             nodes; prefer the method peer"
        ));
    }
    Ok(())
}

fn pass_on(grade: Grade, advice: &Known<Option<String>>, sheet: &mut Sheet) -> Checked {
    if let Some(text) = advice.as_ref()? {
        sheet.add(grade, text.clone());
    }
    Ok(())
}
