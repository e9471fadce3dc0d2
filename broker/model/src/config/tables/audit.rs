//! Settings of the audit log. Only the filters are dynamic, so that no client can turn a sink off or erase it.

use thalweg_messages::audit::CATEGORIES;

use crate::config::schema::Check::{Any, AtLeast, Between, OneOf};
use crate::config::schema::DefaultValue::{Is, Unset};
use crate::config::schema::Use::Used;
use crate::config::schema::{ConfigKey, keys};

const ALL: &str = "login,access,topic,config,acl,user,token,quota,group,partition,quarantine,transaction,cluster,node,schema,link,backup,connector,space,table";

pub(super) const KEYS: &[ConfigKey] = keys! {
    "thalweg.audit.categories": List = Is(ALL), OneOf(CATEGORIES), Medium, ClusterWide, Used;
        "Categories of events to record. Changes of broker settings are recorded despite all filters."
    "thalweg.audit.exclude.principals": String = Unset, Any, Low, ClusterWide, Used;
        "Principals whose events are not recorded, as `User:name` separated by semicolons."
    "thalweg.audit.exclude.topics": List = Is(""), Any, Low, ClusterWide, Used;
        "Topics whose events are not recorded: names, or prefixes followed by `*`."
    "thalweg.audit.file.enable": Boolean = Is("true"), Any, Medium, ReadOnly, Used;
        "Whether this node writes its audit events to files. `thalweg audit` reads them."
    "thalweg.audit.file.dir": String = Unset, Any, Medium, ReadOnly, Used;
        "Directory of this node's audit files. If unset, `thalweg/audit` in the first data directory."
    "thalweg.audit.file.bytes": Long = Is("16777216"), AtLeast(4_096), Low, ReadOnly, Used;
        "Size at which the next audit file is started."
    "thalweg.audit.files.max": Int = Is("8"), Between(2, 10_000), Low, ReadOnly, Used;
        "Number of audit files kept for each of the two streams, changes and access."
    "thalweg.audit.topic.enable": Boolean = Is("false"), Any, Medium, ReadOnly, Used;
        "Whether this node writes its audit events to the internal topic `__thalweg_audit`."
    "thalweg.audit.topic.replication.factor": Short = Is("3"), AtLeast(1), Low, ReadOnly, Used;
        "Replication factor of the audit topic. If unset, it is 1 until the cluster has three nodes."
    "thalweg.audit.topic.retention.ms": Long = Is("7776000000"), AtLeast(-1), Medium, ReadOnly, Used;
        "Retention time of the audit topic; -1 for no limit."
    "thalweg.audit.topic.retention.bytes": Long = Is("1073741824"), AtLeast(-1), Medium, ReadOnly, Used;
        "Retention size of each of the audit topic's two partitions; -1 for no limit."
};

#[test]
fn the_default_has_every_category() {
    assert_eq!(ALL, CATEGORIES.join(","));
}
