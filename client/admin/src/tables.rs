//! Lists and drops tables.

use thalweg_client::Brokers;
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_messages::table::{NAMESPACE, TableList, TableRequest, TableStatus};

use crate::nodes::call_thalweg;
use crate::{Error, Result};

/// The tables that the user may see.
pub async fn list(brokers: &mut impl Brokers) -> Result<TableList> {
    match call_thalweg(brokers, &AdminRequest::Table(TableRequest::List)).await? {
        AdminReply::Tables(list) => Ok(list),
        _ => Err(Error::Unsupported),
    }
}

/// Its files are deleted afterwards. If its topic still has a mode, a new table begins.
pub async fn drop(brokers: &mut impl Brokers, table: &TableStatus) -> Result<()> {
    let request = TableRequest::Drop { name: table.name.clone(), id: table.id };
    call_thalweg(brokers, &AdminRequest::Table(request)).await.map(|_| ())
}

/// DuckDB's statements for a table's first rows. No topic's name has a quote.
pub fn sample_query(catalog: &str, table: &str) -> String {
    let catalog = catalog.replace('\'', "''");
    format!(
        "ATTACH '' AS lake (TYPE iceberg, URI '{catalog}', AUTHORIZATION_TYPE 'none');\n\
         SELECT * FROM lake.{NAMESPACE}.\"{table}\" LIMIT 10;"
    )
}
