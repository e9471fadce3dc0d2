//! Java's and librdkafka's admin clients show the sentence of a space's violation.

use thalweg_testkit::{Broker, Options, operate};

use super::tls::said;
use crate::jvm::Jars;
use crate::toolchain::source_dir;

const SENTENCE: &str = "Space `shop` bounds partitions to 1..4; topic `shop.wide` has 5.";

pub fn run(java: &Jars) {
    let broker = Broker::start(Options::default());
    operate(broker.bootstrap(), "space create shop --bound partitions=1..4");

    let librdkafka = super::python_program(&source_dir("python").join("violation.py").display().to_string());
    for mut program in [java.java("thalweg.clients.Violation"), librdkafka] {
        let printed = said(program.args([broker.bootstrap(), "shop.wide", "5"]).env_remove("LD_LIBRARY_PATH"), b"");
        assert_eq!(String::from_utf8_lossy(&printed).trim(), SENTENCE, "{program:?}");
    }
}
