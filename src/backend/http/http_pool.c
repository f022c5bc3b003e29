/*
 * http_pool.c - takes an HTTP request of a pool backend to the process that can answer it.
 *
 * A pool backend serves many connections and must not block, and the key may belong to the leader or to another shard.
 * The request is first tried on this node: in the pool backend, or in a worker process (a borrowed backend). Each
 * destination answers, or names the next one (Router.pending). After a refusal or a lost connection, the request begins
 * again on this node.
 */
#include "backend/follower_read.h"
#include "backend/shards.h"
#include "backend/resp.h"
#include "http_client.h"

/* This many hops are made without a pause: to the leader, to the shard that it names, and to one more shard. */
#define PROMPT_HOPS 3
/* The pause before each hop beyond PROMPT_HOPS. */
#define PAUSE_MS 16

/* Appends the request as the client has sent it. This implements RouteRequest.put(). */
static Status
put_sent(const void *head, Buf *out)
{
	return http_frame_put(out, http_client(my_client), head);
}

static bool
is_write(const HttpHead *h)
{
	return h->method != HTTP_GET && h->method != HTTP_HEAD;
}

static Status
give_up(HttpClient *k, const HttpJob *job, Status why)
{
	k->trip.under_way = k->router.pending = false;
	return http_refuse(k, job->head, why, 0);
}

/*
 * End the request if its destination has answered, or prepare the hop to the destination that it has named. A request
 * from another node makes no hop here, because that node follows the redirect itself.
 */
static Status
follow_answer(HttpClient *k, const HttpJob *job)
{
	Router *r = &k->router;
	HttpTrip *t = &k->trip;

	if (!r->pending || r->from_node) {
		k->request.is_timed_elsewhere = t->to == ROUTE_BORROWED;
		t->under_way = false;
		return ST_OK;
	}
	r->pending = false;
	t->to = r->to == shards_self() ? ROUTE_LEADER : r->to;
	if (t->to != ROUTE_LEADER)
		t->way = k->client.follower.way = WAY_NONE;
	if (t->to != ROUTE_LEADER && op_shard_addresses((uint16_t) t->to).len == 0)
		return give_up(
			k, job,
			status_fail(ST_BUSY, "shard %d has this key, and its address is not known here yet", t->to));
	if (clock_mono_ns() - t->since_ns > MS_NS * (uint64_t) job->timeout_ms)
		return give_up(k, job, route_time_is_over(t->to));
	if (t->to == ROUTE_LEADER && !route_to_leader(r, false))
		t->to = ROUTE_HERE;
	return ++t->hops > PROMPT_HOPS ? client_park_for_ms(&k->client, PAUSE_MS) : ST_OK;
}

static Status
try_here(HttpClient *k, const HttpJob *job)
{
	Client *c = &k->client;
	size_t out_start = c->out.len;
	Status st;

	k->router.following = job->forwards;
	st = client_check_result(c, op_writes_wait(c) ? op_write_commit(c, false) : job->serve(k, job->head));
	k->router.following = false;
	op_end_read(c);
	if (!status_is_interruption(st))
		return st == ST_OK ? follow_answer(k, job) : st;
	c->out.len = out_start;
	client_cancel_needs_backend(c);
	k->router.pending = false;
	if (st == ST_PARKED)
		return ST_PARKED;
	if (k->trip.lacks_backend)
		return give_up(k, job, login_no_slot());
	k->trip.to =
		follower_serves(&c->follower) && c->follower.batch.has_failed ? ROUTE_LEADER : ROUTE_BORROWED;
	return ST_OK;
}

static Status
send_away(HttpClient *k, const HttpJob *job)
{
	bool is_call = job->serve == http_call && k->trip.to != ROUTE_BORROWED;
	const RouteRequest q = { .write = is_write(job->head),
							 .once = is_write(job->head),
							 .recall_ms = is_write(job->head) && http_has_outcome_record(k, job->head)
											  ? job->timeout_ms
											  : 0,
							 .unsent_ms = is_call ? RESP_EMBEDDED_PATIENCE_MS : 0,
							 .timeout_ms = job->timeout_ms,
							 .slow = true,
							 /* Only a second try needs to know, so the first one is spared the parsing. */
							 .is_heavy = is_call && k->trip.leaders > 0 && http_call_is_heavy(k, job->head),
							 .from = k->client.in_at,
							 .parsed = job->sent,
							 .put = put_sent };
	Status st;

	/* All destinations share one deadline. */
	k->router.tries.since_ns = k->trip.since_ns;
	k->router.tries.recalls = k->trip.recalls;
	k->router.tries.leaders = k->trip.leaders;
	k->router.borrows = k->trip.to == ROUTE_BORROWED && !job->borrows;
	st = route_add(&k->router, k->trip.to, &q);
	k->router.borrows = false;
	return st;
}

/* Handle a request that has come back without an answer: start it again on this node, or refuse it. */
static Status
begin_again(HttpClient *k, const HttpJob *job)
{
	Router *r = &k->router;
	Status st = route_check_lost(r, is_write(job->head));

	if (st == ST_OK)
		st = route_check_time(r, k->trip.to);
	if (st == ST_TIMEOUT && job->serve == http_call && k->trip.to != ROUTE_BORROWED)
		/* A timeout becomes the status that Redis clients know as MASTERDOWN or CLUSTERDOWN. */
		st = k->trip.to == ROUTE_LEADER ? ST_NOT_LEADER : ST_BUSY;
	r->rewinds = false;
	k->trip.recalls = r->tries.recalls;
	k->trip.leaders = r->tries.leaders;
	k->trip.to = ROUTE_HERE;
	k->trip.lacks_backend = st == ST_TOO_MANY_CONNECTIONS && job->is_vital;
	if (k->trip.lacks_backend)
		return ST_OK;
	if (st != ST_OK || r->from_node)
		return give_up(k, job, st != ST_OK ? st : ST_NOT_LEADER);
	return client_yield(&k->client);
}

/*
 * Decide whether this follower serves a read itself or sends it to the leader. If the follower has already tried, the
 * read goes to the leader.
 */
static Status
choose_way(HttpClient *k)
{
	FollowerReads *f = &k->client.follower;

	if (follower_serves(f))
		follower_give_up(f, WAY_EXPIRY);
	KV_TRY(follower_read_begin(&k->router, &(FollowerRequest){ 0 }));
	k->trip.way = f->way;
	if (follower_serves(f))
		k->trip.to = ROUTE_HERE;
	return ST_OK;
}

static Status
advance_job(HttpClient *k, const HttpJob *job)
{
	HttpTrip *t = &k->trip;

	if (t->to == ROUTE_LEADER && job->reads_key && !route_gathers(&k->router))
		KV_TRY(choose_way(k));
	if (t->to == ROUTE_HERE && (!job->borrows || t->lacks_backend))
		return try_here(k, job);
	if (t->to == ROUTE_HERE)
		t->to = ROUTE_BORROWED;
	if (!route_gathers(&k->router))
		KV_TRY(send_away(k, job));
	KV_TRY(route_finish(&k->router));
	return k->router.rewinds ? begin_again(k, job) : follow_answer(k, job);
}

Status
http_pool_serve(HttpClient *k, const HttpJob *job)
{
	Status st = ST_OK;

	if (!k->trip.under_way) {
		k->trip = (HttpTrip){ .under_way = true, .to = ROUTE_HERE, .since_ns = clock_mono_ns() };
		route_begin_batch(&k->router);
	}
	k->client.follower.way = k->trip.way;
	while (k->trip.under_way && st == ST_OK)
		st = advance_job(k, job);
	follower_read_end(&k->client, !k->trip.under_way);
	return st;
}
