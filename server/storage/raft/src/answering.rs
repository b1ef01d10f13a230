//! Lets a thread that waits for many answers of a batch be woken after the last of them.
//!
//! Woken by the first, it may take the core of the thread that answers, send that one answer by itself, and sleep again.

use std::cell::RefCell;

type Deferred = Vec<Box<dyn FnOnce()>>;

thread_local! {
    /// There while this thread answers.
    static DEFERRED: RefCell<Option<Deferred>> = const { RefCell::new(None) };
}

/// For wakers: calls `wake` when this thread has given the answers that it is giving; at once if it gives none.
pub fn afterwards(wake: impl FnOnce() + 'static) {
    let mut wake = Some(wake);
    // A thread that is ending gives none.
    let _ = DEFERRED.try_with(|deferred| {
        if let Some(deferred) = &mut *deferred.borrow_mut() {
            deferred.extend(wake.take().map(|wake| Box::new(wake) as _));
        }
    });
    if let Some(wake) = wake {
        wake();
    }
}

/// Gives answers that belong together.
pub fn together<T>(answer: impl FnOnce() -> T) -> T {
    /// Also after a panic.
    struct End(Option<Deferred>);

    impl Drop for End {
        fn drop(&mut self) {
            for wake in DEFERRED.replace(self.0.take()).into_iter().flatten() {
                wake();
            }
        }
    }

    let _end = End(DEFERRED.replace(Some(Vec::new())));
    answer()
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn a_waking_waits_for_the_last_answer_and_for_nothing_else() {
        let (woken, wakings) = mpsc::channel();
        let wake = || {
            let woken = woken.clone();
            afterwards(move || woken.send(()).unwrap());
        };
        together(|| {
            wake();
            assert_eq!(wakings.try_iter().count(), 0);
        });
        assert_eq!(wakings.try_iter().count(), 1);
        wake();
        assert_eq!(wakings.try_iter().count(), 1);
        std::panic::catch_unwind(|| {
            together(|| {
                wake();
                panic!("while answering")
            })
        })
        .unwrap_err();
        assert_eq!(wakings.try_iter().count(), 1);
    }
}
