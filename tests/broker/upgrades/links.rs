//! Links between this checkout and the releases.

use thalweg_testkit::{Broker, eventually};

use super::{Release, for_each_release_with_services, older_releases, previous_release, upgrade};

const AWAIT_CUT: &str = r#"until thalweg link status east --json | grep -E '"cut_age_ms": *[0-9]'; do sleep 0.2; done"#;

/// The end of the reason for refusing a site of an older release.
const REMEDY: &str = "upgrade all its nodes to 0.4.0 or later";

fn create_link(source: &Broker) -> String {
    format!("thalweg link create east --from {} --topics clicks", source.bootstrap())
}

/// Writes the numbers up to `last` at the source, and waits until the standby has exactly those.
fn assert_mirrors(source: &Broker, standby: &Broker, last: usize) {
    let current = Release::current();
    current.ok(source, &format!("seq {} {last} | thalweg produce clicks", last - 9));
    let expected = current.ok(source, &format!("seq {last}"));
    eventually(|| {
        let ran = current.run_at(standby, "thalweg consume clicks -e");
        if ran.stdout == expected { Ok(()) } else { Err(format!("{ran:?}")) }
    });
}

#[test]
#[ignore = "long form: .ci/full upgrades"]
fn a_link_goes_on_whichever_site_is_upgraded_first() {
    for_each_release_with_services(|release| {
        for order in [[0, 1], [1, 0]] {
            let mut sites = [(); 2].map(|()| Broker::start(release.options().cores(1)));
            let [source, standby] = &sites;
            release.ok(source, "thalweg topic create clicks");
            release.ok(standby, &create_link(source));
            assert_mirrors(source, standby, 10);

            for (site, last) in order.into_iter().zip([20, 30]) {
                sites[site].stop();
                upgrade(&mut sites[site]);
                let [source, standby] = &sites;
                assert_mirrors(source, standby, last);
            }

            let [_, standby] = &sites;
            Release::current().ok(standby, "thalweg link promote east");
            assert_mirrors(standby, standby, 40);
        }
    });
}

#[test]
#[ignore = "long form: .ci/full upgrades"]
fn links_with_the_previous_release_take_cuts_and_fence_in_both_directions() {
    let release = previous_release();
    let current = Release::current();
    for [of_source, of_standby] in [[release, &current], [&current, release]] {
        let [source, standby] = &[of_source, of_standby].map(|it| Broker::start(it.options().cores(1)));
        of_source.ok(source, "thalweg topic create clicks");
        of_standby.ok(standby, &create_link(source));
        assert_mirrors(source, standby, 10);

        of_standby.ok(standby, AWAIT_CUT);
        // Release 0.4.0 needs no consent, and fences nothing.
        let consent = if of_standby.version == release.version { "" } else { " --accept live-source" };
        current.ok(standby, &format!("thalweg link failover east{consent}"));
        of_standby.ok(standby, "thalweg link failback east");
        assert_mirrors(standby, source, 20);

        current.ok(source, "until thalweg link promote east; do sleep 0.2; done");
        assert_mirrors(source, source, 30);

        let refusal = current.refusal(standby, "thalweg produce clicks refused --timeout 2");
        assert!(refusal.contains("the topic is fenced"), "{refusal}");
    }
}

#[test]
#[ignore = "long form: .ci/full upgrades"]
fn a_source_of_an_older_release_is_refused() {
    let current = Release::current();
    let standby = Broker::start(current.options().cores(1));

    for release in older_releases() {
        let source = Broker::start(release.options().cores(1));
        release.ok(&source, "thalweg topic create clicks");

        let refusal = current.refusal(&standby, &create_link(&source));
        assert!(refusal.contains(REMEDY), "release {}: {refusal}", release.version);
    }
}

/// Waits until the link's status has a problem about `subject` that asks for the upgrade.
fn await_refusal(release: &Release, standby: &Broker, subject: &str) {
    eventually(|| {
        let status = release.run_at(standby, "thalweg link status east");
        let is_refused = status.stdout.lines().any(|line| line.contains(subject) && line.contains(REMEDY));
        if is_refused { Ok(()) } else { Err(format!("{status:?}")) }
    });
}

#[test]
#[ignore = "long form: .ci/full upgrades"]
fn an_existing_link_reports_an_older_source_and_copies_its_further_topics() {
    let current = Release::current();

    for release in older_releases().filter(|release| release.has_services()) {
        let source = Broker::start(release.options().cores(1));
        let mut standby = Broker::start(release.options().cores(1));
        release.ok(&standby, &create_link(&source));
        standby.stop();
        upgrade(&mut standby);
        await_refusal(&current, &standby, "topics");

        release.ok(&source, "thalweg topic create clicks");
        assert_mirrors(&source, &standby, 10);
    }
}

#[test]
#[ignore = "long form: .ci/full upgrades"]
fn a_standby_of_an_older_release_gets_no_cut_and_no_fence() {
    let current = Release::current();

    for release in older_releases().filter(|release| release.has_services()) {
        let source = Broker::start(current.options().cores(1));
        let standby = Broker::start(release.options().cores(1));
        current.ok(&source, "thalweg topic create clicks");
        release.ok(&standby, &create_link(&source));
        assert_mirrors(&source, &standby, 10);

        await_refusal(release, &standby, "the cut");

        // That release repeats a refused fence for as long as it is told to wait.
        let refusal = release.refusal(&standby, "thalweg link promote east --wait 3s");
        assert!(refusal.contains(REMEDY), "{refusal}");
        await_refusal(release, &standby, "cannot fence the source");
        assert_mirrors(&source, &standby, 20);
    }
}
