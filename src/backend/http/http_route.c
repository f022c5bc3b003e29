/*
 * http_route.c - finds the handler of an HTTP request by its path, and checks that the client may be served.
 *
 * Every request passes http_admit() here, so that the handlers need not each check TLS and the login. Some pages need
 * no login, and etcd's API under /v3 checks logins by itself. Handlers are in two tables. A *page* only reports, for
 * GET and HEAD. A *route* may take other methods and a body, and may have to run on another node. *Probes* are the
 * health checks of supervisors and load balancers.
 */
#include <stdio.h>

#include "backend/activity.h"
#include "backend/users.h"
#include "backend/pool.h"
#include "common/config.h"
#include "http_lease.h"
#include "ipc/nodestate.h"

/* The clients to which a page is served. A path that is no page needs a login if the cluster asks for one. */
typedef enum Audience {
	FOR_USERS,
	/* The page needs no login. */
	FOR_ANYBODY,
	/*
	 * The page needs neither a login nor TLS. Probes come seldom and must not keep a process, so their connection is
	 * closed.
	 */
	FOR_PROBES
} Audience;

/* The ports on which a page is served. Outside etcd_port, /version and /health name keys, as any /KEY does. */
enum { AT_KVD = 1, AT_ETCD_PORT = 2, EVERYWHERE = 3 };

/* The pages, which only report, and accept only GET and HEAD. */
static const struct {
	const char *path;
	HttpPage page;
	Audience audience;
	unsigned where;
} pages[] = {
	{ "/", http_console, FOR_ANYBODY, AT_KVD },
	{ "/livez", http_livez, FOR_PROBES, EVERYWHERE },
	{ "/readyz", http_readyz, FOR_PROBES, EVERYWHERE },
	{ "/leader", http_leader, FOR_PROBES, AT_KVD },
	{ "/metrics", http_metrics, FOR_USERS, EVERYWHERE },
	{ "/v1/status", http_status, FOR_USERS, AT_KVD },
	{ "/v1/me", http_me, FOR_USERS, AT_KVD },
	{ "/v1/slow", http_slow, FOR_USERS, AT_KVD },
	{ "/v1/watchers", http_watchers, FOR_USERS, AT_KVD },
	{ "/version", http_etcd_version, FOR_ANYBODY, AT_ETCD_PORT },
	{ "/health", http_etcd_health, FOR_PROBES, AT_ETCD_PORT },
	{ "/readyz/linearizable_read", http_readyz_for_reads, FOR_PROBES, AT_ETCD_PORT },
	{ "/readyz/serializable_read", http_livez, FOR_PROBES, AT_ETCD_PORT },
	{ "/livez/serializable_read", http_livez, FOR_PROBES, AT_ETCD_PORT },
};
#define PAGES (sizeof pages / sizeof *pages)

/* The handler of a path that is more than a page: it may take other methods and a body, and answers its own errors. */
typedef struct Route {
	const char *path;
	/* The route also serves every path that continues `path` with a slash. */
	bool below;
	/* The accepted methods, as a mask of 1 << HttpMethod. */
	unsigned methods;
	/* Says whether the body is needed, and sets *max to its limit in bytes. It is NULL if the route takes no body. */
	bool (*wants_body)(HttpClient *k, const HttpHead *h, size_t *max);
	HttpServe serve;
	unsigned flags;
} Route;

enum {
	FOR_KEYS = 1, /* Another node may have to serve the request. */
	/* The handler is quick, and parks instead of sleeping. Handlers without this flag need a borrowed backend. */
	IN_POOL = 2,
	HAS_OUTCOME_RECORD = 4 /* A lost answer can be rebuilt from an outcome record (backend/outcome_log.h). */
};

/* A request with a larger body needs a borrowed backend, even if its route has IN_POOL. */
#define POOL_BODY_BYTES ((size_t) 1 << 20)

static const Route routes[] = {
	{ "/v1/kv", true, HTTP_READS | HTTP_WRITES, http_kv_wants_body, http_kv,
	  FOR_KEYS | IN_POOL | HAS_OUTCOME_RECORD },
	{ "/v1/scan", false, HTTP_READS | HTTP_DELETES, NULL, http_scan, FOR_KEYS },
	{ "/v1/history", true, HTTP_READS, NULL, http_history, FOR_KEYS },
	{ "/v1/elements", true, HTTP_READS, NULL, http_elements, FOR_KEYS },
	/* This page forwards its requests by itself. */
	{ "/v1/call", false, HTTP_POSTS, http_call_wants_body, http_call, HAS_OUTCOME_RECORD },
	{ "/v1/keys", false, HTTP_READS, NULL, http_keys, FOR_KEYS },
	{ "/v1/watch", false, HTTP_READS, NULL, http_watch, IN_POOL },
	{ "/v1/lease", true, HTTP_READS | HTTP_POSTS | HTTP_DELETES, NULL, http_lease, FOR_KEYS },
	{ "/v1/lock", true, HTTP_READS | HTTP_WRITES, http_lock_wants_body, http_lock, FOR_KEYS },
	{ "/v1/shards", false, HTTP_READS, NULL, http_shards, FOR_KEYS },
	{ "/v1/users", false, HTTP_READS, NULL, http_users, 0 },
	{ "/v1/scripts", false, HTTP_READS, NULL, http_scripts, 0 },
	{ "/v1/txn", false, HTTP_POSTS, http_txn_wants_body, http_txn, FOR_KEYS | HAS_OUTCOME_RECORD },
	{ "/v1/clients", true, HTTP_READS | HTTP_DELETES, NULL, http_clients, 0 },
	{ "/v1/hotkeys", false, HTTP_READS, NULL, http_hot_keys, 0 },
	{ "/v1/settings", false, HTTP_READS | HTTP_PUTS, http_settings_wants_body, http_settings, 0 },
};

/*
 * The route for /KEY, which serves any path without a page or another route. All of /v1/ is reserved for future routes.
 */
static const Route short_form = { "/KEY",
								  true,
								  HTTP_READS | HTTP_PUTS | HTTP_DELETES,
								  http_kv_wants_body,
								  http_kv,
								  FOR_KEYS | IN_POOL | HAS_OUTCOME_RECORD };

/* The route of etcd's JSON gateway. It forwards by itself, and its calls check their own logins. */
static const Route gateway = { "/v3", true, HTTP_POSTS, http_gateway_wants_body, http_gateway, 0 };

/* Returns the index of the page with this path on the port `here`, or PAGES if there is none. */
static size_t
page_at(unsigned here, Slice path)
{
	size_t i = 0;

	while (i < PAGES && ((pages[i].where & here) == 0 || !slice_eq(path, slice_str(pages[i].path))))
		i++;
	return i;
}

static size_t
page_of(const HttpClient *k, const HttpHead *h)
{
	/* This is a shortcut for the most common requests. */
	if (slice_has_prefix(h->path, slice_str("/v1/kv/")))
		return PAGES;
	return page_at(k->client.arrival.shared_port ? AT_ETCD_PORT : AT_KVD, h->path);
}

static Status
no_page_of_etcd(void)
{
	return status_fail(ST_NOT_FOUND,
					   "this port has only etcd's API (etcd_port), whose calls are POSTs to /v3/");
}

bool
http_is_etcd_probe(Slice path)
{
	size_t i = page_at(AT_ETCD_PORT, path);

	return i < PAGES && pages[i].audience == FOR_PROBES;
}

Status
http_etcd_page(HttpClient *k, const HttpHead *h, HttpAnswer *a)
{
	size_t i = page_at(AT_ETCD_PORT, h->path);

	if (i == PAGES)
		return no_page_of_etcd();
	if (pages[i].audience == FOR_USERS && users_ask_login(identity()))
		return users_refuse();
	KV_TRY(permissions_command(access_of_http(pages[i].path, true), pages[i].path));
	return pages[i].page(k, h, a);
}

/* Does the path begin like //v1/kv/a? That comes from a base URL that ends in a slash, and is not meant as a key. */
static bool
has_doubled_slash(Slice path)
{
	size_t slashes = 0;

	while (slashes < path.len && path.data[slashes] == '/')
		slashes++;
	return slashes > 1 &&
		   slice_has_prefix(slice_of(path.data + slashes, path.len - slashes), slice_str("v1/"));
}

/* Returns the route that serves the request, or NULL if its path is a page or is unknown. */
static const Route *
route_of(const HttpClient *k, const HttpHead *h)
{
	if (http_is_gateway(k, h))
		return &gateway;
	if (k->client.arrival.shared_port || page_of(k, h) < PAGES || has_doubled_slash(h->path))
		return NULL;
	for (size_t i = 0; i < sizeof routes / sizeof *routes; i++) {
		Slice path = slice_str(routes[i].path);

		if (slice_has_prefix(h->path, path) &&
			(h->path.len == path.len || (routes[i].below && h->path.data[path.len] == '/')))
			return &routes[i];
	}
	return slice_has_prefix(h->path, slice_str("/v1/")) || h->path.data[0] != '/' ? NULL : &short_form;
}

bool
http_has_outcome_record(const HttpClient *k, const HttpHead *h)
{
	const Route *r = route_of(k, h);

	return r != NULL && (r->flags & HAS_OUTCOME_RECORD) != 0;
}

bool
http_is_call(const HttpClient *k, const HttpHead *h)
{
	const Route *r = route_of(k, h);

	return r != NULL && r->serve == http_call;
}

const char *
http_route_name(const HttpClient *k, const HttpHead *h)
{
	const Route *r = route_of(k, h);
	size_t page = page_of(k, h);

	return page < PAGES ? pages[page].path : r != NULL ? r->path : NULL;
}

Status
http_admit(HttpClient *k, const HttpHead *h)
{
	size_t page = page_of(k, h);
	bool for_gateway = http_is_gateway(k, h);
	Audience audience = page < PAGES ? pages[page].audience : for_gateway ? FOR_ANYBODY : FOR_USERS;

	/* A gateway's pages need no login, and it has no users against which to check one. */
	if (users_are_remote())
		return ST_OK;
	/* The pool backend has already admitted the request. */
	if (k->client.linked && !k->router.from_node)
		return ST_OK;
	if (h->from_node || k->router.from_node) {
		const Route *r = route_of(k, h);

		if (!k->client.linked)
			KV_TRY(http_guard(h, k->guarded));
		return http_node_admit(
			k, h,
			r != NULL && (r->flags & (k->client.linked ? FOR_KEYS | HAS_OUTCOME_RECORD : FOR_KEYS)) != 0);
	}
	identity_set_local(k->same_machine && !h->proxied);
	if (audience != FOR_PROBES)
		KV_TRY(client_check_tls(&k->client));
	KV_TRY(http_guard(h, k->guarded));
	if (for_gateway && http_gateway_token(h).data != NULL) {
		identity_reset();
		return ST_OK;
	}
	KV_TRY(http_log_in(h, k->same_machine || identity()->tls));
	return audience == FOR_USERS && users_ask_login(identity()) ? users_refuse() : ST_OK;
}

/*
 * Returns the HTTP code that refuses a write with Content-Range or Content-Encoding, or 0. These headers change what
 * the body means, so they must not be ignored.
 */
static int
content_refusal(const HttpHead *h)
{
	if (h->method != HTTP_PUT && h->method != HTTP_POST)
		return 0;
	if (h->partial) {
		(void) status_fail(ST_BAD_REQUEST,
						   "kvd cannot store a part of a value (Content-Range): send all of it");
		return 400;
	}
	if (h->encoded && (h->body > 0 || h->chunked)) {
		(void) status_fail(ST_BAD_REQUEST, "kvd neither decodes a body nor keeps its Content-Encoding: send "
										   "the bytes that are to be stored, without this header");
		return 415;
	}
	return 0;
}

bool
http_wants_body(HttpClient *k, const HttpHead *h, size_t *max)
{
	const Route *r = route_of(k, h);

	if (http_node_logs_in(h)) {
		*max = LOGIN_REQUEST_MAX;
		return h->body <= *max;
	}
	return r != NULL && (r->methods >> h->method & 1) != 0 && r->wants_body != NULL &&
		   content_refusal(h) == 0 && r->wants_body(k, h, max);
}

static Status
refuse_request(HttpClient *k, const HttpHead *h, int code, const char *fields, Status st)
{
	audit_error(st);
	return http_error(&k->client.out, h, k->client.closing, code, fields, st, status_detail());
}

static Status
make_page(HttpClient *k, const HttpHead *h)
{
	HttpAnswer a = { .code = 200, .type = HTTP_TEXT, .fields = "" };
	Status st;

	buf_clear(&k->body);
	st = client_check_result(&k->client, pages[page_of(k, h)].page(k, h, &a));
	if (status_is_interruption(st))
		return st;
	if (st != ST_OK)
		return refuse_request(k, h, 500, "", st);
	a.body = slice_buf(&k->body);
	return http_answer(&k->client.out, h, k->client.closing, &a);
}

/*
 * Serve a page. One that needs no login is quick, and runs in the pool backend. The others borrow a backend, but run in
 * the pool if all backends are in use, because an operator needs them then.
 */
static Status
run_page(HttpClient *k, const HttpHead *h)
{
	const HttpJob job = { h,
						  h,
						  make_page,
						  PROTO_DEADLINE_MS,
						  .borrows = pages[page_of(k, h)].audience == FOR_USERS,
						  .is_vital = true };

	return k->client.pooled ? http_pool_serve(k, &job) : make_page(k, h);
}

static Status
serve_page(HttpClient *k, const HttpHead *h, size_t i)
{
	Client *c = &k->client;
	Status st;

	c->closing |= pages[i].audience == FOR_PROBES;
	st = permissions_command(access_of_http(pages[i].path, true), pages[i].path);
	if (st != ST_OK)
		return http_refuse(k, h, st, 0);
	if (h->method != HTTP_GET && h->method != HTTP_HEAD) {
		(void) status_fail(ST_BAD_REQUEST, "%s is for GET and HEAD", pages[i].path);
		return refuse_request(k, h, 405, "Allow: GET, HEAD\r\n", ST_BAD_REQUEST);
	}
	return run_page(k, h);
}

static Status
refuse_method(HttpClient *k, const HttpHead *h, const Route *r)
{
	char allowed[40], field[60];
	int n = 0;

	for (int i = 0; i < HTTP_OTHER; i++)
		if ((r->methods >> i & 1) != 0)
			n += snprintf(allowed + n, sizeof allowed - (size_t) n, "%s%s", n > 0 ? ", " : "",
						  http_method_name((HttpMethod) i));
	snprintf(field, sizeof field, "Allow: %s\r\n", allowed);
	return refuse_request(k, h, 405, field, status_fail(ST_BAD_REQUEST, "%s takes %s", r->path, allowed));
}

static Status
run_route(HttpClient *k, const HttpHead *h, const Route *r)
{
	HttpJob job = { h, h, r->serve, PROTO_DEADLINE_MS,
					.borrows = (r->flags & IN_POOL) == 0 || k->value.len > POOL_BODY_BYTES };
	bool waits = http_has_option(h, "wait");

	if (waits)
		request_time_drop();
	if (waits && r->serve == http_kv && (HTTP_READS >> h->method & 1) != 0)
		return http_poll(k, h);
	if ((r->flags & FOR_KEYS) != 0)
		return http_serve_or_forward(k, h, r->serve, job.borrows);
	if (!k->client.pooled || (!job.borrows && !k->trip.under_way)) {
		Status st = client_check_result(&k->client, job.serve(k, h));

		if (st != ST_NEEDS_BACKEND)
			return st;
		client_cancel_needs_backend(&k->client);
	}
	job.borrows = true;
	return http_pool_serve(k, &job);
}

static Status
serve_route(HttpClient *k, const HttpHead *h, const Route *r)
{
	Status st;
	int code;

	if ((r->methods >> h->method & 1) == 0)
		return refuse_method(k, h, r);
	st = permissions_command(access_of_http(r->path, (HTTP_READS >> h->method & 1) != 0), r->path);
	if (st != ST_OK)
		return http_refuse(k, h, st, 0);
	code = content_refusal(h);
	if (code != 0)
		return refuse_request(k, h, code, code == 415 ? "Accept-Encoding: identity\r\n" : "", ST_BAD_REQUEST);
	return run_route(k, h, r);
}

static void
count_request(const HttpClient *k, const HttpHead *h, const Route *r, size_t page)
{
	/* A request to the gateway is not counted here, because its etcd call is. */
	if (r == &gateway && k->admitted == ST_OK)
		return;
	my_client->activity->method = http_method_name(h->method);
	activity_requests(page < PAGES ? pages[page].path : r != NULL ? r->path : "unknown", 1);
}

Status
http_serve(HttpClient *k, const HttpHead *h)
{
	const Route *r = route_of(k, h);
	size_t page = page_of(k, h);

	if (node_is_gateway())
		return http_serve_for_gateway(k, h);
	if (k->request.resumes)
		return r != NULL ? run_route(k, h, r) : run_page(k, h);
	count_request(k, h, r, page);
	if (k->admitted == ST_BAD_REQUEST || k->admitted == ST_TLS_NEEDED)
		return refuse_request(k, h, 403, "", k->admitted);
	if (k->admitted == ST_STARTING && http_is_gateway(k, h))
		return http_gateway_unavailable(&k->client.out, h, k->client.closing, status_detail());
	if (k->admitted != ST_OK)
		return http_refuse(k, h, k->admitted, 0);
	if (page < PAGES)
		return serve_page(k, h, page);
	if (k->client.peer.reserved_slot) {
		count_refused_connection();
		(void) status_fail(ST_TOO_MANY_CONNECTIONS, "all %d connections are in use (%s)",
						   pool_limit_reached().most, pool_limit_reached().setting);
		if (http_is_gateway(k, h))
			return http_gateway_unavailable(&k->client.out, h, k->client.closing, status_detail());
		return refuse_request(k, h, 503, "Retry-After: 1\r\n", ST_TOO_MANY_CONNECTIONS);
	}
	if (http_node_logs_in(h))
		return http_node_log_in(k, h);
	if (r != NULL)
		return serve_route(k, h, r);
	if (has_doubled_slash(h->path))
		(void) status_fail(ST_NOT_FOUND, "the path begins with a doubled slash: write /v1/..., and see "
										 "whether your base URL ends in a slash");
	else if (k->client.arrival.shared_port)
		(void) no_page_of_etcd();
	else
		(void) status_fail(ST_NOT_FOUND, "there is nothing at this path; doc/http.md lists what there is");
	return refuse_request(k, h, 404, "", ST_NOT_FOUND);
}
