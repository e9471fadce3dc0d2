#![expect(clippy::unwrap_used, reason = "tests")]

use std::net::IpAddr;

use proptest::prelude::*;

use super::{Acl, *};
use crate::metadata::SecurityImage;
use crate::security::Principal;

/// `topic prefixed name principal host operation allow`
fn rule(text: &str) -> Acl {
    let words: Vec<&str> = text.split(' ').collect();
    let &[resource, pattern_type, name, principal, host, operation, permission] = &words[..] else { panic!("{text}") };
    Acl {
        resource_type: match resource {
            "topic" => 2,
            "group" => 3,
            _ => 4,
        },
        resource_name: name.to_owned(),
        pattern_type: if pattern_type == "prefixed" { pattern::PREFIXED } else { pattern::LITERAL },
        principal: format!("User:{principal}"),
        host: host.to_owned(),
        operation: match operation {
            "all" => 2,
            "read" => 3,
            "write" => 4,
            "alter" => 7,
            "describe" => 8,
            "alter-configs" => 11,
            other => panic!("{other}"),
        },
        permission: if permission == "deny" { permission::DENY } else { permission::ALLOW },
    }
}

fn index(rules: &[&str]) -> AclIndex {
    let mut index = AclIndex::default();
    rules.iter().for_each(|text| index.insert(&rule(text)));
    index
}

fn judge(index: &AclIndex, who: &str, host: &str, operation: Operation, topic: &str) -> Option<bool> {
    let principal = Principal::user(who);
    let subject = Subject { principal: &principal, address: host.parse().unwrap() };
    index.judge(subject, operation, ResourceType::Topic, topic)
}

#[test]
fn only_a_denial_holds_for_other_spellings_of_a_group() {
    let verdict = |named: &str, permission: &str, sent: &str| {
        let mut index = AclIndex::default();
        let of_group = rule(&format!("topic literal t - * read {permission}"));
        index.insert(&Acl { principal: format!("Group:{named}"), ..of_group });
        if permission == "deny" {
            index.insert(&rule("topic literal t * * read allow"));
        }
        let principal = Principal::user("ann").with_groups(&[sent.to_owned()]);
        let subject = Subject { principal: &principal, address: [10, 0, 0, 1].into() };
        let is_allowed = index.judge(subject, Operation::Read, ResourceType::Topic, "t") == Some(true);
        assert_eq!(index.allows_some(subject, Operation::Read, ResourceType::Topic), is_allowed);
        is_allowed
    };
    for (named, sent) in
        [("interns", "/interns"), ("interns", "/staff/interns"), ("/interns", "interns"), ("/staff/interns", "interns")]
    {
        assert!(!verdict(named, "deny", sent), "{named} {sent}");
        assert!(!verdict(named, "allow", sent), "{named} {sent}");
    }
    for (named, sent) in [
        ("interns", "/former-interns"),
        ("/interns", "/staff/interns"),
        ("/a/interns", "/b/interns"),
        ("/a/interns", "/interns"),
        ("/a/interns", "a"),
    ] {
        assert!(verdict(named, "deny", sent), "{named} {sent}");
    }
}

#[test]
fn a_bare_group_is_denied_until_the_last_denial_of_a_path_to_it_is_removed() {
    let denial = |path: &str| Acl { principal: format!("Group:{path}"), ..rule("topic literal t - * read deny") };
    let denials = [denial("/a/interns"), denial("/b/c/interns")];
    let open = index(&["topic literal t * * read allow"]);
    let mut index = open.clone();
    for denial in &denials {
        index.insert(denial);
    }

    let principal = Principal::user("ann").with_groups(&["interns".to_owned()]);
    let subject = Subject { principal: &principal, address: [10, 0, 0, 1].into() };
    for denial in &denials {
        assert_eq!(index.judge(subject, Operation::Read, ResourceType::Topic, "t"), Some(false));
        index.remove(denial);
    }
    assert_eq!(index, open);
}

#[test]
fn rules_are_found_by_name_prefix_and_wildcard() {
    let index = index(&[
        "topic literal orders alice * read allow",
        "topic prefixed pay alice * write allow",
        "topic literal * bob 10.0.0.1 all allow",
        "topic prefixed pay-secret alice * all deny",
        "topic literal open * * alter-configs allow",
    ]);
    let ask = |who, host, operation, topic| judge(&index, who, host, operation, topic);
    let (near, far) = ("10.0.0.1", "10.0.0.2");
    assert_eq!(ask("alice", near, Operation::Read, "orders"), Some(true));
    assert_eq!(ask("alice", near, Operation::Describe, "orders"), Some(true), "implied by read");
    assert_eq!(ask("alice", near, Operation::Write, "orders"), Some(false));
    assert_eq!(ask("alice", near, Operation::Read, "orders-2"), Some(false));
    assert_eq!(ask("alice", near, Operation::Write, "pay"), Some(true));
    assert_eq!(ask("alice", near, Operation::Write, "payments"), Some(true));
    assert_eq!(ask("alice", near, Operation::Write, "pay-secrets"), Some(false), "denied, whoever allows");
    assert_eq!(ask("bob", near, Operation::Delete, "anything"), Some(true));
    assert_eq!(ask("bob", far, Operation::Delete, "anything"), Some(false));
    assert_eq!(ask("carol", far, Operation::DescribeConfigs, "open"), Some(true), "implied by alter-configs");
}

#[test]
fn to_deny_reading_is_not_to_deny_describing() {
    let index = index(&["topic literal t alice * read deny", "topic literal t alice * write allow"]);
    assert_eq!(judge(&index, "alice", "::1", Operation::Read, "t"), Some(false));
    assert_eq!(judge(&index, "alice", "::1", Operation::Describe, "t"), Some(true));
}

#[test]
fn super_users_and_what_nobody_made_a_rule_for() {
    let rules = index(&["topic literal t * * all deny"]);
    let (admin, other) = (Principal::user("admin"), Principal::user("other"));
    let mut authorizer = Authorizer { super_users: [admin.clone()].into(), allows_without_rules: false };
    let allows = |authorizer: &Authorizer, principal: &Principal, topic: &str| {
        let subject = Subject { principal, address: IpAddr::from([127, 0, 0, 1]) };
        authorizer.allows(&rules, subject, Operation::Read, ResourceType::Topic, topic)
    };
    assert!(allows(&authorizer, &admin, "t") && !allows(&authorizer, &other, "t") && !allows(&authorizer, &other, "u"));
    authorizer.allows_without_rules = true;
    assert!(!allows(&authorizer, &other, "t") && allows(&authorizer, &other, "u"));
}

#[test]
fn some_topic_is_enough_unless_what_denies_covers_it() {
    let some = |rules: &[&str]| {
        let principal = Principal::user("alice");
        let subject = Subject { principal: &principal, address: IpAddr::from([127, 0, 0, 1]) };
        index(rules).allows_some(subject, Operation::Write, ResourceType::Topic)
    };
    assert!(!some(&[]));
    assert!(some(&["topic literal t alice * write allow"]));
    assert!(!some(&["topic literal t alice * read allow"]) && !some(&["topic literal t bob * write allow"]));
    assert!(some(&["topic prefixed t alice * all allow", "topic literal t alice * write deny"]));
    assert!(!some(&["topic prefixed tt alice * all allow", "topic prefixed t alice * write deny"]));
    assert!(!some(&["topic literal tt alice * all allow", "topic prefixed t * * write deny"]));
    assert!(!some(&["topic literal t alice * all allow", "topic literal * alice * write deny"]));
    assert!(some(&["topic literal * alice * all allow", "topic prefixed t alice * write deny"]));
}

#[test]
fn a_right_on_a_prefix_covers_every_name_that_it_can_have() {
    let within = |rules: &[&str]| {
        let principal = Principal::user("ann");
        let subject = Subject { principal: &principal, address: IpAddr::from([127, 0, 0, 1]) };
        Authorizer::default().allows_within(&index(rules), subject, Operation::Describe, ResourceType::Topic, "shop.")
    };
    let whole = "topic prefixed shop ann * all allow";
    assert!(within(&[whole]) && within(&["topic literal * ann * read allow"]));
    assert!(within(&[whole, "topic literal shop.secret bob * all deny", "topic literal pay ann * all deny"]));
    assert!(!within(&[whole, "topic literal shop.secret ann * all deny"]));
    assert!(!within(&[whole, "topic prefixed shop.s * * describe deny"]));
    assert!(!within(&["topic literal shop.* ann * all allow", "topic literal shop. ann * all allow"]));
    assert!(!within(&["topic prefixed shop.a ann * all allow"]) && !within(&[]));
}

/// Every producer without a transactional id asks this.
#[test]
fn the_rules_of_others_cost_nothing() {
    const RULES: usize = 20_000;
    let rules =
        |operation| (0..RULES).map(move |name| rule(&format!("topic literal t{name} u{name} * {operation} allow")));
    let mut index = AclIndex::default();
    rules("write").for_each(|acl| index.insert(&acl));
    let principal = Principal::user("alice");
    let subject = Subject { principal: &principal, address: IpAddr::from([127, 0, 0, 1]) };
    let began = std::time::Instant::now();
    for _ in 0..RULES {
        assert!(!index.allows_some(subject, Operation::Write, ResourceType::Topic));
    }
    // Looking at all of them each time takes minutes.
    assert!(began.elapsed() < std::time::Duration::from_secs(10), "{:?}", began.elapsed());
    rules("write").for_each(|acl| index.remove(&acl));
    assert!(!index.allows_some(
        Subject { principal: &Principal::user("u1"), ..subject },
        Operation::Write,
        ResourceType::Topic
    ));
}

/// All rules, one by one, in the order in which they were made.
fn naive(
    rules: &[Acl],
    subject: Subject<'_>,
    operation: Operation,
    resource: ResourceType,
    name: &str,
) -> Option<bool> {
    let about = |acl: &&Acl| {
        let names = match acl.pattern_type {
            pattern::PREFIXED => name.starts_with(&acl.resource_name),
            _ => acl.resource_name == "*" || acl.resource_name == name,
        };
        acl.resource_type == resource as i8 && names
    };
    let about: Vec<&Acl> = rules.iter().filter(about).collect();
    let for_subject = about.iter().filter(|acl| {
        (acl.principal == "User:*" || acl.principal == subject.principal.to_string())
            && (acl.host == "*" || acl.host == subject.address.to_string())
    });
    let (mut denied, mut allowed) = (false, false);
    for acl in for_subject {
        let same = acl.operation == 2 || acl.operation == operation as i8;
        let implied = match operation {
            Operation::Describe => [3, 4, 6, 7].contains(&acl.operation),
            Operation::DescribeConfigs => acl.operation == 11,
            _ => false,
        };
        denied |= acl.permission == permission::DENY && same;
        allowed |= acl.permission == permission::ALLOW && (same || implied);
    }
    (!about.is_empty()).then_some(allowed && !denied)
}

fn any_acl() -> impl Strategy<Value = Acl> {
    let name = prop_oneof![Just("*".to_owned()), "[abä]{1,3}"];
    let principal = prop_oneof![Just("User:*"), Just("User:alice"), Just("User:bob"), Just("Group:alice")];
    let host = prop_oneof![Just("*"), Just("10.0.0.1"), Just("not an address")];
    (2..=3i8, name, 3..=4i8, principal, host, 2..=11i8, 2..=3i8).prop_map(
        |(resource_type, resource_name, pattern_type, principal, host, operation, permission)| Acl {
            resource_type,
            resource_name,
            pattern_type,
            principal: principal.to_owned(),
            host: host.to_owned(),
            operation,
            permission,
        },
    )
}

proptest! {
    #[test]
    fn the_index_judges_as_all_rules_one_by_one(
        acls in proptest::collection::btree_set(any_acl(), 0..24),
        gone in proptest::collection::vec(any::<proptest::sample::Index>(), 0..12),
        names in proptest::collection::vec("[abä*]{0,4}", 8),
    ) {
        let mut left: Vec<Acl> = acls.into_iter().collect();
        let mut index = AclIndex::default();
        left.iter().for_each(|acl| index.insert(acl));
        for at in gone {
            if !left.is_empty() {
                index.remove(&left.remove(at.index(left.len())));
            }
        }
        for who in ["alice", "carol"].map(Principal::user) {
            for address in [[10, 0, 0, 1], [10, 0, 0, 2]].map(IpAddr::from) {
                let subject = Subject { principal: &who, address };
                for operation in [Operation::Read, Operation::Describe, Operation::DescribeConfigs, Operation::Create] {
                    for name in &names {
                        let expected = naive(&left, subject, operation, ResourceType::Topic, name);
                        prop_assert_eq!(index.judge(subject, operation, ResourceType::Topic, name), expected);
                    }
                }
            }
        }
    }
}

#[test]
fn filters_find_what_kafkas_find() {
    let rules = ["literal ab", "literal *", "prefixed a", "prefixed b", "prefixed ab"];
    let found = |pattern_type: i8, name: Option<&str>| {
        let filter = AclFilter {
            resource_type: ANY,
            resource_name: name,
            pattern_type,
            principal: None,
            host: None,
            operation: ANY,
            permission: ANY,
        };
        let matches = |text: &&&str| filter.matches(&rule(&format!("topic {text} alice * read allow")));
        rules.iter().filter(matches).copied().collect::<Vec<_>>()
    };
    assert_eq!(found(pattern::ANY, None), rules);
    assert_eq!(found(pattern::MATCH, None), rules);
    assert_eq!(found(pattern::LITERAL, None), ["literal ab", "literal *"]);
    assert_eq!(found(pattern::ANY, Some("ab")), ["literal ab", "prefixed ab"]);
    assert_eq!(found(pattern::PREFIXED, Some("ab")), ["prefixed ab"]);
    assert_eq!(found(pattern::MATCH, Some("ab")), ["literal ab", "literal *", "prefixed a", "prefixed ab"]);
    assert_eq!(found(pattern::MATCH, Some("*")), ["literal *"]);

    let acl = rule("group literal g alice 10.0.0.1 read deny");
    let all = AclFilter {
        resource_type: 3,
        resource_name: Some("g"),
        pattern_type: pattern::LITERAL,
        principal: Some("User:alice"),
        host: Some("10.0.0.1"),
        operation: 3,
        permission: permission::DENY,
    };
    assert!(all.matches(&acl));
    for other in [
        AclFilter { resource_type: 2, ..all.clone() },
        AclFilter { principal: Some("User:bob"), ..all.clone() },
        AclFilter { host: Some("*"), ..all.clone() },
        AclFilter { operation: 4, ..all.clone() },
        AclFilter { permission: permission::ALLOW, ..all.clone() },
    ] {
        assert!(!other.matches(&acl), "{other:?}");
    }
}

#[test]
fn a_set_aside_topic_is_no_more_open_than_its_original() {
    let everything = "topic literal * ann * all allow";
    let denial = "topic literal pay ann * read deny";
    let by_name = "topic literal pay.set-aside ann * read allow";
    let for_another = "topic literal pay bob * read allow";

    let table: [(&[&str], Option<bool>); 8] = [
        (&[everything], Some(true)),
        (&[everything, denial], Some(false)),
        (&[for_another], Some(false)),
        (&["topic literal pay ann * read allow"], None),
        (&["topic prefixed pay. ann * read allow"], None),
        (&[for_another, by_name], Some(true)),
        (&[for_another, "topic prefixed pay.set-aside ann * read allow"], Some(true)),
        (&[denial, by_name], Some(false)),
    ];
    for (rules, verdict) in table {
        assert_eq!(judge(&index(rules), "ann", "10.0.0.1", Operation::Read, "pay.set-aside"), verdict, "{rules:?}");
    }
    for copy in ["pay.set-aside-restored", "pay.set-aside.set-aside"] {
        assert_eq!(judge(&index(&[everything, denial]), "ann", "10.0.0.1", Operation::Read, copy), Some(false));
    }
}

#[test]
fn a_shortened_name_keeps_the_denials_of_its_original() {
    let original = "x".repeat(245);
    let set_aside = thalweg_messages::link::set_aside::name_for(&original);
    let open = index(&["topic literal * ann * all allow"]);

    for pattern in ["literal", "prefixed"] {
        let denial = rule(&format!("topic {pattern} {original} ann * read deny"));
        let mut index = open.clone();
        index.insert(&denial);
        assert_eq!(judge(&index, "ann", "10.0.0.1", Operation::Read, &set_aside), Some(false));

        index.remove(&denial);
        assert_eq!(index, open);
    }
}

const ANY_ACL: AclFilter<'static> = AclFilter {
    resource_type: ANY,
    resource_name: None,
    pattern_type: ANY,
    principal: None,
    host: None,
    operation: ANY,
    permission: ANY,
};

#[test]
fn a_search_finds_what_a_scan_finds() {
    let mut acls = Vec::new();
    for resource in ["topic literal", "topic prefixed", "group literal"] {
        for name in ["*", "a", "ab", "b"] {
            for who in ["* *", "ann *", "ann 10.0.0.1", "anne 10.0.0.1"] {
                acls.push(rule(&format!("{resource} {name} {who} read allow")));
            }
        }
    }
    let mut security = SecurityImage::default();
    security.create_acls(acls);

    for resource_type in [ANY, 2, 3, 4] {
        for pattern_type in [ANY, pattern::MATCH, pattern::LITERAL, pattern::PREFIXED] {
            for resource_name in [None, Some(""), Some("*"), Some("a"), Some("ab"), Some("abc")] {
                for principal in [None, Some("User:*"), Some("User:ann"), Some("ann")] {
                    for host in [None, Some("*"), Some("10.0.0.1")] {
                        let filter =
                            AclFilter { resource_type, resource_name, pattern_type, principal, host, ..ANY_ACL };
                        let scanned: Vec<_> = security.acls.iter().filter(|acl| filter.matches(acl)).collect();
                        assert_eq!(security.search_acls(&filter).acls, scanned, "{filter:?}");
                    }
                }
            }
        }
    }
}

#[test]
fn a_filter_with_a_resource_or_a_principal_costs_the_same_among_more_rules() {
    let steps_among = |count: usize| {
        let numbered = |number: usize| rule(&format!("topic literal t{} u{number} * read allow", number / 10));
        let mut security = SecurityImage::default();
        security.create_acls((0..count).map(numbered).collect());

        let by_resource = AclFilter { resource_name: Some("t1"), ..ANY_ACL };
        let filters = [
            AclFilter { principal: Some("User:u12"), host: Some("*"), ..by_resource.clone() },
            AclFilter { principal: Some("User:u12"), ..ANY_ACL },
            AclFilter { pattern_type: pattern::MATCH, ..by_resource.clone() },
            by_resource,
        ];
        filters.map(|filter| security.search_acls(&filter).steps)
    };
    assert_eq!(steps_among(20), steps_among(2000));
}
