/*
 * resp_cmd_wait.c - WAIT and WAITAOF. A backend.
 *
 * A write is normally acknowledged once a majority has it. With these commands a client waits for more replicas, or for
 * a sync, and learns how many nodes have its writes. Only leaders know that. So the client's node asks the leader of
 * its own shard, then each other shard that the client has written to, and answers with the lowest counts. In a script
 * or after MULTI, the leader answers at once, as Redis does. It cannot ask other shards there, so they count as 0.
 *
 * If a leader waited for the whole timeout, its answer would arrive too late. So a first round of asking ends earlier.
 * If its counts are too low, a second round uses the rest of the time, and can only raise them.
 */
#include "backend/work.h"
#include "cluster/resp_forward.h"
#include "cluster/resp_length.h"
#include "cluster/resp_shards.h"
#include "common/coding.h"
#include "common/integer.h"
#include "common/redis_wire.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "resp_answer.h"
#include "syntax/resp_argument.h"
#include "resp_commands.h"
#include "resp_early.h"
#include "resp_multi.h"
#include "resp_roster.h"
#include "storage/size_limit.h"
#include "storage/wal_defer.h"

#define WAITAOF_WORDS 4
/*
 * The interval at which a waiting client checks for events that do not wake it: CLIENT UNBLOCK, or a member that was
 * removed.
 */
#define LOOK_NS (100 * MS_NS)
/* The leader's own sync is checked again after a pause of about the time so far, divided by this. */
#define SYNC_PAUSE_PART 8
/*
 * The first round ends this long before the timeout, to leave time for the answers. Other nodes get this long even with
 * a shorter timeout.
 */
#define ANSWER_NS (250 * MS_NS)
/* A client may close its side right after a request, and still read. So its wait continues for this long (rule P7). */
#define HALF_CLOSED_NS (1000 * MS_NS)

typedef struct Question {
	RespClient *k;
	const RespRequest *request;
	/* True if the output already has an error as the answer. */
	bool is_refused;
} Question;

/* ---- at the leader */

/* Returns how many other nodes certainly have an applied write, because that is on a majority. */
static int
certain_copies(const ReplView *v)
{
	int voters = 0;

	for (const ReplPeer *p = v->peer; p < v->peer + v->n; p++)
		voters += p->voter;
	return voters / 2;
}

/*
 * Has the log up to `at` sent to all followers now. The leader may be holding it back from those that no commit needs.
 * The view may be 100 ms old.
 */
static void
hurry_replicas(const ReplView *v, Lsn at)
{
	for (const ReplPeer *p = v->peer; p < v->peer + v->n; p++)
		if (p->id != v->self && p->state == REPL_STREAM && p->sent < at)
			replstate_hurry(p->id);
}

static uint64_t
end_of_patience(const CopiesWait *w)
{
	return max_u64(w->timeout_ns, w->began_ns + ANSWER_NS);
}

/* Returns the time that another node, or the log, still has for its answer. */
static int
patience_left_ms(const CopiesWait *w)
{
	uint64_t now_ns = clock_mono_ns(), end_ns = end_of_patience(w);

	return end_ns > now_ns ? (int) ((end_ns - now_ns) / MS_NS) + 1 : 0;
}

/*
 * Sets the log position that the replicas have to reach. All of the client's writes are applied, except those that were
 * answered before their sync, which are waited for here (rule Z4).
 */
static Status
find_position(RespClient *k)
{
	uint32_t generation = wal_generation();

	if (k->txn == NULL) {
		int timeout_ms = k->copies.at_once ? RESP_DEADLINE_MS : patience_left_ms(&k->copies) + 1;

		KV_TRY(op_await_early(&k->client, size_limits_early_end(), timeout_ms));
		if ((k->router.from_node || k->early_term != 0) &&
			(!wal_generation_open(generation) || wal_generation() != generation))
			return replstate_not_leader();
	}
	k->copies.position = kvstore_applied();
	return ST_OK;
}

/*
 * Parks or sleeps for a while, or until `copies` other nodes have the position. With 0, only the leader's own sync is
 * missing.
 */
static Status
pause_for(Client *c, const CopiesWait *w, int copies, uint64_t now_ns)
{
	uint64_t waited_ns = now_ns - w->began_ns;
	uint64_t pause_ns = copies > 0 ? LOOK_NS : min_u64(MS_NS + waited_ns / SYNC_PAUSE_PART, LOOK_NS);
	uint64_t until_ns = min_u64(now_ns + pause_ns, w->until_ns);
	uint32_t token;

	if (c->pooled)
		return client_park(c, (Park){ .on = copies > 0 ? PARK_COPIES : PARK_TIME,
									  .needs_client = waited_ns >= HALF_CLOSED_NS,
									  .until_ns = until_ns,
									  .position = copies > 0 ? w->position : 0,
									  .copies = copies,
									  .spent = SPENT_ON_PURPOSE });
	if (work_client_has_gone(w->began_ns, now_ns))
		return status_fail(ST_CLOSED, "the connection has ended during WAIT");
	token = procslot_prepare_sleep();
	if (copies > 0 && replstate_await_copies(w->position, copies))
		procslot_cancel_sleep();
	else
		procslot_sleep_until(token, until_ns);
	return ST_OK;
}

static bool
is_unblocked(const CopiesWait *w)
{
	return w->is_marked && resp_roster_blocked() != BLOCKED;
}

/*
 * Lowers the result to `followers` and no local copy, because the time is over before the truth is known. A number that
 * is too low promises nothing.
 */
static Status
settle_for(CopiesWait *w, int followers)
{
	w->local = 0;
	w->followers = followers < w->followers ? followers : w->followers;
	return ST_OK;
}

/* Waits on this node, as the leader, until enough replicas have the client's writes (RouteHere). */
static Status
wait_here(void *question)
{
	RespClient *k = ((Question *) question)->k;
	CopiesWait *w = &k->copies;
	Status st = w->position == 0 ? find_position(k) : ST_OK;

	if (st == ST_TIMEOUT && !w->at_once)
		return settle_for(w, 0);
	KV_TRY(st);
	for (;;) {
		uint64_t now_ns = clock_mono_ns();
		bool local = wal_synced() >= w->position;
		int followers = replstate_copies(max_u64(w->position, 1)), needed;
		ReplView v;

		replstate_view(&v);
		followers = followers > certain_copies(&v) ? followers : certain_copies(&v);
		needed = w->wanted < v.n - 1 ? (int) (w->wanted > 0 ? w->wanted : 0) : v.n - 1;
		if (!local && w->wants_local && wal_synced() < wal_durable())
			wal_request_sync(w->position);
		if ((followers >= needed && (local || !w->wants_local)) || now_ns >= w->until_ns || child_stop ||
			is_unblocked(w)) {
			w->local = local;
			w->followers = followers;
			return ST_OK;
		}
		if (!wal_generation_open(wal_generation()) &&
			(k->router.from_node || route_forwards(&k->router, false)))
			return replstate_not_leader();
		if (followers < needed)
			hurry_replicas(&v, w->position);
		KV_TRY(pause_for(&k->client, w, followers < needed ? needed : 0, now_ns));
	}
}

/* ---- at other nodes */

/* Encodes the WAIT for another node, with the time that is left as its timeout (RouteRequest.put()). */
static Status
put_question(const void *question, Buf *out)
{
	const Question *q = question;
	uint64_t now_ns = clock_mono_ns(), until_ns = q->k->copies.until_ns;
	int64_t left_ms = until_ns > now_ns ? (int64_t) ((until_ns - now_ns - 1) / MS_NS + 1) : 1;
	size_t n = (size_t) q->request->n;
	Slice arg[WAITAOF_WORDS];
	char digits[24];

	memcpy(arg, q->request->arg, n * sizeof *arg);
	arg[n - 1] = slice_of(digits, integer_format(left_ms, digits));
	return redis_put_command(out, arg, n);
}

static Status
keep_lowest(CopiesWait *w, Slice answer)
{
	int64_t elements, local = 1, followers;

	if ((answer.data[0] == '*' &&
		 !(resp_take_number(&answer, &elements) && resp_take_number(&answer, &local))) ||
		!resp_take_number(&answer, &followers))
		return status_fail(ST_PROTOCOL, "another node has answered WAIT in an unknown form");
	w->local = local < w->local ? local : w->local;
	w->followers = followers < w->followers ? followers : w->followers;
	return ST_OK;
}

/* Returns true, and cancels the question under way, if the time for other nodes is over or the client was unblocked. */
static bool
stops_asking(RespClient *k)
{
	if (patience_left_ms(&k->copies) > 0 && !is_unblocked(&k->copies))
		return false;
	if (route_is_asking(&k->router))
		route_cancel(&k->router);
	return true;
}

/*
 * Lowers the result for a destination that has not answered in time. The writes that a leader has answered are on a
 * majority, unless it answered them before their sync.
 */
static Status
settle_without(RespClient *k, RouteDestination destination)
{
	ReplView v;

	replstate_view(&v);
	return settle_for(&k->copies, destination == ROUTE_LEADER && k->early_term == 0 ? certain_copies(&v) : 0);
}

/* Has the node at `destination` wait, and keeps the lowest counts (RouteThere). */
static Status
wait_there(void *question, RouteDestination destination, bool *elected)
{
	Question *q = question;
	RespClient *k = q->k;
	RouteRequest request = resp_describe_read(q->request);
	RouteAnswer a;
	Status st;

	*elected = false;
	if (stops_asking(k))
		return settle_without(k, destination);
	/* Only a client with its own backend needs a timeout. A pooled client runs again in time, and then cancels. */
	if (!k->client.pooled)
		request.timeout_ms = patience_left_ms(&k->copies) + 1;
	request.no_grace = true;
	request.parsed = q;
	request.put = put_question;
	st = route_ask(&k->router, destination, &request, &a);
	*elected = a.elected;
	if (status_is_interruption(st) || a.elected)
		return st;
	if (st == ST_TIMEOUT && clock_mono_ns() >= k->copies.until_ns)
		return settle_without(k, destination);
	q->is_refused = st != ST_OK || a.bytes.data[0] == '-';
	if (st != ST_OK)
		return resp_refuse_at(k, destination, st);
	return q->is_refused ? buf_append_slice(&k->client.out, a.bytes) : keep_lowest(&k->copies, a.bytes);
}

static Status
play_round(Question *q)
{
	RespClient *k = q->k;
	CopiesWait *w = &k->copies;
	const Buf *shards = &k->router.written_shards;
	bool elected;

	if (w->step == COPIES_OF_OWN_SHARD) {
		KV_TRY(route_at_leader(&k->router, slice_of(NULL, 0), 0, wait_here, wait_there, q));
		w->step = COPIES_OF_SAME_TERM;
	}
	if (w->step == COPIES_OF_SAME_TERM && !q->is_refused) {
		KV_TRY(k->early_term != 0 && stops_asking(k) ? settle_for(w, 0) : resp_early_confirm(k));
		w->step = COPIES_OF_OTHER_SHARDS;
	}
	for (; w->shards_asked < shards->len / 2 && !q->is_refused; w->shards_asked++) {
		uint16_t shard = get_u16(shards->data + 2 * w->shards_asked);

		if (route_is_asking(&k->router) || op_shard_addresses(shard).len > 0)
			KV_TRY(wait_there(q, shard, &elected));
		else /* The shard has left the map, perhaps with its data. */
			KV_TRY(settle_for(w, 0));
	}
	return ST_OK;
}

static bool
needs_second_round(const CopiesWait *w)
{
	uint64_t now_ns = clock_mono_ns();

	return (w->followers < w->wanted || (w->wants_local && w->local == 0)) && now_ns >= w->until_ns &&
		   now_ns < w->timeout_ns && !is_unblocked(w) && !child_stop;
}

static Status
wait_everywhere(Question *q)
{
	CopiesWait *w = &q->k->copies;

	KV_TRY(play_round(q));
	if (!q->is_refused && needs_second_round(w)) {
		w->first_local = w->local;
		w->first_followers = w->followers;
		w->local = 1;
		w->followers = INT64_MAX;
		w->step = COPIES_OF_OWN_SHARD;
		w->shards_asked = 0;
		w->until_ns = w->timeout_ns;
		KV_TRY(play_round(q));
	}
	w->local = w->local > w->first_local ? w->local : w->first_local;
	w->followers = w->followers > w->first_followers ? w->followers : w->first_followers;
	return ST_OK;
}

/* ---- the commands */

static Status
answer_wait(const Question *q, Status st)
{
	if (q->is_refused || st == ST_CLOSED)
		return st;
	if (st != ST_OK)
		return resp_refuse(q->k, st);
	if (q->request->n == WAITAOF_WORDS) {
		KV_TRY(resp_array(q->k, 2));
		KV_TRY(resp_int(q->k, q->k->copies.local));
	}
	return resp_int(q->k, q->k->copies.followers);
}

/* The RespHandler that waits for all shards and answers. It is called again after the client has parked. */
static Status
continue_wait(RespClient *k, const RespRequest *r)
{
	Question q = { k, r, false };
	Park *park = &k->client.park;
	Status st = wait_everywhere(&q);
	bool is_refused;

	if (st == ST_PARKED && route_is_asking(&k->router)) {
		uint64_t look_ns = min_u64(clock_mono_ns() + LOOK_NS, end_of_patience(&k->copies));

		park->until_ns = park->until_ns != 0 ? min_u64(park->until_ns, look_ns) : look_ns;
	}
	if (st == ST_PARKED || !k->copies.is_marked)
		return answer_wait(&q, st);
	is_refused = st == ST_OK && !q.is_refused && resp_roster_blocked() == UNBLOCKED_ERROR;
	resp_roster_end_blocking();
	return is_refused ? resp_error(k, "UNBLOCKED client unblocked via CLIENT UNBLOCK") : answer_wait(&q, st);
}

/*
 * Returns when the first round of a WAIT ends. If another node has sent the request, that node has already shortened
 * the timeout.
 */
static uint64_t
end_of_first_round(const RespClient *k)
{
	const CopiesWait *w = &k->copies;

	return k->router.from_node ? w->timeout_ns : end_of_patience(w) - ANSWER_NS;
}

/*
 * A forwarded request does not tell where its client has written, and that may be the shard of the client's own node. A
 * client that gets MOVED writes to only one shard.
 */
static bool
may_have_written_elsewhere(const RespClient *k)
{
	return k->router.written_shards.len > 0 ||
		   (k->router.from_node && !k->router.knows_shards && resp_has_other_shards());
}

static Status
begin_wait(RespClient *k, const RespRequest *r, bool local, int64_t wanted)
{
	bool at_once = k->in_script || resp_multi_executes(k);
	uint64_t now_ns = clock_mono_ns();
	Question q = { k, r, false };
	int64_t ms;
	Status st = resp_integer(r->arg[r->n - 1], "timeout is not an integer or out of range", &ms);

	if (st != ST_OK || ms < 0)
		return resp_refuse(k, st != ST_OK ? st : resp_mistake("timeout is negative"));
	k->copies = (CopiesWait){ .wants_local = local,
							  .at_once = at_once,
							  .wanted = wanted,
							  .local = 1,
							  .followers = INT64_MAX,
							  .began_ns = now_ns,
							  .timeout_ns = now_ns + (at_once ? 0 : MS_NS * (uint64_t) resp_wait_ms(r)) };
	k->copies.until_ns = end_of_first_round(k);
	if (at_once)
		return answer_wait(&q, may_have_written_elsewhere(k) ? settle_for(&k->copies, 0) : wait_here(&q));
	resp_roster_begin_blocking(k, r);
	k->copies.is_marked = k->client.owns_seat && resp_roster_blocked() == BLOCKED;
	return resp_continue_with(k, r, continue_wait);
}

static Status
cmd_wait(RespClient *k, const RespRequest *r)
{
	int64_t wanted;
	Status st = resp_integer(r->arg[1], NULL, &wanted);

	return st == ST_OK ? begin_wait(k, r, false, wanted) : resp_refuse(k, st);
}

static Status
cmd_waitaof(RespClient *k, const RespRequest *r)
{
	int64_t local, wanted = 0;
	Status st = resp_integer(r->arg[1], NULL, &local);

	if (st == ST_OK && local != 0 && local != 1)
		st = resp_mistake("value is out of range, value must between 0 and 1");
	if (st == ST_OK)
		st = resp_integer_from(r->arg[2], 0, "value is out of range, must be positive", &wanted);
	return st == ST_OK ? begin_wait(k, r, local != 0, wanted) : resp_refuse(k, st);
}

const RespCommand resp_wait_commands[] = {
	{ "wait", cmd_wait, 3, RESP_ALONE | RESP_IN_SCRIPT | RESP_LEADER | RESP_TIMEOUT_LAST, ACCESS_KEYS,
	  RESP_NO_KEYS, PROTO_PING, "generic", "numreplicas timeout",
	  "Waits until other nodes have what this connection has written." },
	{ "waitaof", cmd_waitaof, 4, RESP_ALONE | RESP_IN_SCRIPT | RESP_LEADER | RESP_TIMEOUT_LAST, ACCESS_KEYS,
	  RESP_NO_KEYS, PROTO_PING, "generic", "numlocal numreplicas timeout",
	  "Waits until nodes have on disk what this connection has written." },
	{ 0 },
};
