/*
 * http_client.h - the state of an HTTP connection, and the private functions of the HTTP server.
 *
 * One process (a *pool backend*) serves many connections, so a request must not sleep there. It *parks*: its handler
 * (*route*) returns, and is called again after the event. Or it makes a *trip* to a worker process or another node. So
 * all that has to outlast a wait is kept in these structs. README.md has the rules.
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

#define HTTP_BODY_MAX ((size_t) 2 * KV_VALUE_MAX) /* bytes; no request has a larger body */

/* If the client is another node that forwards requests: http_node.c */
typedef struct HttpNode {
	bool greeted;
	NodeLogin login;
} HttpNode;

/* The node that has answered the last forwarded request, and its code. */
typedef struct HttpForwarded {
	RouteDestination to;
	int code;
} HttpForwarded;

/* The request that is served. It stays here while it is parked. */
typedef struct HttpRequest {
	HttpHead head;           /* it points into Client.in */
	size_t at, end;          /* of its bytes there */
	bool runs;               /* it has begun, and has no whole answer yet */
	bool resumes;            /* it was parked, so it is counted and has passed the checks of its route */
	bool closes;             /* Client.closing, which is only set while the request runs and afterwards */
	bool is_timed_elsewhere; /* the slow log has its entry from another process */
	int command;             /* http_count(); 0: it is not counted yet */
} HttpRequest;

/* Where the request of a pooled client is: http_pool.c. */
typedef struct HttpTrip {
	bool under_way;
	bool lacks_backend;
	ReadWay way;         /* of a read that would go to the leader */
	RouteDestination to; /* afterwards: the place that has answered */
	int hops;
	uint64_t since_ns;
	int recalls, leaders; /* as in RouteTries, which a visit to a borrowed backend resets */
} HttpTrip;

/* A client, and what only this protocol has to know of it. */
typedef struct HttpClient {
	Client client; /* comes first: http_client() */
	size_t looked; /* http_head_end() */
	Buf body;      /* of the answer that is being made */
	Buf key;       /* that the request is about, behind one byte */
	/* The body of the request, if it is wanted: */
	HttpChunks chunks;
	bool continued; /* it was asked for: 100 Continue */
	bool has_value; /* it is whole: */
	Slice value;
	Status admitted;   /* http_admit(), of the request that is served */
	bool met;          /* the next three members are known */
	bool guarded;      /* it came from the loopback range, which a browser on this machine can reach */
	bool same_machine; /* the other end of the connection is on this machine; it may be a proxy */
	bool brief;        /* its connection is not kept: few places are left */
	HttpNode node;
	HttpForwarded forwarded;
	HttpRequest request;
	HttpTrip trip;
	struct HttpPoll *poll;     /* the request is a long poll; else NULL */
	struct HttpStream *stream; /* it is a watch; else NULL */
	bool relays; /* in a borrowed backend: it forwards by itself, and does not leave that to the pool */
	Router router;
} HttpClient;

static inline HttpClient *
http_client(Client *c)
{
	return (HttpClient *) (void *) c;
}

typedef struct HttpAnswer {
	int code;
	const char *type;   /* Content-Type; NULL: an answer that has no body */
	const char *cache;  /* Cache-Control; NULL: no-store */
	const char *fields; /* more of them, each with its CR LF; "" */
	Slice body;
	bool streamed; /* the fields say where the body ends, or the end of the connection does */
} HttpAnswer;

/* ---- http_protocol.c */
/* count_command(), but once for each request, however often and wherever on this node it runs. */
void http_count(HttpClient *k, int command);

/* ---- http_answer.c */
#define HTTP_TEXT "text/plain; charset=utf-8"
#define HTTP_ETAG_FIELD_MAX 32
/* The field that tells a version, with its CR LF and a zero byte. */
void http_etag_field(uint64_t version, char out[HTTP_ETAG_FIELD_MAX]);
/* Append an answer. h NULL: to something that is no request; the connection closes. */
KV_CHECK Status http_answer(Buf *out, const HttpHead *h, bool closing, const HttpAnswer *a);
/* Append the head of an answer whose body comes in pieces; then a piece. An empty one ends the body. */
KV_CHECK Status http_begin_stream(Client *c, const HttpHead *h, const char *type);
KV_CHECK Status http_put_chunk(Buf *out, const HttpHead *h, Slice bytes);
/* Append text for people as a JSON string. */
KV_CHECK Status http_put_text(Buf *out, const char *text);
/* Append an answer that is an error as JSON. fields: as in HttpAnswer. */
KV_CHECK Status http_error(Buf *out, const HttpHead *h, bool closing, int code, const char *fields, Status st,
						   const char *text);
/* Append only that JSON, as a line or as a Server-Sent Event. */
KV_CHECK Status http_put_failure(Buf *out, bool event_stream, Status st, const char *text);

/* ---- http_refuse.c */
/*
 * A request for keys is not done: append why, or that the leader is to be asked. The last status detail is the text.
 * version: of the value that is there, for CONDITION_FAILED; 0 none.
 */
KV_CHECK Status http_refuse(HttpClient *k, const HttpHead *h, Status st, uint64_t version);
/* Put the name of a member of JSON in front of the text of a failure. Returns st. */
KV_CHECK Status http_in_member(Slice name, Status st);
/* Count, audit and log a failure that does not pass http_refuse(). */
void http_note_failure(Status st);
/* An answer that has begun can't go on. Returns what ends the connection. */
KV_CHECK Status http_break_off(Status st);

/* ---- http_accept.c */
/*
 * How much a client wants this type of answer: 0 (not, or it does not name it) to 1000. version: the only one that
 * counts where the client names a version.
 */
int http_accepts(Slice accept, const char *type, const char *version);
#define HTTP_EVENT_STREAM "text/event-stream"
/* Does it ask for a watch as Server-Sent Events? */
bool http_wants_event_stream(const HttpHead *h);

/* ---- http_guard.c */
/*
 * May a page in somebody's browser have sent this without the user's knowing? BAD_REQUEST with the reason. local: the
 * client is on this machine, where a browser reaches what nobody else does.
 */
KV_CHECK Status http_guard(const HttpHead *h, bool local);
/* Has the client come from the loopback range? */
bool http_peer_is_loopback(void);

/* ---- http_login.c */
/*
 * Be whom the request names. LOGIN_FAILED. REQUIRES http_guard(): a page must not try passwords. private_link: nobody
 * else can read the connection.
 */
KV_CHECK Status http_log_in(const HttpHead *h, bool private_link);

/* ---- http_route.c */
/*
 * May this request be served at all? Sets the identity by it. TLS_NEEDED; BAD_REQUEST: as http_guard(); LOGIN_FAILED,
 * LOGIN_NEEDED.
 */
KV_CHECK Status http_admit(HttpClient *k, const HttpHead *h);
/* Is the body of this request to be received, *max bytes at most? If not, the answer is known without it. */
bool http_wants_body(HttpClient *k, const HttpHead *h, size_t *max);
/* Append the answer to a request. Not OK closes the connection, unless it has parked: then it is called again. */
KV_CHECK Status http_serve(HttpClient *k, const HttpHead *h);
/* The path of its page or route, such as "/v1/kv". NULL: it has none. */
const char *http_route_name(const HttpClient *k, const HttpHead *h);
/* For http_exchange.c. Is this a page of etcd_port that needs no TLS? */
bool http_is_etcd_probe(Slice path);
/* Make a page of that port, as an HttpPage does, if identity() may see it. NOT_FOUND, LOGIN_NEEDED, DENIED. */
KV_CHECK Status http_etcd_page(HttpClient *k, const HttpHead *h, HttpAnswer *a);

/* ---- http_forward.c */
typedef Status (*HttpServe)(HttpClient *k, const HttpHead *h);
/* Append the answer to a request for keys: that of `serve`, or of the node that it would redirect the client to. */
KV_CHECK Status http_serve_or_forward(HttpClient *k, const HttpHead *h, HttpServe serve, bool borrows);
/* The same for a read or write of one key, but another node gets the head `sent`, and has wait_ms more. */
KV_CHECK Status http_serve_or_forward_as(HttpClient *k, const HttpHead *h, const HttpHead *sent, int wait_ms,
										 HttpServe serve);
/* Is the body needed, if the checks of the head have ended with st? */
bool http_forward_wants_body(const HttpClient *k, const HttpHead *h, Status st);
/*
 * Send a GET of this node's own, in the client's name, to the leader of a shard (0: of this one). *body is that of a
 * short answer with code 200, and lives until the next request is sent. TIMEOUT; BAD_REQUEST: another answer came.
 */
KV_CHECK Status http_forward_fetch(HttpClient *k, const HttpHead *h, uint16_t shard, int timeout_ms,
								   Slice *body);
extern const RouteKind http_route_kind;

/* ---- http_pool.c */
typedef struct HttpJob {
	const HttpHead *head, *sent; /* the client's, and what another process gets */
	HttpServe serve;
	int timeout_ms;
	bool forwards;  /* it follows where the client would else be redirected */
	bool borrows;   /* `serve` may sleep or take long */
	bool is_vital;  /* but it runs in the pool if all backends are in use */
	bool reads_key; /* a follower may serve it (backend/follower_read.h) */
} HttpJob;
/* Append the answer for a pooled client. PARKED: it has parked, and has to make the same call again. */
KV_CHECK Status http_pool_serve(HttpClient *k, const HttpJob *job);

/* ---- http_recall.c: PoolKind.recall(), and what it needs of http_route.c and http_txn.c */
KV_CHECK Status http_recall(Client *c);
/* Does each effect of this request leave a note (backend/outcome_log.h)? */
bool http_is_noted(const HttpClient *k, const HttpHead *h);
bool http_is_call(const HttpClient *k, const HttpHead *h);
KV_CHECK Status http_txn_answer_recalled(HttpClient *k, Slice noted, uint64_t version);

/* ---- http_frame.c */
extern const struct PoolKind http_pool_kind;
KV_CHECK Status http_frame_put(Buf *out, const HttpClient *k, const HttpHead *h);
/* It sets the client's body, too. BAD_REQUEST. */
KV_CHECK Status http_frame_take(HttpClient *k, Slice request, HttpHead *h);
/* RouteKind.take_back() */
KV_CHECK Status http_frame_take_back(Router *router, Slice context, bool local);

/* ---- http_node.c */
/* Is this the greeting of another node, or a step of its login? */
bool http_node_logs_in(const HttpHead *h);
/* Append the answer to such a request. */
KV_CHECK Status http_node_log_in(HttpClient *k, const HttpHead *h);
/* http_admit() for what comes from another node. for_keys: the path is one that is forwarded. */
KV_CHECK Status http_node_admit(HttpClient *k, const HttpHead *h, bool for_keys);
/* Tell the node where to ask. why: NOT_LEADER or WRONG_SHARD. */
KV_CHECK Status http_node_redirect(HttpClient *k, const HttpHead *h, Status why);
/* The field that tells a node the version of a write, with its CR LF; "" for other clients. */
#define HTTP_VERSION_FIELD_MAX 40
void http_node_version_field(const HttpClient *k, uint64_t version, char out[HTTP_VERSION_FIELD_MAX]);

/* ---- pages: append to k->body; a->code is 200 unless they change it. Not OK: the error is the answer. */
typedef Status (*HttpPage)(HttpClient *k, const HttpHead *h, HttpAnswer *a);
/* http_health.c */
KV_CHECK Status http_livez(HttpClient *k, const HttpHead *h, HttpAnswer *a);
KV_CHECK Status http_readyz(HttpClient *k, const HttpHead *h, HttpAnswer *a);
/* The code with which /readyz fails for this query. */
int http_unready_code(Slice query);
KV_CHECK Status http_readyz_for_reads(HttpClient *k, const HttpHead *h, HttpAnswer *a);
KV_CHECK Status http_leader(HttpClient *k, const HttpHead *h, HttpAnswer *a);
KV_CHECK Status http_etcd_health(HttpClient *k, const HttpHead *h, HttpAnswer *a);
KV_CHECK Status http_etcd_version(HttpClient *k, const HttpHead *h, HttpAnswer *a);
/* http_metrics.c */
KV_CHECK Status http_metrics(HttpClient *k, const HttpHead *h, HttpAnswer *a);
/* http_console.c */
KV_CHECK Status http_console(HttpClient *k, const HttpHead *h, HttpAnswer *a);
/* http_status.c */
KV_CHECK Status http_status(HttpClient *k, const HttpHead *h, HttpAnswer *a);
/* http_slow.c */
KV_CHECK Status http_slow(HttpClient *k, const HttpHead *h, HttpAnswer *a);
/* REQUIRES monitor_wants(). */
void http_show(const HttpClient *k, const HttpHead *h);
/* slow_end_lap() */
void http_end_lap(HttpClient *k, const HttpHead *h);

/* http_watchers.c */
KV_CHECK Status http_watchers(HttpClient *k, const HttpHead *h, HttpAnswer *a);
/* http_users.c, http_scripts.c */
KV_CHECK Status http_users(HttpClient *k, const HttpHead *h);
KV_CHECK Status http_scripts(HttpClient *k, const HttpHead *h);
/* http_me.c */
KV_CHECK Status http_me(HttpClient *k, const HttpHead *h, HttpAnswer *a);
/* ---- http_shards.c: /v1/shards */
KV_CHECK Status http_shards(HttpClient *k, const HttpHead *h);
/* REQUIRES a read, and the permission for all keys. About how much this shard has in a keyspace. It ends the read. */
KV_CHECK Status http_estimate_own(Client *c, uint8_t space, uint64_t *keys, uint64_t *bytes);
/* REQUIRES no read. The member with this shard's keys in the databases 1 to 15. counts: small ones exactly. */
KV_CHECK Status http_put_databases(Client *c, bool counts, Buf *b);
/* With hashed keys: the slot of a place; 0 for the empty one. */
uint16_t http_slot_at(Slice place);
/* ---- http_clients.c: /v1/clients, /v1/hotkeys */
KV_CHECK Status http_clients(HttpClient *k, const HttpHead *h);
KV_CHECK Status http_hot_keys(HttpClient *k, const HttpHead *h);
/* ---- http_keys.c: /v1/keys */
KV_CHECK Status http_keys(HttpClient *k, const HttpHead *h);
/* ---- http_history.c: /v1/history */
KV_CHECK Status http_history(HttpClient *k, const HttpHead *h);
/* ---- http_elements.c: /v1/elements */
KV_CHECK Status http_elements(HttpClient *k, const HttpHead *h);
/* Append ,"collection":TYPE,"count":N for a typed entry whose value is its head. */
KV_CHECK Status http_put_summary(Buf *out, const Entry *e);
/* ---- http_call.c: /v1/call */
bool http_call_wants_body(HttpClient *k, const HttpHead *h, size_t *max);
KV_CHECK Status http_call(HttpClient *k, const HttpHead *h);
/* RouteRequest.is_heavy for such a request. */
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
/* Protocol.answer_write(), and the most that it appends for a plain write. */
KV_CHECK Status http_kv_answer(Client *c, const WriteOutcome *o);
#define HTTP_WRITE_ANSWER_MAX 256
/* ---- http_gateway.c: etcd's JSON gateway */
/* Is this a request for it? Other methods than POST stay with the keys that begin with v3. */
bool http_is_gateway(const HttpClient *k, const HttpHead *h);
/* Its token of etcd's API; data NULL: it has none, or it logs in as other requests do. */
Slice http_gateway_token(const HttpHead *h);
bool http_gateway_wants_body(HttpClient *k, const HttpHead *h, size_t *max);
/* Do these first bytes of a connection begin such a request? */
bool http_begins_gateway(Slice came);
/* Append a 503 with etcd's code 14, at which its clients try another node. h may be NULL. */
KV_CHECK Status http_gateway_unavailable(Buf *out, const HttpHead *h, bool closing, const char *text);
/* Has the path the gateway's prefix? And its method; NULL: there is none. */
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
