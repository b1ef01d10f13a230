//! Optional arguments for the core's builders.

/// Applies a builder's method only if the program has given its argument.
pub trait Optional: Sized {
    /// Calls `set` if there is a value.
    fn with<T>(self, value: Option<T>, set: impl FnOnce(Self, T) -> Self) -> Self {
        match value {
            Some(value) => set(self, value),
            None => self,
        }
    }

    /// Calls `set` if the flag is true.
    fn with_flag(self, flag: bool, set: impl FnOnce(Self) -> Self) -> Self {
        if flag { set(self) } else { self }
    }

    /// Calls `set` with what `read` makes of the value, if there is one.
    ///
    /// # Errors
    /// Those of `read`.
    fn try_with<V, T, E>(
        self,
        value: Option<V>,
        read: impl FnOnce(V) -> Result<T, E>,
        set: impl FnOnce(Self, T) -> Self,
    ) -> Result<Self, E> {
        Ok(self.with(value.map(read).transpose()?, set))
    }
}

impl<B> Optional for B {}
