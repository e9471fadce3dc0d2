//! The rows of the remote store's settings. The model has Kafka's keys, and those that the node itself acts on.

use thalweg_model::config::schema::Check::{Any, AtLeast, NonEmpty, OneOf};
use thalweg_model::config::schema::DefaultValue::{Is, Unset};
use thalweg_model::config::schema::Use::Used;
use thalweg_model::config::schema::{ConfigKey, keys};

pub(super) const KEYS: &[ConfigKey] = keys! {
    "thalweg.remote.endpoint": String = Unset, Any, High, ReadOnly, Used;
        "URL of the store's server. If unset, variables such as `AWS_ENDPOINT_URL` and the profile precede Amazon's, \
         Google's or Azure's."
    "thalweg.remote.region": String = Is("us-east-1"), NonEmpty, Medium, ReadOnly, Used;
        "Region of an S3 bucket. If unset, `AWS_REGION`, `AWS_DEFAULT_REGION` and the profile precede the default."
    "thalweg.remote.access.key.id": String = Unset, Any, High, ReadOnly, Used;
        "Access key for an S3 bucket, or the name of an Azure storage account."
    "thalweg.remote.secret.access.key": Password = Unset, Any, High, ReadOnly, Used;
        "Secret of `thalweg.remote.access.key.id`."
    "thalweg.remote.credentials.file": String = Unset, Any, Medium, ReadOnly, Used;
        "File in the format of AWS's `credentials`, or with a Google service account's key, or with an Azure \
         connection string. It is read again while the node runs."
    "thalweg.remote.credentials.profile": String = Unset, Any, Medium, ReadOnly, Used;
        "Profile in AWS's files. If unset, it is `AWS_PROFILE`, or else `default`."
    "thalweg.remote.credentials.source": String = Is("static"), OneOf(&["static", "cloud"]), Medium, ReadOnly, Used;
        "`static` takes the settings, files, or keys in the environment. `cloud` also asks \
         for a web identity, a container's role or the instance's metadata service."
    "thalweg.remote.sse.kms.key.id": String = Unset, Any, Medium, ReadOnly, Used;
        "Id, alias or ARN of the key with which an S3 server encrypts uploads (SSE-KMS). If unset, the bucket decides."
    "thalweg.remote.storage.class": String = Unset, Any, Medium, ReadOnly, Used;
        "Storage class or access tier of the objects with records, such as `STANDARD_IA`. If unset, the bucket decides."
    "thalweg.remote.ca.file": String = Unset, Any, Medium, ReadOnly, Used;
        "PEM file with the authorities of the store's certificate. If unset, the host's are trusted."
    "thalweg.remote.key.file": String = Unset, Any, Medium, ReadOnly, Used;
        "File with keys of 64 hexadecimal digits, one on each line. The first encrypts objects, and all decrypt. It is \
         read again while the node runs."
    "thalweg.remote.memory.bytes": Long = Is("536870912"), AtLeast(33_554_432), Medium, ReadOnly, Used;
        "A node's memory for the store: half for uploads, and half for reads. An object has a sixteenth of it, and at \
         most 256 MiB."
    "thalweg.remote.timeout.ms": Long = Is("30000"), AtLeast(100), Low, ReadOnly, Used;
        "Time without progress after which a request to the store is given up. Bytes in buffers add a second for each \
         256 KiB."
    "thalweg.remote.cut.retention.ms": Long = Is("86400000"), AtLeast(0), Medium, ClusterWide, Used;
        "Time for which earlier cuts are kept, thinned out with age. The newest two and the newest whole one \
         stay while cuts are on."
    "thalweg.remote.unnamed.retention.ms": Long = Is("259200000"), AtLeast(0), Low, ClusterWide, Used;
        "Time for which an object is kept that nothing names, and that no deletion has released. After a recovery \
         or a claim, it stays until `thalweg remote expire-unnamed`."
    "thalweg.remote.audit.interval.ms": Long = Is("3600000"), AtLeast(1000), Low, ClusterWide, Used;
        "Interval between a node's checks that the store has the objects of the partitions that it leads."
    "thalweg.remote.source.url": String = Unset, Any, Medium, ReadOnly, Used;
        "A second store that is only read, such as a bucket's replica. Its clusters can be restored. It takes the \
         same credentials."
    "thalweg.remote.source.endpoint": String = Unset, Any, Low, ReadOnly, Used;
        "Endpoint of `thalweg.remote.source.url`, if it differs."
    "thalweg.remote.source.region": String = Unset, Any, Low, ReadOnly, Used;
        "Region of `thalweg.remote.source.url`, if it differs."
    "thalweg.backup.interval.ms": Long = Is("-1"), AtLeast(-1), Medium, ClusterWide, Used;
        "Interval between scheduled backups; -1 makes none."
    "thalweg.backup.keep": Int = Is("7"), AtLeast(1), Medium, ClusterWide, Used;
        "Number of scheduled backups that are kept."
};
