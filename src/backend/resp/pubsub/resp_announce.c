/*
 * resp_announce.c - tells the leader of the subscriptions at a follower (resp_announce.h). Runs in a backend.
 *
 * The leader answers PUBLISH and PUBSUB with numbers of subscribers, which should include those of all nodes. So a
 * follower reports each subscription, and all of them again to a new leader. The leader answers with its log position,
 * at which the subscription then begins or ends. The messages themselves reach a follower through the log, so a
 * subscriber still gets them if the leader cannot be told.
 */
#include "resp_announce.h"

#include "common/redis_wire.h"
#include "port/clock.h"
#include "cluster/resp_forward.h"
#include "cluster/resp_length.h"
#include "cluster/resp_relay.h"
#include "resp_subscribe.h"

/* No message is delivered while the backend waits for the leader. So it waits briefly, and rarely tries again. */
#define PATIENCE_MS 1000
#define RETRY_NS (10 * RESP_ANNOUNCE_CHECK_NS)

/* ---- a client with its own backend */

static void
hang_up(RespAnnounced *a)
{
	route_end(&a->router);
	a->via = NULL;
	a->check_ns = 0;
}

/* Returns true if another node leads. After a new term, what the last leader was told no longer counts. */
static bool
has_leader_to_tell(RespClient *k, RespAnnounced *a)
{
	ReplView v;

	if (!route_to_leader(&k->router, false)) {
		hang_up(a);
		return false;
	}
	replstate_view(&v);
	if (v.term != a->term)
		hang_up(a);
	a->term = v.term;
	return v.leader != 0 && v.leader != v.self;
}

/* Send KVD LISTEN or UNLISTEN with n names. After a failure, or if the connection is a new one, a->via is NULL. */
static Status
send_announcement(RespClient *k, bool listen, SubscriptionKind kind, Slice names, size_t n, Lsn *position)
{
	RespAnnounced *a = &k->subscriptions->announced;
	RouteRequest q = { .tag = 1, .timeout_ms = PATIENCE_MS };
	RouteAnswer answer = { 0 };
	Buf request = { 0 };
	int64_t applied = 0;
	Status st = buf_printf(&request, "*%zu\r\n$3\r\nKVD\r\n%s\r\n$1\r\n%d\r\n", n + 3,
						   listen ? "$6\r\nLISTEN" : "$8\r\nUNLISTEN", (int) kind);

	if (st == ST_OK)
		st = buf_append_slice(&request, names);
	q.bytes = slice_buf(&request);
	a->router.kind = &resp_route_kind;
	a->router.client = &k->client;
	if (st == ST_OK && route_ask(&a->router, ROUTE_LEADER, &q, &answer) == ST_OK &&
		slice_has_prefix(answer.bytes, slice_str("-ERR ")))
		st = status_fail(ST_BATCH_TOO_LARGE, "%.*s", (int) answer.bytes.len - 7,
						 (const char *) answer.bytes.data + 5);
	buf_free(&request);
	if (answer.via == NULL || !slice_has_prefix(answer.bytes, slice_str(":")) ||
		!resp_take_number(&answer.bytes, &applied) ||
		(a->via != NULL && ((RespRelay *) (void *) answer.via)->connections != a->connection)) {
		hang_up(a);
		return st;
	}
	a->via = answer.via;
	a->connection = ((RespRelay *) (void *) answer.via)->connections;
	if (*position == 0)
		*position = (Lsn) applied;
	return ST_OK;
}

/* Reports all subscriptions of one kind to the leader. Sets *failed if the leader has not taken them. */
static Status
announce_kind(RespClient *k, SubscriptionKind kind, Lsn *position, bool *failed)
{
	const KeyTable *t = &k->subscriptions->of[kind];
	Buf names = { 0 };
	size_t n = 0;
	Status st = ST_OK;

	for (size_t i = 0; i < t->n && st == ST_OK; i++) {
		const Subscription *s = key_table_at(t, i);

		n += s->from != 0;
		st = s->from != 0 ? redis_put_word(&names, s->name) : ST_OK;
	}
	if (st == ST_OK && n > 0)
		st = send_announcement(k, true, kind, slice_buf(&names), n, position);
	*failed = n > 0 && k->subscriptions->announced.via == NULL;
	buf_free(&names);
	return st;
}

static Status
announce_all(RespClient *k, Lsn *position)
{
	RespAnnounced *a = &k->subscriptions->announced;
	bool failed = false;
	Status st = ST_OK;

	for (SubscriptionKind kind = 0; kind < SUBSCRIPTION_KINDS && st == ST_OK && !failed; kind++)
		st = announce_kind(k, kind, position, &failed);
	if (st != ST_OK)
		hang_up(a);
	a->check_ns = clock_mono_ns() + (a->via != NULL ? RESP_ANNOUNCE_CHECK_NS : RETRY_NS);
	return st;
}

/* ---- a pooled client */

static Status
count_in(RespClient *k, SubscriptionKind kind, Subscription *s)
{
	if (s->from == 0 || s->tallied)
		return ST_OK;
	KV_TRY(tally_add(&k->subscriptions->announced.share, kind, s->name));
	s->tallied = true;
	return ST_OK;
}

void
resp_announce_drop(RespClient *k, SubscriptionKind kind, Subscription *s)
{
	if (s->tallied)
		tally_subtract(&k->subscriptions->announced.share, kind, s->name);
	s->tallied = false;
}

/*
 * On a follower, adds all of the client's subscriptions to the counts that clients with its login share. They stay
 * there if this node is elected.
 */
static Status
join_tally(RespClient *k)
{
	struct RespSubscriptions *all = k->subscriptions;

	if (!route_to_leader(&k->router, false) || tally_fits(&all->announced.share))
		return ST_OK;
	resp_announce_end(k);
	KV_TRY(tally_join(&all->announced.share));
	for (SubscriptionKind kind = 0; kind < SUBSCRIPTION_KINDS; kind++)
		for (size_t i = 0; i < all->of[kind].n; i++)
			KV_TRY(count_in(k, kind, key_table_at(&all->of[kind], i)));
	return ST_OK;
}

static Status
announce_pooled(RespClient *k, bool listen, SubscriptionKind kind, const Slice *names, size_t n,
				Lsn *position)
{
	TallyShare *share = &k->subscriptions->announced.share;

	KV_TRY(join_tally(k));
	if (share->tally == NULL)
		return ST_OK;
	for (size_t i = 0; i < n; i++) {
		Subscription *s = key_table_find(&k->subscriptions->of[kind], names[i]);

		if (s != NULL && listen)
			KV_TRY(count_in(k, kind, s));
		else if (s != NULL)
			resp_announce_drop(k, kind, s);
	}
	return tally_await(share, position);
}

/* ---- both */

void
resp_announce_end(RespClient *k)
{
	struct RespSubscriptions *all = k->subscriptions;

	for (SubscriptionKind kind = 0; kind < SUBSCRIPTION_KINDS; kind++)
		for (size_t i = 0; i < all->of[kind].n; i++)
			resp_announce_drop(k, kind, key_table_at(&all->of[kind], i));
	tally_leave(&all->announced.share);
	hang_up(&all->announced);
}

Status
resp_announce(RespClient *k, bool listen, SubscriptionKind kind, const Slice *names, size_t n, Lsn *position)
{
	RespAnnounced *a = &k->subscriptions->announced;
	Buf encoded = { 0 };
	Status st = ST_OK;

	*position = 0;
	if (n > 0 && k->client.pooled)
		return announce_pooled(k, listen, kind, names, n, position);
	if (n == 0 || !has_leader_to_tell(k, a))
		return ST_OK;
	for (size_t i = 0; i < n && st == ST_OK && a->via != NULL; i++)
		st = redis_put_word(&encoded, names[i]);
	if (st == ST_OK && a->via != NULL)
		st = send_announcement(k, listen, kind, slice_buf(&encoded), n, position);
	buf_free(&encoded);
	return st == ST_OK && listen && a->via == NULL ? announce_all(k, position) : st;
}

Status
resp_announce_check(RespClient *k)
{
	RespAnnounced *a = &k->subscriptions->announced;
	Lsn position = 0;
	Status st;

	if (k->client.pooled)
		return join_tally(k);
	if (!has_leader_to_tell(k, a) || clock_mono_ns() < a->check_ns)
		return ST_OK;
	a->check_ns = clock_mono_ns() + RESP_ANNOUNCE_CHECK_NS;
	if (a->via != NULL && !conn_stale(&a->via->relay.conn))
		return ST_OK;
	hang_up(a);
	KV_TRY(client_send(&k->client));
	st = announce_all(k, &position);
	return st == ST_BATCH_TOO_LARGE ? ST_OK : st;
}
