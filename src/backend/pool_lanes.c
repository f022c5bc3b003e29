/*
 * pool_lanes.c - the requests of many connections become one pipeline, and its answers go back to them.
 *
 * A lane is a client without a connection. It runs requests of one class and one context, as the user of that context.
 * While a lane waits, others run inside of its wait, so the lanes in use are a stack:
 *  - Before a lane of writes waits for the log, the next lane of writes runs. So all of them share one sync.
 *  - While any lane sleeps, reads and local requests run (pool_loop.c).
 *
 * The answers are cut apart by their framing, as a follower does with those of its leader. If they are not exactly as
 * many as the requests, none of them is trusted, and the lane's connections are closed.
 */
#include <stdlib.h>

#include "backend/audit_keys.h"
#include "backend/monitor.h"
#include "backend/route.h"
#include "backend/shards.h"
#include "backend/txn.h"
#include "backend/users.h"
#include "backend/work.h"
#include "backend_internal.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/kv_assert.h"
#include "ipc/epoch.h"
#include "ipc/latency.h"
#include "ipc/procslot.h"
#include "ipc/shortcut.h"
#include "pool_internal.h"
#include "port/proc.h"

/* So many lanes are in use at most, and so many has each protocol. */
#define LANES_MAX 64
#define LANE_PROTOCOLS 2
/* Further lanes of writes leave this many to the reads that run during their wait. */
#define LANES_KEPT 4
#define READS_NESTED_MAX (LANES_KEPT - 1)
/* Reads run inside of other reads only after those have waited so long. Until then a larger pipeline is better. */
#define READS_WAIT_NS UINT64_C(2000000)
/* A pipeline has at most so many units, and so many of one connection. */
#define UNITS_MAX 512
#define MEMBER_UNITS_MAX 64
/* A pipeline begins no further request after this time, and the lanes of one sync no further pipeline. */
#define SLICE_NS UINT64_C(2000000)
/* A pipeline that took this long is asked whether it has read from the disk. */
#define DISK_NS UINT64_C(300000)
/* Its connections then stay away for more than a second: their next reads will miss the cache, too. */
#define DISK_STRIKES 6
/* Requests share a pipeline only if they came within this time, because they share its deadline. */
#define SAME_TIME_NS UINT64_C(500000000)
/* A lane that has forwarded keeps its link so long, and with it a backend at the leader. */
#define LINK_IDLE_NS UINT64_C(1000000000)
#define KEEP_BYTES 262144

typedef struct Entrant {
	Pooled *member;
	uint32_t end; /* of its bytes in the pipeline */
	PoolUnit unit;
} Entrant;

typedef struct Lane {
	Client *client; /* NULL: it has never been used */
	bool in_use;
	bool in_request; /* the protocol's code runs, and not that of the pool */
	PoolClass class;
	Identity who; /* it and the context stay, because a link to the leader is set up for them */
	uint8_t context[POOL_CONTEXT_BYTES];
	Buf entrants;
	size_t answered; /* so many of them */
	Buf rest;        /* the first answers of a unit that lacks others */
	bool garbled;
	bool forwards; /* it may have a link */
	uint64_t began_ns;
	struct Lane *outer;
} Lane;

static Lane lanes[LANE_PROTOCOLS * LANES_MAX];
static Lane *innermost;
static int lanes_made, depth;
static uint64_t writes_until_ns;

static Entrant *
entrants_of(const Lane *l, size_t *n)
{
	*n = l->entrants.len / sizeof(Entrant);
	return (Entrant *) (void *) l->entrants.data;
}

/* ---- answers */

/* Bytes of the unit's answers at the front of `out`; 0: not all are there. */
static size_t
answers_length(Lane *l, const PoolUnit *unit, Slice out)
{
	size_t at = 0, len = 0;

	for (uint32_t i = 0; i < unit->answers; i++, at += len) {
		l->garbled |= !l->client->protocol->pool->answer_length(slice_of(out.data + at, out.len - at), &len);
		if (l->garbled || len == 0)
			return 0;
	}
	return at;
}

static void
give(const Lane *l, const Entrant *e, Slice answers, uint64_t now_ns)
{
	Pooled *m = e->member;
	bool large = m->move.out.len + answers.len > POOL_OUT_BYTES;

	if (large)
		member_dismiss(m, POOL_FOR_BUDGET);
	/* A read can be repeated. Then the later ones of its connection have to be, too. */
	m->repeats |= large && l->class == POOL_READ;
	if (m->repeats || m->broken)
		return;
	m->broken = m->move.out.len > TXN_ANSWERS_MAX || buf_append_slice(&m->move.out, answers) != ST_OK;
	m->in_at += e->unit.len;
	m->requests++;
	member_activity(m)->requests += e->unit.answers;
	pool.writes_in_a_row = l->class > POOL_READ ? pool.writes_in_a_row + 1 : 0;
	if (l->client->told_version > m->move.record.told_version)
		m->move.record.told_version = l->client->told_version;
	if (link_is_alone(&m->unsent))
		link_append(&pool.unsent, &m->unsent);
	latency_add((LatencyKind) (LATENCY_REQUEST + e->unit.command), now_ns - m->move.record.heard_ns);
	pool_count(&pool.figures->requests, 1);
}

/* Has the pipeline done all of this unit? */
static bool
is_done(const Lane *l, const Entrant *e)
{
	return e->end + client_is_put_back(l->client) <= l->client->in_at;
}

/* Has `out` the answers of all units that are done, and no more? Those of a unit that is not done may follow. */
static bool
adds_up(Lane *l, Slice out)
{
	size_t n, len, i = l->answered;
	const Entrant *e = entrants_of(l, &n);

	for (; i < n && is_done(l, &e[i]); i++) {
		len = answers_length(l, &e[i].unit, out);
		if (len == 0)
			return false;
		out = slice_of(out.data + len, out.len - len);
	}
	return out.len == 0 || (i < n && e[i].end - e[i].unit.len < l->client->in_at);
}

/* early: the pipeline goes on, so the answers may leave before settle() has checked them. */
static Status
distribute(Client *c, bool early)
{
	Lane *l = innermost;
	size_t n, len;
	const Entrant *e = entrants_of(l, &n);
	uint64_t now = clock_mono_ns();
	Slice out = slice_buf(&c->out);

	KV_ASSERT(l->client == c);
	if (l->rest.len > 0) {
		KV_TRY(buf_append_slice(&l->rest, out));
		out = slice_buf(&l->rest);
	}
	l->garbled |= early && !l->forwards && !adds_up(l, out); /* the leader's answers come one by one */
	while (!l->garbled && l->answered < n && is_done(l, &e[l->answered]) && out.len > 0 &&
		   (len = answers_length(l, &e[l->answered].unit, out)) > 0) {
		give(l, &e[l->answered++], slice_of(out.data, len), now);
		out = slice_of(out.data + len, out.len - len);
	}
	c->out.len = 0;
	if (l->rest.len == 0)
		return buf_append_slice(&l->rest, out);
	memmove(l->rest.data, out.data, out.len);
	l->rest.len = out.len;
	return ST_OK;
}

/* The pipeline has ended with `st`. Requests that it has not begun stay with their connections. */
static void
settle(Lane *l, Status st)
{
	const Client *c = l->client;
	size_t n;
	const Entrant *e = entrants_of(l, &n);
	bool ended = st != ST_OK || c->closing, put_back = !ended && client_is_put_back(c);
	bool lacks = l->answered < n && e[l->answered].end - e[l->answered].unit.len < c->in_at;

	if (!ended && (put_back ? !lacks || is_done(l, &e[l->answered]) : lacks || l->rest.len > 0))
		l->garbled = true;
	if (l->garbled)
		elog(LOG_LEVEL_ERROR,
			 "the answers to %zu pooled requests do not match them, so their connections are closed. "
			 "Please report this; pool_backends = 0 avoids it",
			 n);
	for (size_t i = 0; i < n; i++) {
		bool begun = e[i].end - e[i].unit.len < c->in_at;

		e[i].member->broken |= l->garbled || (ended && i >= l->answered && (begun || i == 0));
	}
	if (ended && c->closing && l->answered > 0 && !lacks) /* it gets its answer, and nothing more */
		e[l->answered - 1].member->closes = true;
	if (put_back && !l->garbled && c->needs_log)
		e[l->answered].member->needs_log = true;
	else if (put_back && !l->garbled)
		member_dismiss(e[l->answered].member, POOL_FOR_BUDGET);
}

/* Reads from the disk overlap only in separate processes. */
static bool
has_read_disk(const Lane *l)
{
	static uint64_t before;
	uint64_t blocks;
	bool risen;

	if (l->class == POOL_LOCAL || clock_mono_ns() - l->began_ns < DISK_NS)
		return false;
	blocks = proc_blocks_read();
	risen = blocks > before;
	before = blocks;
	return risen && !shortcut_hook.pooled;
}

static void
release_members(const Lane *l)
{
	size_t n;
	const Entrant *e = entrants_of(l, &n);
	bool disk = has_read_disk(l);

	for (size_t i = 0; i < n; i++) {
		Pooled *m = e[i].member;

		if (i + 1 < n && e[i + 1].member == m)
			continue;
		m->busy = false;
		if (disk && m->move.record.strikes < DISK_STRIKES)
			m->move.record.strikes = DISK_STRIKES;
		if (disk || shortcut_hook.moving)
			member_dismiss(m, POOL_FOR_BUDGET);
		member_review(m);
	}
}

/* ---- requests */

/* Without users and an audit log, nothing depends on a client's address. */
static bool
has_context(const Lane *l, const PoolRecord *r, bool by_address)
{
	return l->client->protocol == r->protocol &&
		   memcmp(l->context, r->state.context, sizeof l->context) == 0 &&
		   identity_same(&l->who, &r->who, by_address);
}

static Status
add_units(Lane *l, Pooled *m)
{
	const PoolRecord *r = &m->move.record;
	Buf *in = &l->client->in;
	Slice rest = slice_buf(&m->move.in);
	Activity *activity = member_activity(m);
	Entrant e = { m, 0, m->next };

	activity->waits_for = WAITS_FOR_NOTHING;
	for (int n = 0; n < MEMBER_UNITS_MAX && e.unit.class == l->class; n++) {
		KV_TRY(buf_reserve(&l->entrants, sizeof e));
		KV_TRY(buf_append(in, rest.data, e.unit.len));
		e.end = (uint32_t) in->len;
		KV_TRY(buf_append(&l->entrants, &e, sizeof e));
		m->busy = true;
		m->needs_log = false;
		activity->command = e.unit.name;
		activity->method = e.unit.method;
		rest = slice_of(rest.data + e.unit.len, rest.len - e.unit.len);
		if (rest.len == 0 || e.unit.alone)
			break;
		e.unit = r->protocol->pool->next_unit(rest, &r->state);
	}
	return ST_OK;
}

static void
gather(Lane *l, bool by_address)
{
	Link *ready = &pool.ready[l->class];
	uint64_t first_ns = member_at(ready->next, waits)->next_ns;

	l->client->waited_ns = pool.now_ns - first_ns;
	for (Link *at = ready->next, *next; at != ready && l->entrants.len < UNITS_MAX * sizeof(Entrant);
		 at = next) {
		Pooled *m = member_at(at, waits);
		bool alone = m->next.alone;

		next = at->next;
		if (m->next_ns > first_ns + SAME_TIME_NS || !has_context(l, &m->move.record, by_address))
			continue;
		link_remove(at);
		m->broken = member_is_given_up(m) || add_units(l, m) != ST_OK;
		member_review(m);
		if (alone)
			return;
	}
}

/* ---- lanes */

/*
 * The one that had this context last; else one of the same identity, so that a client cannot collect links; else a new
 * one; else any. NULL: none is free.
 */
static Lane *
lane_for(const PoolRecord *r, bool by_address)
{
	Lane *unused = NULL, *same = NULL, *other = NULL;
	int own = 0;

	for (Lane *l = lanes; l < lanes + lanes_made; l++) {
		if (l->client == NULL && unused == NULL)
			unused = l;
		if (l->client == NULL || l->client->protocol != r->protocol)
			continue;
		own++;
		if (l->in_use)
			continue;
		if (has_context(l, r, by_address))
			return l;
		*(identity_same(&l->who, &r->who, by_address) ? &same : &other) = l;
	}
	if (same != NULL || own >= LANES_MAX)
		return same != NULL ? same : other;
	if (unused == NULL)
		unused = &lanes[lanes_made++];
	unused->client = r->protocol->pool->new_client();
	if (unused->client == NULL)
		return other;
	unused->client->protocol = r->protocol;
	unused->client->conn = (Conn) CONN_NONE;
	unused->client->known = true;
	return unused;
}

static Status
run_pipeline(Lane *l, const PoolRecord *first, bool by_address)
{
	Client *c = l->client;
	size_t n, shown;
	Status st;

	l->who = first->who;
	memcpy(l->context, first->state.context, sizeof l->context);
	identity_become(&l->who);
	st = c->protocol->pool->restore(c, &first->state);
	gather(l, by_address);
	KV_TRY(st);
	if (c->in.len == 0)
		return ST_OK;
	shortcut_count(SHORTCUT_POOL);
	shards_look();
	(void) activity_wait(WAITS_FOR_NOTHING);
	c->budgeted = true;
	c->reads_only = l->class <= POOL_READ;
	c->needs_log = false;
	l->forwards |= !route_all_here();
	c->slice_ends_ns = l->began_ns + SLICE_NS;
	shown = monitor_hold();
	l->in_request = true;
	st = c->protocol->handle(c);
	l->in_request = false;
	op_end_read(c);
	audit_keys_send();
	l->forwards |= !route_all_here();
	if (distribute(c, false) != ST_OK)
		st = ST_OUT_OF_MEMORY;
	monitor_release(shown, l->answered > 0 ? entrants_of(l, &n)[l->answered - 1].end : 0);
	return st;
}

static void
end_client(Lane *l)
{
	backend_free_client(l->client);
	free(l->client);
	l->client = NULL;
	l->forwards = false;
}

void
lanes_end_idle(void)
{
	for (Lane *l = lanes; l < lanes + lanes_made && innermost == NULL; l++)
		if (l->client != NULL && l->forwards && pool.now_ns > l->began_ns + LINK_IDLE_NS)
			end_client(l);
}

/* sound false: the client may be in the middle of anything. */
static void
clear(Lane *l, bool sound)
{
	Client *c = l->client;

	secret_wipe(c->in.data, c->in.len);
	c->in.len = c->in_at = c->out.len = c->put_back_at = c->request_since_ns = c->told_version = 0;
	c->closing = l->garbled = l->in_use = false;
	l->entrants.len = l->rest.len = l->answered = 0;
	if (l->rest.cap > KEEP_BYTES)
		buf_free(&l->rest);
	backend_shrink(c, KEEP_BYTES);
	if (!sound)
		end_client(l);
}

bool
lanes_run(PoolClass class)
{
	const PoolRecord *first;
	bool by_address;
	Status st;
	Lane *l;

	if (link_is_alone(&pool.ready[class]))
		return false;
	first = &member_at(pool.ready[class].next, waits)->move.record;
	by_address = config.audit_log[0] != '\0' || users_in_use();
	l = lane_for(first, by_address);
	if (l == NULL)
		return false;
	l->in_use = true;
	l->class = class;
	l->began_ns = clock_mono_ns();
	l->outer = innermost;
	innermost = l;
	depth++;
	st = run_pipeline(l, first, by_address);
	settle(l, st);
	release_members(l);
	clear(l, st == ST_OK && !l->garbled);
	depth--;
	innermost = l->outer;
	return true;
}

/* ---- lanes inside of lanes */

/* Only a request's wait serves others. The pool's own code walks lists of members, which serving would change. */
bool
lanes_meanwhile(void (*serve)(void *arg), void *arg)
{
	Lane *l = innermost;
	Stopwatch mine = stopwatch;

	if (l == NULL || !l->in_request || l->client->txn != NULL || epoch_pinned() ||
		atomic_load(&my_slot->critical) != 0)
		return false;
	l->in_request = false;
	audit_keys_send();
	stopwatch.depth = 0;
	work_set_aside(serve, arg);
	stopwatch = mine;
	if (!identity_is(&l->who)) {
		identity_become(&l->who);
		rights_look(); /* the request that waits may have looked already */
	}
	l->in_request = true;
	return true;
}

static void
run_next_writes(void *unused)
{
	(void) unused;
	while (depth < LANES_MAX - LANES_KEPT && clock_mono_ns() < writes_until_ns &&
		   (lanes_run(POOL_TXN) || lanes_run(POOL_WRITE)))
		continue;
}

static void
show_wait(const Lane *l, WaitsFor what)
{
	size_t n;
	const Entrant *e = entrants_of(l, &n);

	for (size_t i = l->answered; i < n; i++)
		member_activity(e[i].member)->waits_for = what;
}

/* PoolCalls.before_wait() */
static void
next_writes(void)
{
	show_wait(innermost, my_activity->waits_for == WAITS_FOR_LOG ? WAITS_FOR_LOG : WAITS_FOR_NODE);
	if (innermost->class >= POOL_TXN)
		(void) lanes_meanwhile(run_next_writes, NULL);
}

/* PoolCalls.send() */
static Status
send_early(Client *c)
{
	innermost->forwards |= !route_all_here();
	return distribute(c, true);
}

int
lanes_seat_at(size_t end)
{
	size_t n = 0;
	const Entrant *e = innermost != NULL ? entrants_of(innermost, &n) : NULL;

	for (size_t i = 0; i < n; i++)
		if (e[i].end >= end)
			return e[i].member->move.record.seat;
	return -1;
}

const PoolCalls lanes_calls = { send_early, next_writes, pool_wait_for };

void
lanes_run_writes(void)
{
	static PoolClass first = POOL_TXN; /* they take turns, so that slow ones do not starve the others */

	if (link_is_alone(&pool.ready[POOL_TXN]) && link_is_alone(&pool.ready[POOL_WRITE]))
		return;
	/* A write looks its outcome up after its wait, and the lanes inside of that wait change the pin. */
	epoch_keep(kvstore_applied());
	writes_until_ns = clock_mono_ns() + SLICE_NS;
	first = first == POOL_TXN ? POOL_WRITE : POOL_TXN;
	if (!lanes_run(first))
		(void) lanes_run(first == POOL_TXN ? POOL_WRITE : POOL_TXN);
	epoch_keep(PROC_NO_PIN);
}

bool
lanes_let_reads_run(uint64_t *look_ns)
{
	int nested = 0;

	for (const Lane *l = innermost; l != NULL; l = l->outer)
		nested += l->class <= POOL_READ;
	if (nested == 0)
		return true;
	if (nested >= READS_NESTED_MAX)
		return false;
	if (pool.now_ns >= innermost->began_ns + READS_WAIT_NS)
		return true;
	if (*look_ns > innermost->began_ns + READS_WAIT_NS)
		*look_ns = innermost->began_ns + READS_WAIT_NS;
	return false;
}
