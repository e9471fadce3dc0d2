//! The console's listener.

pub(crate) mod assets;
pub(crate) mod cookies;
mod exchange;
pub(crate) mod guards;
mod reply;

use std::rc::Rc;

use hyper::body::Incoming;
use hyper::{Request, Response, StatusCode};
use thalweg_service::http::{Connection, Limits, Site};

pub(crate) use self::reply::Reply;
use crate::Console;

impl Site for Console {
    const NAME: &'static str = crate::NAME;
    const LIMITS: Limits = Limits::CONSOLE;
    type Body = reply::Body;

    async fn answer(self: &Rc<Self>, request: Request<Incoming>, connection: &Connection) -> Response<Self::Body> {
        let (head, mut body) = request.into_parts();
        let reply = exchange::answer(self, head, &mut body, connection).await;
        connection.discard(body).await;

        let reply = reply.counted(&self.budgets.responses, &connection.occupant).await;
        reply.into_response(Rc::clone(&connection.has_progressed))
    }

    fn forbid(&self, why: &'static str) -> Response<Self::Body> {
        Reply::text(StatusCode::FORBIDDEN, why).into_response(Rc::default())
    }
}
