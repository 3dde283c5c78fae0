//! The exit reason, as Pacemaker reads and shows it.

use std::io::Write;

use crate::types::Failure;

/// Writes the reason in the form that Pacemaker reads: the last `ocf-exit-reason:` line on stderr.
pub fn report(failure: &Failure) {
    let reason: String = failure.to_string().chars().map(|c| if c.is_control() { ' ' } else { c }).take(1000).collect();
    let line = format!("ocf-exit-reason:{}\n", with_pointer_to_log(&reason));
    let _ = std::io::stderr().write_all(line.as_bytes());
}

/// Before version 3.0.2 Pacemaker shows only this many bytes of a reason (`EXIT_REASON_MAX_LEN` in services_linux.c).
const SHOWN: usize = 128;

/// Points to the full text of a long reason, whose cure an administrator must not miss. It is inserted into the part that
/// is shown, and the reason continues after it.
const POINTER: &str = " [full text: journalctl _UID=0 | grep pgbaton]";

fn with_pointer_to_log(reason: &str) -> String {
    if reason.len() <= SHOWN {
        return reason.to_owned();
    }
    let fits = |end: &usize| *end <= SHOWN - POINTER.len();
    let at = reason.match_indices(' ').map(|(at, _)| at).take_while(fits).last().unwrap_or_default();
    let (beginning, rest) = reason.split_at(at);
    let mut line = format!("{beginning}{POINTER}{rest}");
    // Versions 3.0.0 and 3.0.1 lose the whole result, including the exit code, if the cut splits a character (`pcmk__xml_parse`).
    let end = (0..=SHOWN).rfind(|at| line.is_char_boundary(*at)).unwrap_or_default();
    line.insert_str(end, &" ".repeat(SHOWN - end));
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_shown_of_a_long_reason_says_where_the_rest_is() {
        let short = "x".repeat(SHOWN);
        assert_eq!(with_pointer_to_log(&short), short);
        for word in ["it has diverged ", "ä ö ", "无法 ", "x 🐘🐘 "] {
            let long = word.repeat(30);
            let line = with_pointer_to_log(&long);
            assert!(line.find(POINTER).is_some_and(|at| at + POINTER.len() <= SHOWN && at > SHOWN / 2), "{line}");
            assert!(line.is_char_boundary(SHOWN), "{line}");
            assert_eq!(line.replace(POINTER, "").replace(' ', ""), long.replace(' ', ""));
        }
        assert!(with_pointer_to_log(&"x".repeat(200)).starts_with(POINTER));
    }
}
