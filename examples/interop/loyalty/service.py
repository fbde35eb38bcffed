# /// script
# requires-python = ">=3.15"
# ///
"""The loyalty service: docs/services/reference/wire-protocol.md with only Python's standard library.

Each request runs in one transaction, which commits its effect together with its idempotency key or
event ID. SQLite runs one such transaction at a time, so concurrent copies wait for the first one.
A real service also needs a job that deletes keys and event IDs after their retention.
"""

import json
import os
import re
import secrets
import sqlite3
import ssl
import sys
import time
import traceback
import urllib.request
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

DATABASE = os.environ.get("LOYALTY_DATABASE", ".holdfast/loyalty.db")
BODY_BYTES_MAX = 1_048_576
WELCOME_POINTS = 100

SCHEMA = """
pragma journal_mode = wal;
create table if not exists ledger (customer text not null, points integer not null);
create index if not exists ledger_by_customer on ledger (customer);
create table if not exists events (source text, id text, primary key (source, id));
create table if not exists calls (
    key text primary key,
    input text not null,
    status integer, -- null if the compensation arrived first
    body text,
    is_canceled integer not null
);
"""


class Failure(Exception):
    """Ends a request before its commit, so the request has no effect."""

    def __init__(self, status, code, detail):
        self.response = status, {"code": code, "effect": "none", "detail": detail}, {}


def is_id(value):
    return isinstance(value, str) and re.fullmatch(r"[\w-]{1,64}", value, re.ASCII)


REDEMPTION = {
    "orderId": is_id,
    "customer": is_id,
    "points": lambda value: type(value) is int and 1 <= value <= 1000,
}
ENVELOPE = dict.fromkeys(("id", "source", "type"), lambda value: isinstance(value, str))
SETTLED = {
    "orderId": is_id,
    "customer": is_id,
    "status": lambda value: value in ("confirmed", "canceled"),
}


def parse(value, fields, code="HF_INPUT_INVALID"):
    """Returns the known fields. A newer caller may send more."""
    for name, is_valid in fields.items():
        if not isinstance(value, dict) or not is_valid(value.get(name)):
            raise Failure(400, code, f"'{name}' is missing or invalid")
    return {name: value[name] for name in fields}


def balance_of(db, customer):
    query = "select coalesce(sum(points), 0) from ledger where customer = ?"
    return WELCOME_POINTS + db.execute(query, (customer,)).fetchone()[0]


def add_points(db, customer, points):
    db.execute("insert into ledger values (?, ?)", (customer, points))


def find_call(db, order):
    """The contract derives the idempotency key from the order's ID."""
    return db.execute("select * from calls where key = ?", (order["orderId"],)).fetchone()


def save_call(db, order, status, body, is_canceled):
    row = order["orderId"], json.dumps(order), status, json.dumps(body), is_canceled
    db.execute("insert or replace into calls values (?, ?, ?, ?, ?)", row)


def balance(db, request):
    customer = parse(request, {"customer": is_id})["customer"]
    return 200, {"balance": balance_of(db, customer)}, {}


def redeem(db, request):
    order = parse(request, REDEMPTION)
    call = find_call(db, order)
    if call and call["is_canceled"]:
        raise Failure(409, "HF_IDEMPOTENCY_KEY_CANCELLED", "the order was refunded")
    if call and json.loads(call["input"]) != order:
        raise Failure(422, "HF_IDEMPOTENCY_KEY_MISMATCH", "the order had another input")
    if call:
        return call["status"], json.loads(call["body"]), {"idempotency-replayed": "true"}

    available = balance_of(db, order["customer"])
    if available < order["points"]:
        status, body = 422, {"refusal": "tooFewPoints", "data": {"balance": available}}
    else:
        add_points(db, order["customer"], -order["points"])
        status, body = 200, {"balance": available - order["points"]}
    save_call(db, order, status, body, is_canceled=False)
    return status, body, {}


def refund(db, request):
    order = parse(request, REDEMPTION)
    call = find_call(db, order)
    if call and json.loads(call["input"]) != order:
        return 200, None, {"holdfast-undone": "false"}
    status = call["status"] if call else None
    if status == 200 and not call["is_canceled"]:
        add_points(db, order["customer"], order["points"])
    # The key is canceled even if there is nothing to undo, because the call may still arrive.
    save_call(db, order, status, None, is_canceled=True)
    return 200, None, {"holdfast-undone": "true" if status == 200 else "false"}


def receive_events(db, request):
    for event in request if isinstance(request, list) else [request]:
        parse(event, ENVELOPE, "HF_REQUEST_MALFORMED")
        if event["type"] != "orders.settled":
            raise Failure(404, "HF_EVENT_NO_SUBSCRIPTION", "the event's type is unknown")
        if event.get("holdfastversion", 1) != 1:
            raise Failure(503, "HF_EVENT_VERSION_UNSUPPORTED", "only version 1 is known")
        order = parse(event.get("data"), SETTLED, "HF_EVENT_INVALID")
        insert = "insert or ignore into events values (?, ?)"
        is_new = db.execute(insert, (event["source"], event["id"])).rowcount == 1
        if is_new and order["status"] == "confirmed":
            add_points(db, order["customer"], 1)
    return 200, None, {}


# The handler of each path, and the caller whose edge in system.ts allows it.
ROUTES = {
    "/loyalty/balance": (balance, "kiosk"),
    "/loyalty/redeem": (redeem, "orders"),
    "/loyalty/refund": (refund, "orders"),
    "/holdfast/events": (receive_events, "orders"),
}


def setting(name, service="loyalty"):
    return os.environ[name].replace("{service}", service)


def parse_deadline_ms(text):
    if text is None:
        return 5000
    if not re.fullmatch(r"[0-9]{1,15}", text) or int(text) == 0:
        raise Failure(400, "HF_REQUEST_MALFORMED", "the deadline is not a positive integer")
    return min(int(text), 60_000)


def run_in_transaction(handler, request, deadline):
    wait = max(0, deadline - time.monotonic())
    # Closing the connection without a commit rolls back.
    with closing(sqlite3.connect(DATABASE, timeout=wait, isolation_level=None)) as db:
        db.row_factory = sqlite3.Row
        try:
            db.execute("begin immediate")
        except sqlite3.OperationalError:
            raise Failure(503, "HF_OVERLOADED", "the database is not available") from None
        response = handler(db, request)
        if time.monotonic() >= deadline:
            raise Failure(504, "HF_DEADLINE_EXPIRED", "the caller is no longer waiting")
        db.commit()
        return response


class Handler(BaseHTTPRequestHandler):
    timeout = 30

    def do_POST(self):
        started_ns = time.time_ns()
        try:
            response = self.execute()
        except Failure as failure:
            response = failure.response
        except Exception:
            traceback.print_exc()
            # The commit itself may have thrown, so the effect is not known.
            response = 500, {"code": "HF_HANDLER_FAILED", "effect": "unknown"}, {}
        self.respond(*response)
        export_span(self.path, self.headers.get("traceparent", ""), started_ns)

    def do_GET(self):
        """A producer asks whether the service is healthy before it gives up on an event."""
        try:
            run_in_transaction(lambda db, request: None, None, time.monotonic() + 1)
            self.respond(200 if self.path == "/holdfast/events" else 404, None, {})
        except Failure, sqlite3.Error:
            self.respond(503, None, {})

    def execute(self):
        arrived = time.monotonic()
        length = self.headers.get("content-length", "0")
        if not length.isdecimal() or int(length) > BODY_BYTES_MAX:
            raise Failure(413, "HF_BODY_TOO_LARGE", "the limit is 1 MiB")
        body = self.rfile.read(int(length))
        if self.path not in ROUTES:
            raise Failure(404, "HF_OPERATION_UNKNOWN", "there is no such operation")
        handler, caller = ROUTES[self.path]
        names = self.connection.getpeercert().get("subjectAltName", ())
        uris = [value for kind, value in names if kind == "URI"]
        if uris != [setting("HOLDFAST_IDENTITY", caller)]:
            raise Failure(403, "HF_CALLER_DENIED", "no declared edge allows this request")
        deadline = arrived + parse_deadline_ms(self.headers.get("holdfast-deadline-ms")) / 1000
        try:
            request = json.loads(body)
        except ValueError:
            raise Failure(400, "HF_REQUEST_MALFORMED", "the body is not JSON") from None
        return run_in_transaction(handler, request, deadline)

    def respond(self, status, value, headers):
        body = json.dumps(value).encode()
        self.send_response(status)
        media_type = "application/json" if status < 400 else "application/problem+json"
        fixed = {"content-type": media_type, "content-length": len(body), "connection": "close"}
        for name, text in (fixed | headers).items():
            self.send_header(name, text)
        self.end_headers()
        self.wfile.write(body)


def export_span(name, traceparent, started_ns):
    """Continues the caller's trace. A real service would use the OpenTelemetry SDK."""
    endpoint = os.environ.get("OTEL_EXPORTER_OTLP_ENDPOINT")
    parent = re.fullmatch(r"00-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})", traceparent)
    if not endpoint or not parent or not int(parent[3], 16) & 1:
        return
    span = {
        "traceId": parent[1],
        "parentSpanId": parent[2],
        "spanId": secrets.token_hex(8),
        "name": f"POST {name}",
        "kind": 2,
        "startTimeUnixNano": str(started_ns),
        "endTimeUnixNano": str(time.time_ns()),
    }
    resource = {"attributes": [{"key": "service.name", "value": {"stringValue": "loyalty"}}]}
    body = {"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": [span]}]}]}
    headers = {"content-type": "application/json"}
    request = urllib.request.Request(f"{endpoint}/v1/traces", json.dumps(body).encode(), headers)
    urllib.request.urlopen(request, timeout=5).close()


class Server(ThreadingHTTPServer):
    request_queue_size = 128

    def handle_error(self, request, client_address):
        print(f"{client_address[0]}: {sys.exception()}", file=sys.stderr)


def main():
    with closing(sqlite3.connect(DATABASE)) as db:
        db.executescript(SCHEMA)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.minimum_version = ssl.TLSVersion.TLSv1_3
    tls.verify_mode = ssl.CERT_REQUIRED
    tls.load_verify_locations(setting("HOLDFAST_TLS_CA"))
    tls.load_cert_chain(setting("HOLDFAST_TLS_CERT"), setting("HOLDFAST_TLS_KEY"))
    server = Server(("127.0.0.1", int(os.environ.get("LOYALTY_PORT", "4100"))), Handler)
    # The handshake then happens in the request's thread, so a slow client blocks no other.
    server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    print(f"https://127.0.0.1:{server.server_port}", flush=True)
    server.serve_forever()


if __name__ == "__main__":
    main()
