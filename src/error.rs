//! The error type of all parts.

use std::fmt;

/// The result of a call that can fail.
pub type Result<T> = std::result::Result<T, Error>;

/// Why a call failed. Unless it says otherwise, it has left the host's messages and bytes as they were.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Error {
    /// The call violates the API's contract, for example by passing a removed queue, a reservation from another tracker
    /// or, in C, a null pointer. The fields name what was misused and describe the problem.
    Misuse(&'static str, &'static str),
    /// An argument is out of range.
    Invalid {
        /// Its name.
        argument: &'static str,
        /// What the caller passed.
        value: i128,
        /// What it must be, to complete the sentence "it must be ...".
        expected: &'static str,
    },
    /// The allocator returned no memory.
    NoMemory,
    /// The call would exceed a limit that the host has set.
    Full {
        /// The name of the limit.
        limit: &'static str,
        /// Its value.
        value: u64,
    },
    /// There is no such message or request, or there is none any more.
    NotFound {
        /// The name of the argument.
        argument: &'static str,
        /// What the caller passed.
        value: u64,
    },
    /// The time for a wait is over.
    Timeout,
    /// The tracker, or a parent of it, does not accept waits. From a pull, it can also mean that the read pool has
    /// stopped.
    Stopped,
    /// The store returned this error code.
    Store(i32),
    /// The store returned a page that cannot be right, for this reason.
    BadPage(&'static str),
    /// A bug in this library.
    Internal,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Error::Misuse(argument, problem) => write!(f, "{argument} {problem}"),
            Error::Invalid { argument, value, expected } => {
                write!(f, "{argument} is {value}; it must be {expected}")
            }
            Error::NoMemory => f.write_str("the allocator returned no memory"),
            Error::Full { limit, value } => write!(f, "this would exceed {limit}, which is {value}"),
            Error::NotFound { argument: "sequence", value } => {
                write!(f, "sequence {value} is not in the state that this call requires")
            }
            Error::NotFound { argument, value } => {
                write!(f, "{argument} {value} does not exist, or not any more")
            }
            Error::Timeout => f.write_str("the timeout has expired"),
            Error::Stopped => f.write_str("waits for memory or for the read pool have been stopped"),
            Error::Store(code) => write!(f, "the store failed with code {code}"),
            Error::BadPage(reason) => write!(f, "the store returned a wrong page: {reason}"),
            Error::Internal => {
                f.write_str("a bug in queuecore: the object accepts no more calls except destroy")
            }
        }
    }
}

impl std::error::Error for Error {}
