/*
 * http_client.h - the state of an HTTP connection, and the private functions of the HTTP server.
 *
 * One process (a *pool backend*) serves many connections, so a request must not sleep there. It parks: its handler
 * returns, and is called again after the event. Or it is sent to a worker process or another node. So all that has to
 * outlast a wait is kept in these structs. README.md has the rules.
 */
#ifndef BACKEND_HTTP_CLIENT_H
#define BACKEND_HTTP_CLIENT_H

#include "backend/admin.h"
#include "backend/audit.h"
#include "backend/calls.h"
#include "backend/counters.h"
#include "backend/http.h"
#include "backend/login.h"
#include "backend/ops.h"
#include "backend/own_port.h"
#include "backend/route.h"
#include "backend/slow.h"
#include "http_body.h"
#include "http_head.h"

/* No request has a body of more bytes than this. */
#define HTTP_BODY_MAX ((size_t) 2 * KV_VALUE_MAX)

/* The state of a connection whose client is another node that forwards requests (http_node.c). */
typedef struct HttpNode {
	bool greeted;
	NodeLogin login;
} HttpNode;

/* The destination that answered the last forwarded request, and the HTTP status code of its answer. */
typedef struct HttpForwarded {
	RouteDestination to;
	int code;
} HttpForwarded;

/* The request that a connection is serving. It stays here while it is parked. */
typedef struct HttpRequest {
	/* The parsed request line and header fields, which point into Client.in. */
	HttpHead head;
	/* The offsets in Client.in at which the request begins and ends. */
	size_t at, end;
	/* The request has begun, and its answer is not complete yet. */
	bool runs;
	/* The request was parked earlier, so it has been counted and has passed the checks before its handler. */
	bool resumes;
	/* The saved value of Client.closing, which is cleared while the request is parked. */
	bool closes;
	/* A borrowed backend has run the request, and is responsible for its entry in the slow log. */
	bool is_timed_elsewhere;
	/* The command as which http_count() has counted the request, or 0 if it is not counted yet. */
	int command;
} HttpRequest;

/* The progress of a pooled client's request among the processes and nodes that may answer it (http_pool.c). */
typedef struct HttpTrip {
	bool under_way;
	bool lacks_backend;
	/* How this follower serves a read that would otherwise go to the leader. */
	ReadWay way;
	/* The current destination of the request. Afterwards it is the destination that answered. */
	RouteDestination to;
	int hops;
	uint64_t since_ns;
	/* Copies of the retry counters in RouteTries, which are reset there when the request visits a borrowed backend. */
	int recalls, leaders;
} HttpTrip;

/* A client connection, with the state that only HTTP needs. */
typedef struct HttpClient {
	/* This has to be the first member, because http_client() casts its address. */
	Client client;
	/* How many bytes of the next request http_head_end() has already searched for the end of the header fields. */
	size_t searched;
	/* The body of the answer that is being built. */
	Buf body;
	/* The decoded key that the request names. It may be preceded by room for the prefix of an internal key. */
	Buf key;
	/* The state of decoding the request's body, if the handler wants the body and it comes in chunks. */
	HttpChunks chunks;
	/* The server has asked for the body with "100 Continue". */
	bool continued;
	/* The request's body has arrived completely, and is in `value`. */
	bool has_value;
	Slice value;
	/* The result of http_admit() for the current request. */
	Status admitted;
	/* The members `guarded`, `same_machine` and `brief` have been set. */
	bool met;
	/* The client has a loopback address, so it may be a browser on this machine, and http_guard() checks Host. */
	bool guarded;
	/* The other end of the connection is on this machine. It may be a proxy. */
	bool same_machine;
	/* The connection is closed after one request, because the server has room for few more connections. */
	bool brief;
	HttpNode node;
	HttpForwarded forwarded;
	HttpRequest request;
	HttpTrip trip;
	/* The state of the current request if it is a long poll, otherwise NULL. */
	struct HttpPoll *poll;
	/* The state of the current request if it is a watch, otherwise NULL. */
	struct HttpStream *stream;
	/* This borrowed backend forwards the request by itself, instead of leaving that to the pool backend. */
	bool relays;
	Router router;
} HttpClient;

static inline HttpClient *
http_client(Client *c)
{
	return (HttpClient *) (void *) c;
}

typedef struct HttpAnswer {
	int code;
	/* The Content-Type, or NULL if the answer has no body. */
	const char *type;
	/* The Cache-Control value. NULL means no-store. */
	const char *cache;
	/* Further header lines, each with its CR LF. Use "" for none. */
	const char *fields;
	Slice body;
	/* No Content-Length is added, because `fields` or the closing of the connection tells where the body ends. */
	bool streamed;
} HttpAnswer;

/* ---- http_protocol.c */
/*
 * Count the current request as `command`. It is counted once, however often and in whichever process of this node it
 * runs.
 */
void http_count(HttpClient *k, int command);

/* ---- http_answer.c */
#define HTTP_TEXT "text/plain; charset=utf-8"
#define HTTP_ETAG_FIELD_MAX 32
/* Write the ETag header line for a version, with its CR LF and a terminating zero. */
void http_etag_field(uint64_t version, char out[HTTP_ETAG_FIELD_MAX]);
/*
 * Append an answer to `out`. Pass NULL for h if the input was no valid request. The answer then says "Connection:
 * close".
 */
KV_CHECK Status http_answer(Buf *out, const HttpHead *h, bool closing, const HttpAnswer *a);
/*
 * Append the status line and header fields of an answer whose body is streamed. http_put_chunk() then appends each
 * piece of the body, and an empty piece ends the body.
 */
KV_CHECK Status http_begin_stream(Client *c, const HttpHead *h, const char *type);
KV_CHECK Status http_put_chunk(Buf *out, const HttpHead *h, Slice bytes);
/* Append text for people as a JSON string. */
KV_CHECK Status http_put_text(Buf *out, const char *text);
/*
 * Append an error answer, whose JSON body names `st` and has `text`. `fields` has further header lines, each with CR
 * LF.
 */
KV_CHECK Status http_error(Buf *out, const HttpHead *h, bool closing, int code, const char *fields, Status st,
						   const char *text);
/* Append only the JSON object of an error, as a line or as a Server-Sent Event. */
KV_CHECK Status http_put_failure(Buf *out, bool event_stream, Status st, const char *text);

/* ---- http_refuse.c */
/*
 * Answer a request that failed with `st`: append an error with the last status detail as its text, or a redirect to
 * another node. Nothing is appended if the request will be forwarded or run again. For CONDITION_FAILED, `version` is
 * the key's current version, or 0 if none is to be reported.
 */
KV_CHECK Status http_refuse(HttpClient *k, const HttpHead *h, Status st, uint64_t version);
/* Prefix the detail text of a failure with the name of the JSON member that caused it. Returns st. */
KV_CHECK Status http_in_member(Slice name, Status st);
/* Count, audit and log a failure that does not pass http_refuse(). */
void http_report_failure(Status st);
/*
 * Record that an answer failed after a part of it was sent. Returns CLOSED, which makes the caller close the
 * connection.
 */
KV_CHECK Status http_break_off(Status st);

/* ---- http_accept.c */
/*
 * Returns the weight that an Accept header gives a media type, from 0 (refused or not named) to 1000. An entry with a
 * version parameter counts only if that parameter equals `version`.
 */
int http_accepts(Slice accept, const char *type, const char *version);
#define HTTP_EVENT_STREAM "text/event-stream"
/* Does the request ask for a watch as Server-Sent Events? */
bool http_wants_event_stream(const HttpHead *h);

/* ---- http_guard.c */
/*
 * Returns BAD_REQUEST if the Origin or Host header suggests that a page of another site made a browser send the
 * request. Host is checked only if `local` is set, which the caller does for a client on this machine.
 */
KV_CHECK Status http_guard(const HttpHead *h, bool local);
/* Has the client come from the loopback range? */
bool http_peer_is_loopback(void);

/* ---- http_login.c */
/*
 * Set the client's identity from the request's Authorization header. Returns LOGIN_FAILED if the credentials are
 * refused. is_private_connection says that the connection uses TLS or stays on this machine. REQUIRES that http_guard()
 * has passed, so that another site's page cannot try passwords.
 */
KV_CHECK Status http_log_in(const HttpHead *h, bool is_private_connection);

/* ---- http_route.c */
/*
 * Check whether the request may be served at all, and set the client's identity from it. Returns TLS_NEEDED if the
 * connection lacks required TLS, BAD_REQUEST if http_guard() refuses the request, LOGIN_FAILED for wrong credentials,
 * and LOGIN_NEEDED for missing ones.
 */
KV_CHECK Status http_admit(HttpClient *k, const HttpHead *h);
/*
 * Does the handler need the request's body? If so, *max is its limit in bytes. If not, the answer is known without it.
 */
bool http_wants_body(HttpClient *k, const HttpHead *h, size_t *max);
/*
 * Run a request and append its answer. If the client has parked, call this again later. Otherwise any status but OK
 * closes the connection.
 */
KV_CHECK Status http_serve(HttpClient *k, const HttpHead *h);
/* Returns the path under which the request's handler is listed, such as "/v1/kv", or NULL if there is no handler. */
const char *http_route_name(const HttpClient *k, const HttpHead *h);
/* Is this the path of a health probe on etcd_port? Those need no TLS. */
bool http_is_etcd_probe(Slice path);
/*
 * Build the page of etcd_port that the request names in k->body. Returns NOT_FOUND if there is no such page, and
 * LOGIN_NEEDED or DENIED if the current identity may not see it.
 */
KV_CHECK Status http_etcd_page(HttpClient *k, const HttpHead *h, HttpAnswer *a);

/* ---- http_forward.c */
typedef Status (*HttpServe)(HttpClient *k, const HttpHead *h);
/*
 * Append the answer to a request for keys. The handler `serve` is tried first. If another node has to answer and
 * forwarding is on, the request is sent there. `borrows` says that the handler may sleep, and so needs a borrowed
 * backend.
 */
KV_CHECK Status http_serve_or_forward(HttpClient *k, const HttpHead *h, HttpServe serve, bool borrows);
/*
 * Like http_serve_or_forward(), for a read or write of one key. If the request is forwarded, the other node gets `sent`
 * in place of `h`, and has wait_ms more to answer.
 */
KV_CHECK Status http_serve_or_forward_as(HttpClient *k, const HttpHead *h, const HttpHead *sent, int wait_ms,
										 HttpServe serve);
/*
 * Is the request's body needed, if checking its header fields returned st? After NOT_LEADER it may be, for forwarding.
 */
bool http_forward_wants_body(const HttpClient *k, const HttpHead *h, Status st);
/*
 * Send the GET `h`, which this node has made up, to the leader of a shard (0 for this shard) in the client's name.
 * *body is the body of the answer, and is valid until the next request is sent. Returns TIMEOUT if no leader can be
 * reached, and BAD_REQUEST unless the answer has the code 200 and is short enough to arrive in one piece.
 */
KV_CHECK Status http_forward_fetch(HttpClient *k, const HttpHead *h, uint16_t shard, int timeout_ms,
								   Slice *body);
extern const RouteKind http_route_kind;

/* ---- http_pool.c */
typedef struct HttpJob {
	/* `head` is the request as the client sent it, and `sent` is the form that another process gets. */
	const HttpHead *head, *sent;
	HttpServe serve;
	int timeout_ms;
	/* The request is forwarded where the client would otherwise be redirected. */
	bool forwards;
	/* `serve` may sleep or take long, so it needs a borrowed backend. */
	bool borrows;
	/* If all backends are in use, the request runs in the pool backend despite `borrows`. */
	bool is_vital;
	/* The request is a read that a follower may serve (backend/follower_read.h). */
	bool reads_key;
} HttpJob;
/* Append the answer for a pooled client. Returns PARKED if the request has to wait. Repeat the same call afterwards. */
KV_CHECK Status http_pool_serve(HttpClient *k, const HttpJob *job);

/* ---- http_recall.c: PoolKind.recall(), and what it needs of http_route.c and http_txn.c */
KV_CHECK Status http_recall(Client *c);
/* Is each effect of this request logged with an outcome record, from which a lost answer can be rebuilt? */
bool http_has_outcome_record(const HttpClient *k, const HttpHead *h);
bool http_is_call(const HttpClient *k, const HttpHead *h);
KV_CHECK Status http_txn_answer_recalled(HttpClient *k, Slice outcome, uint64_t version);

/* ---- http_frame.c */
extern const struct PoolKind http_pool_kind;
KV_CHECK Status http_frame_put(Buf *out, const HttpClient *k, const HttpHead *h);
/* Decode a request that http_frame_put() has encoded into *h and k->value. Returns BAD_REQUEST if it is malformed. */
KV_CHECK Status http_frame_take(HttpClient *k, Slice request, HttpHead *h);
/* RouteKind.take_back(): apply the client's state that came back with an answer from another process. */
KV_CHECK Status http_frame_take_back(Router *router, Slice context, bool local);

/* ---- http_node.c */
/* Is this the greeting of another node, or a step of its login? */
bool http_node_logs_in(const HttpHead *h);
/* Append the answer to another node's greeting, or to a step of its login. */
KV_CHECK Status http_node_log_in(HttpClient *k, const HttpHead *h);
/*
 * Check, in place of http_admit(), whether a request from another node may be served. for_keys says that its path is
 * one that nodes forward.
 */
KV_CHECK Status http_node_admit(HttpClient *k, const HttpHead *h, bool for_keys);
/* Tell the node that forwarded the request where to send it instead. `why` is NOT_LEADER or WRONG_SHARD. */
KV_CHECK Status http_node_redirect(HttpClient *k, const HttpHead *h, Status why);
/*
 * The room for the header line of http_node_version_field(), which tells a forwarding node the version of a write. The
 * line ends in CR LF. Other clients get an empty string.
 */
#define HTTP_VERSION_FIELD_MAX 40
void http_node_version_field(const HttpClient *k, uint64_t version, char out[HTTP_VERSION_FIELD_MAX]);

/*
 * The handler of a page that only reports. It appends the body to k->body, and may change a->code from 200. If it
 * fails, the client gets the error instead.
 */
typedef Status (*HttpPage)(HttpClient *k, const HttpHead *h, HttpAnswer *a);
/* Answers any request to kvd --gateway (http_for_gateway.c). */
KV_CHECK Status http_serve_for_gateway(HttpClient *k, const HttpHead *h);
KV_CHECK Status http_livez(HttpClient *k, const HttpHead *h, HttpAnswer *a);
KV_CHECK Status http_readyz(HttpClient *k, const HttpHead *h, HttpAnswer *a);
/* Returns the HTTP status code with which /readyz fails for this query: 404 with unready=404, otherwise 503. */
int http_unready_code(Slice query);
KV_CHECK Status http_readyz_for_reads(HttpClient *k, const HttpHead *h, HttpAnswer *a);
KV_CHECK Status http_leader(HttpClient *k, const HttpHead *h, HttpAnswer *a);
KV_CHECK Status http_etcd_health(HttpClient *k, const HttpHead *h, HttpAnswer *a);
KV_CHECK Status http_etcd_version(HttpClient *k, const HttpHead *h, HttpAnswer *a);
/* Answers a request for the metrics (http_metrics.c). */
KV_CHECK Status http_metrics(HttpClient *k, const HttpHead *h, HttpAnswer *a);
/* Answers a request for the web console (http_console.c). */
KV_CHECK Status http_console(HttpClient *k, const HttpHead *h, HttpAnswer *a);
/* Answers a request for the node's status (http_status.c). */
KV_CHECK Status http_status(HttpClient *k, const HttpHead *h, HttpAnswer *a);
/* Answers a request for the slow log (http_slow.c). */
KV_CHECK Status http_slow(HttpClient *k, const HttpHead *h, HttpAnswer *a);
/* Show the request to the clients that run MONITOR. REQUIRES monitor_wants(). */
void http_show(const HttpClient *k, const HttpHead *h);
/* End the timing of the request with slow_end_lap(), which enters it in the slow log if it took too long. */
void http_end_lap(HttpClient *k, const HttpHead *h);

/* Answers a request for the list of watchers (http_watchers.c). */
KV_CHECK Status http_watchers(HttpClient *k, const HttpHead *h, HttpAnswer *a);
/* These functions answer requests for the lists of users (http_users.c) and of scripts (http_scripts.c). */
KV_CHECK Status http_users(HttpClient *k, const HttpHead *h);
KV_CHECK Status http_scripts(HttpClient *k, const HttpHead *h);
/* Answers a request for the client's own user and permissions (http_me.c). */
KV_CHECK Status http_me(HttpClient *k, const HttpHead *h, HttpAnswer *a);
/* ---- http_shards.c: /v1/shards */
KV_CHECK Status http_shards(HttpClient *k, const HttpHead *h);
/*
 * Estimate the keys and bytes that this shard has in a keyspace. REQUIRES an open read, which this function ends, and
 * the permission to read all keys.
 */
KV_CHECK Status http_estimate_own(Client *c, uint8_t space, uint64_t *keys, uint64_t *bytes);
/*
 * Append the JSON member "other_databases", with this shard's number of keys in the databases 1 to 15. With `counts`,
 * small databases are counted exactly. REQUIRES that no read is open.
 */
KV_CHECK Status http_put_databases(Client *c, bool counts, Buf *b);
/* Returns the hash slot with which a sort key begins, or 0 for an empty sort key. Only for hashed keys. */
uint16_t http_slot_at(Slice sort_key);
/* ---- http_clients.c: /v1/clients, /v1/hotkeys */
KV_CHECK Status http_clients(HttpClient *k, const HttpHead *h);
KV_CHECK Status http_hot_keys(HttpClient *k, const HttpHead *h);
/* ---- http_keys.c: /v1/keys */
KV_CHECK Status http_keys(HttpClient *k, const HttpHead *h);
/* ---- http_history.c: /v1/history */
KV_CHECK Status http_history(HttpClient *k, const HttpHead *h);
/* ---- http_elements.c: /v1/elements */
KV_CHECK Status http_elements(HttpClient *k, const HttpHead *h);
/* Append ,"collection":TYPE,"count":N for the entry of a collection, whose value is the collection's head. */
KV_CHECK Status http_put_summary(Buf *out, const Entry *e);
/* ---- http_call.c: /v1/call */
bool http_call_wants_body(HttpClient *k, const HttpHead *h, size_t *max);
KV_CHECK Status http_call(HttpClient *k, const HttpHead *h);
/* Is the Redis command in this request for /v1/call a heavy one, in the sense of RouteRequest.is_heavy? */
bool http_call_is_heavy(HttpClient *k, const HttpHead *h);
/* ---- http_settings.c: /v1/settings */
bool http_settings_wants_body(HttpClient *k, const HttpHead *h, size_t *max);
KV_CHECK Status http_settings(HttpClient *k, const HttpHead *h);
/* ---- http_kv.c: /v1/kv */
bool http_kv_wants_body(HttpClient *k, const HttpHead *h, size_t *max);
KV_CHECK Status http_kv(HttpClient *k, const HttpHead *h);
/* ---- http_poll.c: a read of /v1/kv with the option `wait` */
KV_CHECK Status http_poll(HttpClient *k, const HttpHead *h);
void http_poll_end(HttpClient *k);
/* ---- http_txn.c: /v1/txn */
bool http_txn_wants_body(HttpClient *k, const HttpHead *h, size_t *max);
KV_CHECK Status http_txn(HttpClient *k, const HttpHead *h);
/*
 * Protocol.answer_write(): append the answer to a finished write. For a plain write, that takes at most
 * HTTP_WRITE_ANSWER_MAX bytes.
 */
KV_CHECK Status http_kv_answer(Client *c, const WriteOutcome *o);
#define HTTP_WRITE_ANSWER_MAX 256
/* ---- http_gateway.c: etcd's JSON gateway */
/* Is this a request for etcd's JSON gateway? Only a POST is, since other methods address keys that begin with v3. */
bool http_is_gateway(const HttpClient *k, const HttpHead *h);
/* Returns the etcd token in the request's Authorization header. Its data is NULL if the header is absent or Basic. */
Slice http_gateway_token(const HttpHead *h);
bool http_gateway_wants_body(HttpClient *k, const HttpHead *h, size_t *max);
/* Do these first bytes of a connection begin a request for etcd's JSON gateway? */
bool http_begins_gateway(Slice came);
/* Append a 503 with etcd's code 14, at which its clients try another node. h may be NULL. */
KV_CHECK Status http_gateway_unavailable(Buf *out, const HttpHead *h, bool closing, const char *text);
/*
 * Does the path begin with /v3/ or an older prefix of etcd's JSON gateway? http_gateway_method() returns the method
 * that such a path names, or NULL.
 */
bool http_gateway_has_path(Slice path);
const CallMethod *http_gateway_method(Slice path);
int http_gateway_code(CallCode code);
KV_CHECK Status http_gateway_put_requests(Buf *out, const CallMethod *method, Slice body);
KV_CHECK Status http_gateway_put_error(Buf *out, const CallResult *result, bool in_stream);
KV_CHECK Status http_gateway(HttpClient *k, const HttpHead *h);
/* ---- http_watch.c: /v1/watch */
KV_CHECK Status http_watch(HttpClient *k, const HttpHead *h);
void http_watch_end(HttpClient *k);
/* ---- http_scan.c: /v1/scan */
KV_CHECK Status http_scan(HttpClient *k, const HttpHead *h);

#endif
