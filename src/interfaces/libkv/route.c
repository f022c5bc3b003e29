/*
 * route.c - the map of shards, the handles for them, and requests that follow their keys.
 *
 * The keys may be divided among several shards, but the program has one handle. That handle keeps a *map* of which
 * shard has which keys, and an inner handle, a *member*, for each shard. The map may be stale: a shard refuses a key
 * that has moved, and names its new shard (route.h).
 *
 * The request follows such a redirect at once. The map is read again after a random delay of up to REFRESH_SPREAD_MS,
 * so that the clients which notice one move do not all ask for it at the same moment.
 *
 * Runs in the client's threads, with the program's handle locked. So all threads share one map.
 */
#include <stdlib.h>

#include <stdio.h>

#include "common/kv_assert.h"
#include "port/clock.h"
#include "route.h"

#define REFRESH_SPREAD_MS 1000
/* A routine refresh of the map waits only this long, because the old map still works. */
#define REFRESH_WAIT_MS 200
#define PAUSE_FIRST_MS 2
#define PAUSE_MAX_MS 100

/* Returns a number from 1 to `ms` that differs between clients, to spread their retries. */
static int
spread(int ms)
{
	return 1 + (int) (clock_mono_ns() / 1000 % (unsigned) ms);
}

/* ---- handles for shards --------------------------------------------------- */

RouteMember *
route_members(const Router *r, size_t *n)
{
	*n = ARRAY_COUNT(r->members);
	return r->members.items;
}

static Status
member_entry(Router *r, uint16_t shard, RouteMember **out)
{
	RouteMember none = { .shard = shard };
	size_t n;
	RouteMember *m = route_members(r, &n);

	for (size_t i = 0; i < n; i++)
		if (m[i].shard == shard) {
			*out = &m[i];
			return ST_OK;
		}
	KV_TRY(buf_append(&r->members.buf, &none, sizeof none));
	m = route_members(r, &n);
	*out = &m[n - 1];
	return ST_OK;
}

Status
route_open(const kv_client *c, Slice addresses, kv_client **out)
{
	kv_client *m = NULL;

	*out = NULL;
	KV_TRY((Status) kv_open(&m, "kv://localhost", c->options.name));
	m->options.admin = c->options.admin;
	m->options.encryption = c->options.encryption;
	if (hosts_parse((const char *) addresses.data, addresses.len, KV_DEFAULT_PORT, &m->options) != ST_OK) {
		kv_close(m);
		return status_prefix(ST_PROTOCOL, "addresses of a shard");
	}
	*out = m;
	return ST_OK;
}

static Status
open_member(const kv_client *c, Slice addresses, kv_client **out)
{
	Status st = route_open(c, addresses, out);

	if (*out == NULL)
		return st;
	(*out)->member = true;
	/* The map lists these nodes, so wait for one that is briefly down. */
	(*out)->was_connected = true;
	return ST_OK;
}

Status
route_member(kv_client *c, uint16_t shard, Slice addresses, bool pipeline, kv_client **out)
{
	const ShardInfo *info = shard_map_shard(&c->router->map, shard);
	RouteMember *m;
	kv_client **which;

	*out = NULL;
	KV_TRY(member_entry(c->router, shard, &m));
	which = !pipeline && m->client != NULL && m->client->pending_count > 0 ? &m->aside : &m->client;
	if (*which == NULL) {
		Status st = open_member(c, info != NULL ? info->addresses : addresses, which);

		if (*which == NULL)
			return st;
	}
	*out = *which;
	(*out)->options.timeout_ms = c->options.timeout_ms;
	(*out)->options.retry = c->options.retry;
	(*out)->options.admin = c->options.admin;
	(*out)->options.ack = c->options.ack;
	(*out)->options.read = c->options.read;
	login_copy(&(*out)->options.login, &c->options.login);
	return ST_OK;
}

/* Give an inner handle the addresses from a new map. An open connection stays open. */
static void
move_member(kv_client *m, Slice addresses)
{
	Options o;

	if (m == NULL || hosts_parse((const char *) addresses.data, addresses.len, KV_DEFAULT_PORT, &o) != ST_OK)
		return;
	memcpy(m->options.hosts, o.hosts, (size_t) o.host_count * sizeof o.hosts[0]);
	m->options.host_count = o.host_count;
	m->host %= o.host_count;
}

void
route_free(kv_client *c)
{
	size_t n;
	RouteMember *m;

	if (c->router == NULL)
		return;
	m = route_members(c->router, &n);
	for (size_t i = 0; i < n; i++) {
		kv_close(m[i].client);
		kv_close(m[i].aside);
	}
	buf_free(&c->router->members.buf);
	shard_map_free(&c->router->map);
	buf_free(&c->router->bytes);
	shard_map_free(&c->router->database_map);
	buf_free(&c->router->database_bytes);
	free(c->router);
	c->router = NULL;
}

/* ---- the map -------------------------------------------------------------- */

static Status
check_map(const ShardMap *m)
{
	size_t n;
	const ShardRange *r = shard_map_ranges(m, &n);

	if (n == 0)
		return status_fail(ST_STARTING, "the server does not know yet which shard has what");
	for (size_t i = 1; i < n && m->placement == PLACEMENT_HASHED; i++)
		if (r[i].start.len != SHARD_SORT_KEY_PREFIX)
			return status_fail(ST_PROTOCOL,
							   "the map of shards divides a slot: this library is too old for it");
	return ST_OK;
}

static void
take_map(Router *r, Buf *bytes, ShardMap *map)
{
	size_t n;
	RouteMember *m = route_members(r, &n);

	shard_map_free(&r->map);
	buf_free(&r->bytes);
	r->map = *map;
	r->bytes = *bytes;
	*map = (ShardMap){ 0 };
	*bytes = (Buf){ 0 };
	for (size_t i = 0; i < n; i++) {
		const ShardInfo *info = shard_map_shard(&r->map, m[i].shard);

		if (info != NULL) {
			move_member(m[i].client, info->addresses);
			move_member(m[i].aside, info->addresses);
		}
	}
}

static void
take_database_map(Router *r, uint8_t database, Buf *bytes, ShardMap *map)
{
	shard_map_free(&r->database_map);
	buf_free(&r->database_bytes);
	r->database = database;
	r->database_map = *map;
	r->database_bytes = *bytes;
	*map = (ShardMap){ 0 };
	*bytes = (Buf){ 0 };
}

/* Take the shard map from an answer to SHARDS. For database 0, it is ignored if it is older than the handle's map. */
static Status
read_map(kv_client *c, uint8_t database, Slice answer)
{
	Router *r = c->router;
	ShardMap map = { 0 };
	Buf bytes = { 0 };
	Status st;

	if (answer.len < PROTO_SHARDS_HEAD)
		return status_fail(ST_PROTOCOL, "the answer to SHARDS is shorter than it must be");
	st = buf_append(&bytes, answer.data + PROTO_SHARDS_HEAD, answer.len - PROTO_SHARDS_HEAD);
	if (st == ST_OK)
		st = shard_map_decode(&map, slice_buf(&bytes));
	if (st == ST_OK)
		st = check_map(&map);
	if (st == ST_OK && r == NULL) {
		r = calloc(1, sizeof *r);
		c->router = r;
		st = r != NULL ? ST_OK : status_fail(ST_OUT_OF_MEMORY, "out of memory for the map of shards");
	}
	if (st == ST_OK && r != NULL && database != 0) {
		take_database_map(r, database, &bytes, &map);
	} else if (st == ST_OK && r != NULL && map.version >= r->map.version) {
		r->by_database = (answer.data[PROTO_SHARDS_FLAGS_AT] & PROTO_SHARDS_BY_DATABASE) != 0;
		r->database = 0;
		take_map(r, &bytes, &map);
	}
	shard_map_free(&map);
	buf_free(&bytes);
	return st;
}

static Status
ask_map_of(kv_client *c, kv_client *via, uint8_t database, uint64_t deadline_ns)
{
	uint8_t frame[PROTO_HEADER_SIZE + 1] = { [PROTO_HEADER_SIZE] = database };
	uint32_t length = database != 0;
	ProtoHeader h;
	Slice answer;
	Status st;

	if (via->fd >= 0 && io_is_stale(via))
		io_close(via);
	KV_TRY(connect_ensure(via, deadline_ns));
	proto_put_header(frame, length, call_next_id(via), PROTO_SHARDS, 0);
	st = io_ask(via, frame, PROTO_HEADER_SIZE + length, deadline_ns, &h, &answer);
	if (st == ST_OK && h.status != ST_OK)
		st = call_error(h.status, answer, NULL, NULL);
	else if (st == ST_OK && (h.id != via->last_id || h.type != (PROTO_SHARDS | PROTO_ANSWER)))
		st = status_fail(ST_PROTOCOL, "%s:%u gave an answer that belongs to no request", via->at.name,
						 via->at.port);
	else if (st == ST_OK)
		st = read_map(c, database, answer);
	if (st != ST_OK)
		io_close(via);
	return st;
}

static bool
lacks_database_map(const kv_client *c)
{
	return c->router != NULL && c->router->by_database && c->database < CUT_DATABASES &&
		   route_scanned_map(c->router, c->database) == NULL;
}

static Status
ask_map(kv_client *c, kv_client *via, uint64_t deadline_ns)
{
	KV_TRY(ask_map_of(c, via, 0, deadline_ns));
	return lacks_database_map(c) ? ask_map_of(c, via, c->database, deadline_ns) : ST_OK;
}

static bool
is_free(kv_client *c)
{
	return c != NULL && !io_is_stale(c) && c->pending_count == 0;
}

/* Ask any node for the shard map. Nodes that are already connected are tried before a new connection is made. */
static Status
ask_a_member(kv_client *c, uint64_t deadline_ns)
{
	size_t n = 0;
	const RouteMember *m = c->router != NULL ? route_members(c->router, &n) : NULL;
	uint64_t half = deadline_in(deadline_left_ms(deadline_ns) / 2);
	Status st = status_fail(ST_CLOSED, "cancelled");

	if (!io_is_stale(c))
		st = ask_map(c, c, n > 0 ? half : deadline_ns);
	for (size_t i = 0; i < n && st != ST_OK && !c->cancelled; i++)
		if (is_free(m[i].client))
			st = ask_map(c, m[i].client, half);
	return st == ST_OK || c->cancelled ? st : ask_map(c, c, deadline_ns);
}

Status
route_learn(kv_client *c, uint64_t deadline_ns)
{
	int pause_ms = PAUSE_FIRST_MS;
	Status st;

	/* The replies of a pipeline that began without a map are still due on this connection. */
	if (c->router == NULL && c->pending_count > 0)
		return status_fail(ST_BUSY, "take all replies first: the keys are on several shards now");
	while ((st = ask_a_member(c, deadline_ns)) != ST_OK) {
		if ((st != ST_STARTING && st != ST_BUSY) || !connect_pause(c, pause_ms, deadline_ns))
			return st;
		pause_ms = pause_ms * 2 < PAUSE_MAX_MS ? pause_ms * 2 : PAUSE_MAX_MS;
	}
	c->router->refresh_ns = 0;
	return ST_OK;
}

static void
refresh_if_due(kv_client *c, uint64_t deadline_ns)
{
	uint64_t soon = deadline_in(REFRESH_WAIT_MS);

	if (c->router->refresh_ns == 0 || clock_mono_ns() < c->router->refresh_ns)
		return;
	c->router->refresh_ns = 0;
	if (ask_a_member(c, soon < deadline_ns ? soon : deadline_ns) != ST_OK)
		c->router->refresh_ns = deadline_in(spread(REFRESH_SPREAD_MS));
}

Status
route_ready(kv_client *c, uint64_t deadline_ns)
{
	KV_DEBUG_ASSERT(handle_is_locked(c));
	if (c->member)
		return ST_OK;
	if (c->router != NULL) {
		refresh_if_due(c, deadline_ns);
		return lacks_database_map(c) ? route_learn(c, deadline_ns) : ST_OK;
	}
	if (c->fd < 0 || c->eof) {
		uint64_t connect_ns = deadline_in(c->options.timeout_ms);

		KV_TRY(connect_ensure(c, connect_ns < deadline_ns ? connect_ns : deadline_ns));
	}
	return c->mapped ? route_learn(c, deadline_ns) : ST_OK;
}

Status
route_coordinator(kv_client *c, uint64_t deadline_ns, uint16_t *shard)
{
	size_t n = 0;
	const ShardInfo *s = NULL;

	KV_DEBUG_ASSERT(handle_is_locked(c));
	KV_TRY(route_ready(c, deadline_ns));
	if (c->router != NULL)
		s = shard_map_shards(&c->router->map, &n);
	*shard = n > 0 ? s[0].id : 0;
	return ST_OK;
}

Status
route_learn_from_coordinator(kv_client *c, uint64_t deadline_ns)
{
	size_t n;
	const ShardInfo *s = shard_map_shards(&c->router->map, &n);
	kv_client *coordinator = NULL;
	Status st = n > 0 ? route_member(c, s[0].id, slice_of(NULL, 0), false, &coordinator) : ST_OK;

	KV_DEBUG_ASSERT(handle_is_locked(c));
	KV_DEBUG_ASSERT(c->router != NULL);
	if (coordinator == NULL)
		return st;
	coordinator->cancelled = c->cancelled;
	return ask_map(c, coordinator, call_try_deadline(coordinator, deadline_ns));
}

/* ---- requests ------------------------------------------------------------- */

/* A shard that is being asked. */
typedef struct Asked {
	kv_client *c;
	uint16_t shard;
	/* The version of the map when the shard was chosen. */
	uint64_t version;
	/* The deadline of the request. */
	uint64_t deadline_ns;
	/* The map is not read again before this monotonic time. */
	uint64_t look_ns;
} Asked;

static bool
was_removed(const Router *r, uint16_t shard, uint64_t since)
{
	return r->map.version > since && shard_map_shard(&r->map, shard) == NULL;
}

/*
 * This is called while a shard's nodes accept no connection. Returns true if a newer map shows that the shard was
 * removed, so that waiting for it is useless.
 */
static bool
look_if_removed(void *arg)
{
	Asked *a = arg;
	uint64_t soon = deadline_in(REFRESH_WAIT_MS);
	char why[STATUS_DETAIL_MAX];

	if (clock_mono_ns() >= a->look_ns) {
		snprintf(why, sizeof why, "%s", status_detail());
		/* On failure, the old map is kept. */
		(void) ask_a_member(a->c, soon < a->deadline_ns ? soon : a->deadline_ns);
		(void) status_fail(ST_CANNOT_CONNECT, "%s", why);
		a->look_ns = deadline_in(spread(REFRESH_SPREAD_MS));
	}
	return was_removed(a->c->router, a->shard, a->version);
}

static Status
ask_shard(kv_client *c, uint16_t shard, Slice addresses, Call *call, uint64_t deadline_ns)
{
	Asked asked = { .c = c, .shard = shard, .version = c->router->map.version, .deadline_ns = deadline_ns };
	kv_client *m;
	Buf request;
	Status st;

	st = route_member(c, shard, addresses, false, &m);
	if (m == NULL)
		return st;
	request = c->out;
	c->out = m->out;
	m->out = request;
	m->out_sent = 0;
	/* A session belongs to one shard, so the call needs a new one. */
	call->session = 0;
	call->doubt = false;
	c->asking = m;
	m->cancelled = c->cancelled;
	m->give_up = look_if_removed;
	m->give_up_arg = &asked;
	st = call_here(m, call, deadline_ns);
	m->give_up = NULL;
	m->give_up_arg = NULL;
	c->asking = NULL;
	request = m->out;
	m->out = c->out;
	c->out = request;
	c->out_sent = m->out_sent = 0;
	c->answerer = m;
	/* The shard may have other nodes now. */
	if (st == ST_CANNOT_CONNECT)
		c->router->refresh_ns = clock_mono_ns();
	if (st == ST_LOGIN_NEEDED && c->options.login.only.name[0] != '\0')
		return status_fail(st,
						   "%s:%u needs a login, and admin.key is valid only at its own node: "
						   "connect with -h and -p, and log in as a user",
						   m->at.name, m->at.port);
	return st;
}

/* ---- refusals --------------------------------------------------------------- */

/* The data that follows the error text in an answer WRONG_SHARD. */
typedef struct Refusal {
	/* Where the key is now. Its shard is 0 if the refusing node does not know. */
	RouteTarget to;
	Slice addresses;
	/* The answer says that `to` has the sort keys [start, end). An empty `end` means that there is no upper bound. */
	bool bounded;
	Slice start, end;
} Refusal;

static Refusal
read_refusal(const Call *call)
{
	Reader r = reader_of(call->answer.data, call->answer.len);
	Refusal out = { .to.move = read_u64(&r) };
	const uint8_t *zero = reader_left(&r) > 0 ? memchr(r.p, 0, reader_left(&r)) : NULL;

	if (zero == NULL)
		return (Refusal){ 0 };
	(void) read_bytes(&r, (size_t) (zero - r.p) + 1);
	out.to.shard = read_u16(&r);
	zero = reader_left(&r) > 0 ? memchr(r.p, 0, reader_left(&r)) : NULL;
	out.addresses = read_bytes(&r, zero != NULL ? (size_t) (zero - r.p) : reader_left(&r));
	if (!reader_ok(&r))
		return (Refusal){ 0 };
	if (zero != NULL) {
		(void) read_u8(&r);
		out.start = read_bytes(&r, read_u8(&r));
		out.end = read_bytes(&r, read_u8(&r));
		out.bounded = reader_ok(&r);
	}
	return out;
}

static Status
add_range(ShardRangeArray *b, Slice start, uint16_t shard, uint64_t move)
{
	ShardRange r = { .start = start, .shard = shard, .move = move };

	return buf_append(&b->buf, &r, sizeof r);
}

/*
 * Append the map's ranges to `out`, with the owner from the refusal wherever its move is newer. *changed is set if so.
 */
static Status
patch_ranges(const ShardMap *m, const Refusal *f, ShardRangeArray *out, bool *changed)
{
	size_t n;
	const ShardRange *r = shard_map_ranges(m, &n);

	for (size_t i = 0; i < n; i++) {
		bool last = i + 1 == n, starts_in = slice_cmp(r[i].start, f->start) >= 0;
		bool touched = (f->end.len == 0 || slice_cmp(r[i].start, f->end) < 0) &&
					   (last || slice_cmp(f->start, r[i + 1].start) < 0) && r[i].move < f->to.move;

		if (!touched || !starts_in)
			KV_TRY(add_range(out, r[i].start, r[i].shard, r[i].move));
		if (!touched)
			continue;
		*changed = true;
		KV_TRY(add_range(out, starts_in ? r[i].start : f->start, f->to.shard, f->to.move));
		if (f->end.len > 0 && (last || slice_cmp(f->end, r[i + 1].start) < 0))
			KV_TRY(add_range(out, f->end, r[i].shard, r[i].move));
	}
	return ST_OK;
}

/* Append the map's shards to `out`, and the shard that the refusal names if the map lacks it. */
static Status
patch_shards(const ShardMap *m, const Refusal *f, ShardInfoArray *out)
{
	ShardInfo new = { .id = f->to.shard, .name = slice_str("new"), .addresses = f->addresses };
	size_t n, i = 0;
	const ShardInfo *s = shard_map_shards(m, &n);

	while (i < n && (i == 0 || s[i].id < new.id))
		KV_TRY(buf_append(&out->buf, &s[i++], sizeof *s));
	if (shard_map_shard(m, new.id) == NULL)
		KV_TRY(buf_append(&out->buf, &new, sizeof new));
	while (i < n)
		KV_TRY(buf_append(&out->buf, &s[i++], sizeof *s));
	return ST_OK;
}

/* Patch the handle's map with a refusal, until a newer map is read. Returns false if the map has not changed. */
static bool
learn_from(Router *r, const Refusal *f)
{
	ShardMap patched = { .version = r->map.version, .placement = r->map.placement }, map = { 0 };
	Buf bytes = { 0 };
	bool changed = false;
	Status st = ST_OK;

	if (!f->bounded || f->to.shard == 0 ||
		(f->addresses.len == 0 && shard_map_shard(&r->map, f->to.shard) == NULL))
		return false;
	st = patch_ranges(&r->map, f, &patched.ranges, &changed);
	if (st == ST_OK && changed)
		st = patch_shards(&r->map, f, &patched.shards);
	if (st == ST_OK && changed)
		st = shard_map_encode(&patched, &bytes);
	if (st == ST_OK && changed)
		st = shard_map_decode(&map, slice_buf(&bytes));
	if (st == ST_OK && changed)
		st = check_map(&map);
	changed &= st == ST_OK;
	if (changed)
		take_map(r, &bytes, &map);
	shard_map_free(&map);
	shard_map_free(&patched);
	buf_free(&bytes);
	return changed;
}

static void
refresh_later(Router *r)
{
	if (r->refresh_ns == 0)
		r->refresh_ns = deadline_in(spread(REFRESH_SPREAD_MS));
}

/*
 * Should the request follow this refusal? Its move has to be newer than the one that led to the refusing shard, or two
 * shards could send the request back and forth.
 */
static bool
worth_following(const Router *r, const Refusal *f, const RouteTarget *from)
{
	return f->to.shard != 0 && f->to.move > from->move &&
		   (f->addresses.len > 0 || shard_map_shard(&r->map, f->to.shard) != NULL);
}

static Status
find_target(kv_client *c, Call *call, RouteTarget *to)
{
	Slice payload = slice_of(c->out.data + PROTO_HEADER_SIZE, c->out.len - PROTO_HEADER_SIZE);
	RouteTarget found;

	KV_TRY(route_destination(c->router, call->command, payload, &found, &call->detail));
	if (to->shard == 0 || found.move >= to->move)
		*to = found;
	return ST_OK;
}

/*
 * After a shard could not be reached, read the map again. Returns true if the key is on another shard now, which is
 * *to.
 */
static bool
moved_away(kv_client *c, Call *call, RouteTarget *to, uint64_t deadline_ns)
{
	RouteTarget next = { 0 };

	if (c->cancelled || route_learn(c, deadline_ns) != ST_OK || find_target(c, call, &next) != ST_OK ||
		next.shard == to->shard)
		return false;
	*to = next;
	return true;
}

static Status
follow(kv_client *c, Call *call, uint64_t deadline_ns)
{
	Slice addresses = slice_of(NULL, 0);
	int pause_ms = PAUSE_FIRST_MS;
	RouteTarget to = { 0 };
	bool lost = false;

	KV_TRY(find_target(c, call, &to));
	for (;;) {
		Status st = ask_shard(c, to.shard, addresses, call, deadline_ns);
		Refusal f;

		if (st == ST_CANNOT_CONNECT && !lost) {
			char why[STATUS_DETAIL_MAX];

			lost = true;
			snprintf(why, sizeof why, "%s", status_detail());
			if (moved_away(c, call, &to, deadline_ns)) {
				addresses = slice_of(NULL, 0);
				continue;
			}
			return status_fail(st, "%s", why);
		}
		if (st != ST_WRONG_SHARD || c->cancelled)
			return st;
		f = read_refusal(call);
		if (worth_following(c->router, &f, &to)) {
			to = f.to;
			addresses = f.addresses;
			(void) learn_from(c->router, &f);
			refresh_later(c->router);
			continue;
		}
		/* The refusing node is behind, or knows no newer owner. So wait, and read the map again. */
		if (!connect_pause(c, spread(pause_ms), deadline_ns))
			return st;
		pause_ms = pause_ms * 2 < PAUSE_MAX_MS ? pause_ms * 2 : PAUSE_MAX_MS;
		st = route_learn(c, deadline_ns);
		if (st != ST_OK)
			return status_prefix(ST_WRONG_SHARD, "the shard that has the key could not be found");
		KV_TRY(find_target(c, call, &to));
	}
}

/*
 * Send the request to call->shard, which the caller has chosen. A WRONG_SHARD answer updates the map, and is returned.
 */
static Status
ask_chosen(kv_client *c, Call *call, uint64_t deadline_ns)
{
	uint64_t version = c->router->map.version;
	Status st = ask_shard(c, call->shard, slice_of(NULL, 0), call, deadline_ns);
	Refusal f;

	if (st == ST_CANNOT_CONNECT && was_removed(c->router, call->shard, version)) {
		c->router->learnt = true;
		return status_fail(ST_WRONG_SHARD, "shard %u was removed meanwhile: try again", call->shard);
	}
	if (st != ST_WRONG_SHARD)
		return st;
	f = read_refusal(call);
	c->router->learnt = learn_from(c->router, &f);
	if (c->router->learnt)
		refresh_later(c->router);
	return st;
}

Status
route_call(kv_client *c, Call *call, uint64_t deadline_ns)
{
	KV_DEBUG_ASSERT(handle_is_locked(c));
	if (call->shard != 0)
		return ask_chosen(c, call, deadline_ns);
	if (c->router == NULL)
		KV_TRY(route_learn(c, deadline_ns));
	return c->router != NULL ? follow(c, call, deadline_ns) : ST_INTERNAL;
}

Status
route_together(kv_client *c, Slice a, Slice b)
{
	const ShardMap *m;
	bool hashed, together;

	handle_lock(c);
	m = c->router != NULL ? &c->router->map : NULL;
	hashed = m != NULL && m->placement == PLACEMENT_HASHED;
	together = m == NULL || (hashed ? shard_slot(a) == shard_slot(b)
									: route_owner_in(c->router, c->database, a).shard ==
										  route_owner_in(c->router, c->database, b).shard);
	pthread_mutex_unlock(&c->lock);
	if (together)
		return ST_OK;
	return status_fail(ST_CROSS_SHARD, "a transaction is about %s; nothing was done",
					   hashed ? "keys with the same {tag}, since others may lie on several shards"
							  : "keys of one shard, and these are on two");
}
