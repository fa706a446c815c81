//! A statement's way: its text to a plan ([`bind`], [`plans`], [`auto_parameters`]), its parameters, its run, and what it gives. [`point`] answers
//! statements about one row without any of that.

pub(crate) mod answer;
pub(crate) mod auto_parameters;
pub(crate) mod bind;
pub(crate) mod copy;
pub(crate) mod functions;
pub(crate) mod many;
pub(crate) mod params;
pub(crate) mod past;
pub(crate) mod plans;
pub(crate) mod point;
pub(crate) mod result;
pub(crate) mod rights;
pub(crate) mod run;
pub(crate) mod spooled;
