//! The exit reason, as Pacemaker reads and shows it.

use std::io::Write;

use crate::types::Failure;

/// Writes the reason in the form that Pacemaker reads: the last `ocf-exit-reason:` line on stderr.
pub fn report(failure: &Failure) {
    let reason: String = failure.to_string().chars().map(|c| if c.is_control() { ' ' } else { c }).take(1000).collect();
    let line = format!("ocf-exit-reason:{}\n", with_place_of_rest(&reason));
    let _ = std::io::stderr().write_all(line.as_bytes());
}

/// Before version 3.0.2 Pacemaker shows so many bytes of a reason (`EXIT_REASON_MAX_LEN` in services_linux.c).
const SHOWN: usize = 128;

/// Where the way out is that a person must not miss. It is said within what is shown, and the reason goes on after it.
const REST: &str = " [all of it: journalctl _UID=0 | grep pgbaton]";

fn with_place_of_rest(reason: &str) -> String {
    if reason.len() <= SHOWN {
        return reason.to_owned();
    }
    let fits = |end: &usize| *end <= SHOWN - REST.len();
    let at = reason.match_indices(' ').map(|(at, _)| at).take_while(fits).last().unwrap_or_default();
    let (beginning, rest) = reason.split_at(at);
    let mut told = format!("{beginning}{REST}{rest}");
    // Versions 3.0.0 and 3.0.1 lose the answer, exit code and all, when it is cut within a character (`pcmk__xml_parse`).
    let end = (0..=SHOWN).rfind(|at| told.is_char_boundary(*at)).unwrap_or_default();
    told.insert_str(end, &" ".repeat(SHOWN - end));
    told
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_shown_of_a_long_reason_says_where_the_rest_is() {
        let short = "x".repeat(SHOWN);
        assert_eq!(with_place_of_rest(&short), short);
        for word in ["it has diverged ", "ä ö ", "无法 ", "x 🐘🐘 "] {
            let long = word.repeat(30);
            let told = with_place_of_rest(&long);
            assert!(told.find(REST).is_some_and(|at| at + REST.len() <= SHOWN && at > SHOWN / 2), "{told}");
            assert!(told.is_char_boundary(SHOWN), "{told}");
            assert_eq!(told.replace(REST, "").replace(' ', ""), long.replace(' ', ""));
        }
        assert!(with_place_of_rest(&"x".repeat(200)).starts_with(REST));
    }
}
