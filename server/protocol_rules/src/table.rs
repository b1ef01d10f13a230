//! The differences among the rules.

use crate::Rules;

/// A row has a predicate's name, the first value for which it is true, a subject, and the behaviour before and from then on.
macro_rules! table {
    ($($name:ident: $since:ident, $subject:literal, $before:literal, $after:literal;)*) => {
        impl Rules {$(
            #[doc = concat!($subject, ": ", $after)]
            #[must_use]
            pub fn $name(self) -> bool {
                self as u8 >= Self::$since as u8
            }
        )*}

        #[cfg(test)]
        pub(crate) const ROWS: &[(Rules, [&str; 3])] = &[$((Rules::$since, [$subject, $before, $after])),*];
    };
}

table! {}
