//! A broker with two listeners: by one of them come those who may do everything.

use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::create_acls_request::AclCreation;
use thalweg_protocol::messages::delete_acls_request::DeleteAclsFilter;
use thalweg_protocol::messages::{CreateAclsRequest, DeleteAclsRequest};
use thalweg_testkit::{Broker, Options, free_ports};

use crate::wire::Client;

pub const STRANGER: &str = "::1";

pub struct Doors {
    broker: Option<Broker>,
    /// Where those come in who may do everything, and where strangers do.
    pub admin: String,
    pub stranger: String,
}

impl Doors {
    pub fn open() -> Self {
        if let Ok(addresses) = std::env::var("THALWEG_TEST_ACLS") {
            let (admin, stranger) = addresses.split_once(',').unwrap();
            return Self::with_rules(None, admin.to_owned(), stranger.to_owned());
        }
        let [first, second] = free_ports();
        let (admin, stranger) = (format!("127.0.0.1:{first}"), format!("[::1]:{second}"));
        let options = Options::default()
            .property("listeners", format!("PLAINTEXT://{admin},STRANGERS://{stranger}"))
            .property("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,STRANGERS:PLAINTEXT")
            .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
            .property("allow.everyone.if.no.acl.found", true)
            .property("group.initial.rebalance.delay.ms", 0)
            .property("group.min.session.timeout.ms", 100);
        Self::with_rules(Some(Broker::start(options)), admin, stranger)
    }

    /// The first rules are about everything that there is: from then on, nobody may do what no rule allows.
    fn with_rules(broker: Option<Broker>, admin: String, stranger: String) -> Self {
        let doors = Self { broker, admin, stranger };
        let everything = [(2, "*"), (3, "*"), (4, "kafka-cluster"), (5, "*"), (6, "*"), (7, "*")];
        let rules = everything.map(|(kind, name)| rule("127.0.0.1", (kind, name, LITERAL), ALL));
        doors.create(rules.to_vec());
        doors
    }

    /// Lets strangers do something: with a resource of a type, whose name is this or begins so.
    pub fn allow(&self, about: (i8, &str, i8), operation: i8) {
        self.create(vec![rule(STRANGER, about, operation)]);
    }

    fn create(&self, rules: Vec<AclCreation>) {
        let answer = self.admin().ask(3, &CreateAclsRequest::default().with_creations(rules));
        assert!(answer.results.iter().all(|result| result.error_code == 0), "{answer:?}");
    }

    /// Takes away all that strangers were allowed; how many rules that were.
    pub fn forbid(&self) -> usize {
        let filter = DeleteAclsFilter::default()
            .with_resource_type_filter(1)
            .with_pattern_type_filter(1)
            .with_host_filter(Some(StrBytes::from_static_str(STRANGER)))
            .with_resource_name_filter(None)
            .with_principal_filter(None)
            .with_operation(1)
            .with_permission_type(1);
        let answer = self.admin().ask(3, &DeleteAclsRequest::default().with_filters(vec![filter]));
        assert_eq!(answer.filter_results[0].error_code, 0, "{answer:?}");
        answer.filter_results[0].matching_acls.len()
    }

    pub fn admin(&self) -> Client {
        Client::connect(&self.admin)
    }

    pub fn stranger(&self) -> Client {
        Client::connect(&self.stranger)
    }

    pub fn close(mut self) {
        self.broker.iter_mut().for_each(Broker::stop);
    }
}

pub const LITERAL: i8 = 3;
pub const PREFIXED: i8 = 4;
pub const ALL: i8 = 2;

fn rule(host: &'static str, (kind, name, pattern): (i8, &str, i8), operation: i8) -> AclCreation {
    AclCreation::default()
        .with_resource_type(kind)
        .with_resource_name(StrBytes::from_string(name.to_owned()))
        .with_resource_pattern_type(pattern)
        .with_principal(StrBytes::from_static_str("User:*"))
        .with_host(StrBytes::from_static_str(host))
        .with_operation(operation)
        .with_permission_type(3)
}
