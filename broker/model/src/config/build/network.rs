//! Reads the settings with listeners and addresses.

use std::collections::HashMap;
use std::net::IpAddr;

use ipnet::IpNet;

use crate::config::Machine;
use crate::config::listeners::{self, HostPort, Listener, invalid};
use crate::config::reader::{Built, Reader};
use crate::config::value::split_list;
use crate::security::LoadBalancers;

const BALANCERS: &str = "thalweg.load.balancer.addresses";
const BALANCED: &str = "thalweg.load.balancer.listeners";

impl Reader<'_> {
    pub(in crate::config) fn host_port(&self, name: &str) -> Built<Option<HostPort>> {
        let Some(text) = self.optional_text(name)?.filter(|text| !text.is_empty()) else { return Ok(None) };
        let mut parsed = HostPort::parse(&text).map_err(|expected| invalid(name, &text, expected))?;
        parsed.bind_everywhere();
        Ok(Some(parsed))
    }

    pub(super) fn host_ports(&self, name: &str) -> Built<Vec<HostPort>> {
        let parse = |text: &String| HostPort::parse(text).map_err(|expected| invalid(name, text, expected));
        self.list(name)?.iter().map(parse).collect()
    }

    pub(super) fn per_address(&self, name: &str) -> Built<HashMap<IpAddr, usize>> {
        let text = self.optional_text(name)?.unwrap_or_default();
        let parse = |pair: String| {
            let parsed = pair.rsplit_once(':').and_then(|(address, count)| {
                let address = address.trim().trim_start_matches('[').trim_end_matches(']');
                Some((address.parse::<IpAddr>().ok()?.to_canonical(), count.trim().parse().ok()?))
            });
            parsed.ok_or_else(|| invalid(name, &pair, "must be address:count, for example 10.0.0.7:200".to_owned()))
        };
        split_list(&text).into_iter().map(parse).collect()
    }

    /// `listeners` without Kafka's controller listeners.
    pub(super) fn listeners(&self) -> Built<Vec<Listener>> {
        let name = "listeners";
        let controllers = self.controller_names()?;
        let mut bound = listeners::parse_listeners(name, &self.list(name)?)?;
        bound.retain(|listener| !controllers.contains(&listener.name));
        let map = self.optional_text("listener.security.protocol.map")?.unwrap_or_default();
        let protocols = listeners::parse_protocol_map(&map)?;
        for listener in &mut bound {
            let given = format!("{}://{}", listener.name, listener.address);
            let Some(protocol) = protocols.get(&listener.name) else {
                let expected = format!("listener.security.protocol.map has no protocol for {}", listener.name);
                return Err(invalid(name, &given, expected));
            };
            listener.protocol = *protocol;
        }
        if bound.is_empty() {
            return Err(invalid(name, "", "must name at least one listener for clients".to_owned()));
        }
        bound.iter_mut().for_each(|listener| listener.address.bind_everywhere());
        Ok(bound)
    }

    fn controller_names(&self) -> Built<Vec<String>> {
        let names = self.list("controller.listener.names")?;
        Ok(names.iter().map(|name| name.to_ascii_uppercase()).collect())
    }

    pub(super) fn advertised(
        &self,
        bound: &[Listener],
        advertised: Option<Vec<String>>,
        machine: &Machine,
    ) -> Built<Vec<Listener>> {
        let controllers = self.controller_names()?;
        let mut advertised = listeners::advertise(bound, advertised.as_deref(), &machine.host_name)?;
        advertised.retain(|listener| !controllers.contains(&listener.name));
        let stranger = advertised.iter().find(|listener| !bound.iter().any(|other| other.name == listener.name));
        match stranger {
            None => Ok(advertised),
            Some(listener) => {
                let given = format!("{}://{}", listener.name, listener.address);
                let expected = format!("listeners has no listener {}", listener.name);
                Err(invalid("advertised.listeners", &given, expected))
            }
        }
    }

    pub(super) fn load_balancers(&self, bound: &[Listener]) -> Built<LoadBalancers> {
        let network = |text: &String| {
            let parsed =
                text.parse::<IpNet>().ok().or_else(|| Some(text.parse::<IpAddr>().ok()?.to_canonical().into()));
            parsed.ok_or_else(|| {
                invalid(BALANCERS, text, "must be an IP address, or a network like 10.1.0.0/24".to_owned())
            })
        };
        let networks: Vec<_> = self.list(BALANCERS)?.iter().map(network).collect::<Built<_>>()?;

        let mut known: Vec<_> = bound.iter().map(|listener| listener.name.clone()).collect();
        let listeners = self.list(BALANCED)?;
        if listeners.is_empty() {
            return Ok(LoadBalancers { networks, listeners: known });
        }
        if networks.is_empty() {
            return Err(invalid(BALANCED, &listeners.join(","), format!("it needs {BALANCERS}")));
        }
        known.extend(["registry", "console", "proxy", "tables"].map(str::to_owned));
        match listeners.iter().find(|name| !known.iter().any(|other| other.eq_ignore_ascii_case(name))) {
            Some(unknown) => Err(invalid(BALANCED, unknown, format!("must be one of: {}", known.join(", ")))),
            None => Ok(LoadBalancers { networks, listeners }),
        }
    }
}
