//! What a reader passed over or had to work around, kept as a value for whoever asked.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

/// Remarks on facts that were found nevertheless: a malformed attribute, a server at an unexpected address. Readers add
/// to it instead of logging, and whoever asked decides what becomes of them. Clones share one list.
#[derive(Clone, Debug, Default)]
pub struct Remarks {
    list: Arc<Mutex<Vec<String>>>,
    listener: Arc<OnceLock<fn(&str)>>,
}

impl Remarks {
    /// Passes on every further remark at once. One that explains a hang must not wait for the end of the action.
    pub fn pass_to(&self, listener: fn(&str)) {
        self.listener.get_or_init(|| listener);
    }

    /// Adds a remark, unless it is there already: a loop reads the same fact many times.
    pub fn add(&self, remark: String) {
        let mut remarks = self.list();
        if !remarks.contains(&remark) {
            self.listener.get().inspect(|listener| listener(&remark));
            remarks.push(remark);
        }
    }

    /// The remarks so far, oldest first.
    pub fn all(&self) -> Vec<String> {
        self.list().clone()
    }

    fn list(&self) -> MutexGuard<'_, Vec<String>> {
        self.list.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_remark_is_kept_and_passed_on_once() {
        static HEARD: Mutex<String> = Mutex::new(String::new());
        let remarks = Remarks::default();
        let shared = remarks.clone();
        remarks.pass_to(|remark| HEARD.lock().unwrap().push_str(remark));
        for remark in ["b", "a", "b"] {
            shared.add(remark.to_owned());
        }
        assert_eq!(remarks.all(), ["b", "a"]);
        assert_eq!(*HEARD.lock().unwrap(), "ba");
    }
}
