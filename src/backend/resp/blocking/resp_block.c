/*
 * resp_block.c - a client waits in a blocking command (resp_block.h). A backend of the node that it is connected to.
 *
 * The waiter holds nothing at the leader, so a failover does not concern it. It watches its own node's log, and sends a
 * try after each change. A key of another shard cannot be watched here: that shard waits, a second at a time.
 */
#include "resp_block.h"

#include <stdio.h>
#include <stdlib.h>

#include "backend/sleep.h"
#include "common/integer.h"
#include "port/clock.h"
#include "resp_answer.h"
#include "pubsub/resp_feed.h"
#include "cluster/resp_forward.h"
#include "cluster/resp_older.h"
#include "resp_pause.h"
#include "resp_receipt.h"
#include "resp_roster.h"

/* So often a waiter tries if it cannot rely on being woken. */
#define POLL_NS (100 * MS_NS)
/* A try that was lost without effect is sent at most so many times. */
#define SENDS_MAX 5
/* Each request for a receipt waits 10 seconds for a leader. */
#define RECALLS_MAX 3

typedef struct RespBlock {
	RespRequest request; /* comes first: try_here(). KVD TRY and its like, with the arguments of `inner` */
	RespRequest inner;   /* the client's command */
	RespClient *k;
	bool again; /* the first try is over */
	RespWait wait;
	Buf answer; /* of the first try: some arguments point into it */
	uint64_t deadline_ns;
	int interests; /* in so many keys */
	bool in_line;  /* ... and of which kind */
} RespBlock;

/* ---- interests */

static Interest
interest_in(const RespBlock *w, int i, bool in_line)
{
	RespKeys keys = resp_keys(&w->inner);
	Slice key = resp_internal(w->k, keys.first[(size_t) i * keys.step]), group;

	if (resp_reads_for_group(&w->inner, &group)) /* what one consumer does not find, no other would */
		return interest_first_in(key, group);
	return in_line ? interest_first(key) : interest_key(key);
}

static void
remove_interests(RespBlock *w)
{
	for (int i = 0; i < w->interests; i++)
		wait_remove(interest_in(w, i, w->in_line));
	w->interests = 0;
}

/*
 * A waiter that ignores a key of another type leaves the lines, or it would hold up those who want that type. True: it
 * has new interests, and so has to look again.
 */
static bool
renew_interests(RespBlock *w)
{
	if (w->interests > 0 && (w->wait.in_line || !w->in_line))
		return false;
	remove_interests(w);
	w->in_line = w->wait.in_line;
	for (; w->interests < w->wait.keys; w->interests++)
		wait_add(interest_in(w, w->interests, w->in_line));
	return true;
}

/* ---- tries */

/* RespHandler. The next waiter is woken before the commit, so that both pops share a sync. */
static Status
try_here(RespClient *k, const RespRequest *r)
{
	union {
		const RespRequest *request;
		RespBlock *w;
	} of = { r };
	bool waits;

	KV_TRY(resp_try(k, &of.w->inner, of.w->again, &waits));
	if (!waits)
		remove_interests(of.w);
	return ST_OK;
}

/* RespHandler: the keys have come to this shard, so there is no need to wait elsewhere. */
static Status
await_here(RespClient *k, const RespRequest *r)
{
	(void) r;
	return resp_int(k, 1);
}

/* Run KVD `name` `word` and the command, here or at `place`. Its answer is appended, and not sent. */
static Status
ask(RespBlock *w, RoutePlace place, const char *name, const char *word, RespHandler here)
{
	const RespCommand command = { .name = w->inner.command->name,
								  .run = here,
								  .flags = RESP_ALONE,
								  .access = w->inner.command->access,
								  .group = w->inner.command->group };
	Router *router = &w->k->router;
	bool held = router->holds_answers;
	Status st;

	w->request.command = &command;
	w->request.arg[1] = slice_str(name);
	w->request.arg[2] = slice_str(word);
	router->holds_answers = true;
	st = resp_forward_alone(w->k, &w->request, place,
							here == try_here && (w->inner.command->flags & RESP_READ) == 0);
	router->holds_answers = held;
	w->request.command = NULL;
	return st;
}

static Slice
answer_since(const RespClient *k, size_t mark)
{
	return slice_of(k->client.out.data + mark, k->client.out.len - mark);
}

/* Have the last arguments be the words of the first try. */
static Status
fix_arguments(RespBlock *w)
{
	Slice words = w->wait.last_words;
	size_t end = words.len;
	int at = w->inner.n;

	KV_TRY(buf_set(&w->answer, words));
	for (size_t i = words.len; i > 0 && at > 1; i--)
		if (w->answer.data[i - 1] == ' ') {
			w->inner.arg[--at] = slice_of(w->answer.data + i, end - i);
			end = i - 1;
		}
	return ST_OK;
}

/* A try has answered from `mark` on. *waits: it has found nothing, and its answer is taken back. */
static Status
take_answer(RespBlock *w, size_t mark, bool *waits)
{
	RespClient *k = w->k;
	RespKeys keys = resp_keys(&w->inner);
	uint64_t now = clock_mono_ns(), ms;

	*waits = resp_try_waits(answer_since(k, mark), &w->wait);
	if (!*waits)
		return ST_OK;
	k->client.out.len = k->answered = mark;
	if (w->wait.keys < 1 || (size_t) (w->wait.keys - 1) * keys.step >= keys.span)
		return status_fail(ST_CLOSED,
						   "the leader has told a blocking command to wait for keys that it lacks");
	if (w->again)
		return ST_OK;
	w->again = true;
	ms = (uint64_t) w->wait.timeout_ms;
	w->deadline_ns = ms == 0 || ms > (WAIT_FOREVER - now) / MS_NS ? WAIT_FOREVER : now + ms * MS_NS;
	return fix_arguments(w);
}

/* Is the answer from `mark` on one that begins so? */
static bool
has_answered(const RespClient *k, size_t mark, const char *begin)
{
	return slice_has_prefix(answer_since(k, mark), slice_str(begin));
}

/*
 * The answer from `mark` on says that a try's outcome is unknown. Replace it with the answer of the receipt, if there
 * is one. *not_done: the try has done nothing, and the answer stays.
 */
static Status
recall(RespBlock *w, RoutePlace place, const char *ticket, size_t mark, bool *not_done)
{
	Buf *out = &w->k->client.out;
	size_t at = out->len;

	for (int i = 0; i < RECALLS_MAX && (i == 0 || has_answered(w->k, at, "-")); i++) {
		out->len = w->k->answered = at;
		KV_TRY(ask(w, place, "RECALL", ticket, NULL));
	}
	*not_done = has_answered(w->k, at, RECEIPT_NOT_DONE);
	if (*not_done || has_answered(w->k, at, "-")) {
		out->len = at;
	} else {
		memmove(out->data + mark, out->data + at, out->len - at);
		out->len -= at - mark;
	}
	w->k->answered = out->len;
	return ST_OK;
}

/* Send one try, and append its answer. *lost: it has certainly done nothing, although the answer leaves that open. */
static Status
send_try(RespBlock *w, bool *lost)
{
	RoutePlace place = resp_place(w->k, &w->inner);
	bool has_ticket = place != ROUTE_HERE && (w->inner.command->flags & RESP_READ) == 0;
	char ticket[TICKET_SIZE + 1] = "", word[sizeof "AGAIN" + TICKET_SIZE];
	size_t mark = w->k->client.out.len;
	uint64_t sent_ns = clock_mono_ns();

	*lost = false;
	if (has_ticket)
		KV_TRY(ticket_next(ticket));
	(void) snprintf(word, sizeof word, "%s%s", w->again ? "AGAIN" : "FIRST", ticket);
	KV_TRY(ask(w, place, "TRY", word, try_here));
	if (has_ticket && has_answered(w->k, mark, "-ERR outcome unknown"))
		KV_TRY(recall(w, place, ticket, mark, lost));
	*lost &= clock_mono_ns() - sent_ns < RECEIPT_TRUSTED_MS * MS_NS;
	return ST_OK;
}

static Status sleep_here(RespBlock *w, uint64_t until_ns, unsigned *woken);

static Status
try_once(RespBlock *w, bool *waits)
{
	RespClient *k = w->k;
	size_t mark = k->client.out.len;
	unsigned woken;
	bool lost;

	KV_TRY(send_try(w, &lost));
	for (int sends = 1; lost && sends < SENDS_MAX; sends++) {
		k->client.out.len = k->answered = mark;
		if (!k->called && sleep_here(w, 0, &woken) == ST_CLOSED) /* a client that has gone takes no element */
			return ST_CLOSED;
		mark = k->client.out.len;
		KV_TRY(send_try(w, &lost));
	}
	if (has_answered(k, mark, "-ERR unknown subcommand")) {
		bool of_shard = resp_names_older_shard(answer_since(k, mark));

		k->client.out.len = k->answered = mark;
		KV_TRY(resp_error(k,
						  "ERR the leader has no blocking commands, as it runs an older release: upgrade %s",
						  of_shard ? "the other shard" : "it"));
	}
	return take_answer(w, mark, waits);
}

/*
 * Does a follower's own copy show that a pop would find nothing? Then the leader is not asked. That saves a round trip,
 * whose outcome a failover could leave unknown.
 */
static bool
is_known_empty(const RespBlock *w)
{
	static const ReadOptions local = { .freshness = READ_LOCAL, .timeout_ms = RESP_DEADLINE_MS };
	Client *c = &w->k->client;
	bool empty = w->in_line && resp_place(w->k, &w->inner) == ROUTE_LEADER &&
				 client_check_leader() == ST_OK && op_begin_read(c, &local) == ST_OK;
	Entry e;

	for (int i = 0; empty && i < w->interests; i++) {
		Slice key = interest_in(w, i, false).key;

		empty = op_peek_internal(c, key, &e) == ST_NOT_FOUND && rights_key(key, RIGHTS_OF_KEYS) == ST_OK;
	}
	op_end_read(c);
	return empty;
}

/* ---- sleeping */

/* Sleep until `until_ns` at the latest. A subscriber gets its messages meanwhile. CLOSED: the client has gone. */
static Status
sleep_here(RespBlock *w, uint64_t until_ns, unsigned *woken)
{
	Client *c = &w->k->client;
	ClientSleep how = { .deadline_ns = until_ns, .needs_leader = client_check_leader() == ST_OK };
	Status st;

	if (c->subscribed) {
		KV_TRY(resp_feed_put_due(c));
		how.deadline_ns = min_u64(until_ns, c->due_ns != 0 ? c->due_ns : clock_mono_ns() + POLL_NS);
	}
	if (!how.needs_leader)
		how.deadline_ns = min_u64(how.deadline_ns, clock_mono_ns() + POLL_NS);
	st = client_sleep(c, &how, woken);
	w->k->answered = w->k->router.safe_out = 0;
	/* A node that is cut off sees no changes. A try waits for the next leader, or fails. */
	if (st == ST_NOT_LEADER || !how.needs_leader)
		*woken |= WOKEN_CHANGE;
	if (resp_roster_asked())
		return status_fail(ST_CLOSED, "another client has ended this connection (CLIENT KILL)");
	return st == ST_NOT_LEADER ? ST_OK : st;
}

/* Have the keys' shard wait. *ready: a try is worth it. */
static Status
sleep_there(RespBlock *w, RoutePlace shard, bool *ready)
{
	RespClient *k = w->k;
	uint64_t now = clock_mono_ns(), left_ns = w->deadline_ns > now ? w->deadline_ns - now : 0;
	size_t mark = k->client.out.len;
	char ms[16];

	snprintf(ms, sizeof ms, "%d", (int) min_u64(left_ns / MS_NS + 1, RESP_AWAIT_MS));
	KV_TRY(ask(w, shard, "AWAIT", ms, await_here));
	*ready = !slice_eq(answer_since(k, mark), slice_str(":0\r\n"));
	k->client.out.len = k->answered = mark;
	return ST_OK;
}

/* Wait for one change, or for the deadline. *ready: there may have been a change. */
static Status
sleep_once(RespBlock *w, bool *ready)
{
	RoutePlace place = resp_place(w->k, &w->inner);
	unsigned woken;

	if (place > ROUTE_LEADER) {
		KV_TRY(sleep_there(w, place, ready));
		return sleep_here(w, 0, &woken); /* to see whether the client is still there */
	}
	KV_TRY(sleep_here(w, w->deadline_ns, &woken));
	*ready = (woken & WOKEN_CHANGE) != 0;
	return ST_OK;
}

/* The first try has found nothing. Go on until there is an answer. */
static Status
wait_for_answer(RespBlock *w)
{
	RespClient *k = w->k;
	bool waits = true, ready;
	unsigned woken;
	Status st = sleep_here(w, 0, &woken); /* a client that is slow to read must not hold up a line */

	if (st == ST_OK)
		(void) renew_interests(w);
	ready = resp_place(k, &w->inner) <= ROUTE_LEADER;
	while (st == ST_OK) {
		RespBlocked state = resp_roster_blocked();
		bool paused = ready && resp_may_be_paused() && resp_pause_holds(w->inner.command);

		if (state == UNBLOCKED_ERROR)
			return resp_error(k, "UNBLOCKED client unblocked via CLIENT UNBLOCK");
		if (state != UNBLOCKED_TIMEOUT && ready && !paused && !is_known_empty(w))
			KV_TRY(try_once(w, &waits));
		if (!waits)
			return ST_OK;
		if (state == UNBLOCKED_TIMEOUT || clock_mono_ns() >= w->deadline_ns)
			return resp_null_array(k);
		ready = renew_interests(w);
		if ((paused || !ready) && state == NOT_BLOCKED)
			resp_roster_set_blocked(true);
		if (paused) { /* the try stays due, because the end of a pause wakes nobody */
			ready = true;
			st = sleep_here(w, min_u64(w->deadline_ns, clock_mono_ns() + POLL_NS), &woken);
		} else if (!ready) {
			st = sleep_once(w, &ready);
		}
	}
	k->router.final = true;
	return st == ST_CLOSED ? st : resp_refuse(k, st);
}

/* ---- the command */

/* mark: the first try has run here, and its answer begins there. SIZE_MAX: it is still to be done. */
static Status
run_waiter(RespClient *k, const RespRequest *r, size_t mark)
{
	Slice *arg = calloc((size_t) r->n + RESP_TRY_WORDS, sizeof *arg);
	RespBlock w = { .k = k };
	bool waits = false;
	Status st;

	if (arg == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for a blocking command");
	arg[0] = slice_str("KVD");
	memcpy(arg + RESP_TRY_WORDS, r->arg, (size_t) r->n * sizeof *arg);
	w.request = (RespRequest){ NULL, r->n + RESP_TRY_WORDS, arg };
	w.inner = (RespRequest){ r->command, r->n, arg + RESP_TRY_WORDS };
	st = mark == SIZE_MAX ? try_once(&w, &waits) : take_answer(&w, mark, &waits);
	if (st == ST_OK && waits && k->called) {
		st = resp_null_array(k);
	} else if (st == ST_OK && waits) {
		st = wait_for_answer(&w);
		remove_interests(&w);
		resp_roster_set_blocked(false);
		resp_feed_hurry(k);
	}
	buf_free(&w.answer);
	free(arg);
	return st;
}

Status
resp_block(RespClient *k, const RespRequest *r)
{
	size_t mark;
	bool waits;

	KV_TRY(resp_commit(k));
	op_end_read(&k->client);
	if (!route_all_here())
		return run_waiter(k, r, SIZE_MAX);
	/* On a busy queue the first try is all, and costs what a pop without blocking does. */
	mark = k->client.out.len;
	KV_TRY(resp_try(k, r, false, &waits));
	if (!waits)
		return ST_OK;
	KV_TRY(resp_commit(k));
	return run_waiter(k, r, mark);
}
