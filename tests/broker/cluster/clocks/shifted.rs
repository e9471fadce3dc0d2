//! A wall clock for one broker. The machine's clock is never set.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::process::Command;

use thalweg_testkit::{Broker, Need, have, repository};

pub(super) struct ShiftedClock(File);

impl ShiftedClock {
    /// It applies from the broker's next start on. `None` if the test is skipped.
    pub(super) fn install(broker: &mut Broker) -> Option<Self> {
        if !have("clocks", &[Need::tool(&["cc", "--version"], "gcc")]) {
            return None;
        }

        let source = repository().join("tests/testkit/shifted_clock.c");
        let library = broker.dir().join("shifted_clock.so");
        let compiled =
            Command::new("cc").args(["-shared", "-fPIC", "-o"]).arg(&library).arg(source).arg("-ldl").status();
        assert!(compiled.unwrap().success());

        let path = broker.dir().join("seconds_ahead");
        let options = broker.options_mut();
        *options = options.clone().env("LD_PRELOAD", library.display()).env("SHIFTED_CLOCK_FILE", path.display());

        let clock = Self(File::create(path).unwrap());
        clock.set_ahead(0);
        Some(clock)
    }

    pub(super) fn set_ahead(&self, seconds: i64) {
        self.0.write_all_at(&seconds.to_ne_bytes(), 0).unwrap();
    }
}
