//! etcd's v2 error codes, with the texts and HTTP statuses that clients match on.

use crate::V2Error;

macro_rules! codes {
    ($($variant:ident = $number:literal, $status:literal, $message:literal;)*) => {
        /// An `errorCode`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Code {
            $(#[doc = $message] $variant = $number,)*
        }

        impl Code {
            /// The code of an error; one of a newer release is [`Internal`](Self::Internal).
            #[must_use]
            pub fn of(error: &V2Error) -> Self {
                match error.code {
                    $($number => Self::$variant,)*
                    _ => Self::Internal,
                }
            }

            /// etcd's `message`.
            #[must_use]
            pub const fn message(self) -> &'static str {
                match self { $(Self::$variant => $message,)* }
            }

            /// etcd's HTTP status.
            #[must_use]
            pub const fn status(self) -> u16 {
                match self { $(Self::$variant => $status,)* }
            }
        }
    };
}

codes! {
    KeyNotFound = 100, 404, "Key not found";
    CompareFailed = 101, 412, "Compare failed";
    NotAFile = 102, 403, "Not a file";
    NotADirectory = 104, 400, "Not a directory";
    KeyExists = 105, 412, "Key already exists";
    RootIsReadOnly = 107, 400, "Root is read only";
    DirectoryNotEmpty = 108, 403, "Directory not empty";
    Unauthorized = 110, 401, "The request requires user authentication";
    PrevValueRequired = 201, 400, "PrevValue is Required in POST form";
    InvalidTtl = 202, 400, "The given TTL in POST form is not a number";
    InvalidIndex = 203, 400, "The given index in POST form is not a number";
    InvalidField = 209, 400, "Invalid field";
    InvalidForm = 210, 400, "Invalid POST form";
    ValueOnRefresh = 211, 400, "Value provided on refresh";
    RefreshWithoutTtl = 212, 400, "A TTL must be provided on refresh";
    Internal = 300, 500, "Raft Internal Error";
    HistoryCleared = 401, 400, "The event in requested index is outdated and cleared";
}

impl Code {
    /// An error at the tree's `index`, which is 0 if the tree was not read.
    #[must_use]
    pub fn at(self, cause: impl Into<String>, index: u64) -> V2Error {
        V2Error {
            code: self as u32,
            cause: cause.into(),
            index,
        }
    }

    /// The error for a sender who lacks a right, or is unknown.
    #[must_use]
    pub fn denied() -> V2Error {
        Self::Unauthorized.at("Insufficient credentials", 0)
    }
}
