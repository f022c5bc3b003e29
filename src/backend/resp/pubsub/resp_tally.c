/*
 * resp_tally.c - reports to the leader how many subscribers a follower's pool backend has (resp_tally.h).
 *
 * The leader needs these numbers for PUBLISH and PUBSUB, and a connection for each subscriber would cost too much. So
 * in a *pool backend*, a process that serves many connections, clients with the same login share a *tally*, a count for
 * each channel or pattern. A background task (an *agent*, backend/agent.h) sends the counts that have changed.
 */
#include "resp_tally.h"

#include <stdio.h>
#include <stdlib.h>

#include "backend/agent.h"
#include "backend/events.h"
#include "cluster/resp_length.h"
#include "common/key_table.h"
#include "common/redis_wire.h"
#include "ipc/childsig.h"
#include "port/proc.h"
#include "resp_source.h"
#include "storage/wait.h"

#define PATIENCE_MS 5000
/*
 * The interval at which a request is sent even without changes. The leader frees a linked client after five seconds of
 * silence.
 */
#define REPEAT_NS (1000 * MS_NS)
#define NAMES_AT_ONCE 1024

typedef struct Count {
	/* The channel or pattern. It must come first, as the key of common/key_table.h. */
	Slice name;
	uint32_t subscribers;
} Count;

typedef struct Tally {
	ListNode all;
	Client *agent;
	uint32_t id;
	size_t shares;
	/* A table of Count for each kind. */
	KeyTable counts[SUBSCRIPTION_KINDS];
	/* For each kind, a table of Slice with the names whose counts have to be sent. */
	KeyTable changed[SUBSCRIPTION_KINDS];
	/* True if the leader has to be told all counts again. */
	bool lost;
	/* The serial number of the next request. */
	uint64_t serial;
	/* When the next request is sent, even if nothing changes. */
	uint64_t due_ns;
	/* The request that is under way, which is empty if there is none. */
	Buf request;
	/* True if that request has left no change unsent. */
	bool is_last;
	/* The clients that wait for the leader: `waiting` began after the present request was made, and `asked` before. */
	ListNode waiting, asked;
} Tally;

static ListNode tallies = { &tallies, &tallies };

static void
record_change(Tally *t, SubscriptionKind kind, Slice name)
{
	t->lost = t->lost || key_table_entry(&t->changed[kind], name) == NULL;
}

static size_t
count_changes(const Tally *t)
{
	return t->changed[TO_CHANNEL].n + t->changed[TO_PATTERN].n + t->changed[TO_SHARD_CHANNEL].n;
}

/* ---- the agent */

static void
release_shares(ListNode *shares)
{
	while (!list_node_is_alone(shares)) {
		agent_wake(OWNER_OF(shares->next, TallyShare, waits)->client);
		list_node_remove(shares->next);
	}
}

/* Stops trying to tell the leader for now, and wakes the waiting clients. Subscribers still get their messages. */
static void
give_up(Tally *t)
{
	route_cancel(&resp_client(t->agent)->router);
	buf_free(&t->request);
	for (int kind = 0; kind < SUBSCRIPTION_KINDS; kind++)
		key_table_free(&t->changed[kind]);
	t->lost = true;
	release_shares(&t->asked);
	release_shares(&t->waiting);
}

static void
change_all(Tally *t)
{
	t->lost = false;
	t->serial = 0;
	for (SubscriptionKind kind = 0; kind < SUBSCRIPTION_KINDS; kind++)
		for (size_t i = 0; i < t->counts[kind].n; i++)
			record_change(t, kind, ((const Count *) key_table_at(&t->counts[kind], i))->name);
}

static Status
put_number(Buf *out, uint64_t n)
{
	char digits[24];

	(void) snprintf(digits, sizeof digits, "%llu", (unsigned long long) n);
	return redis_put_word(out, slice_str(digits));
}

static Status
put_change(Tally *t, SubscriptionKind kind)
{
	Slice *name = key_table_at(&t->changed[kind], t->changed[kind].n - 1);
	const Count *count = key_table_find(&t->counts[kind], *name);

	KV_TRY(put_number(&t->request, kind));
	KV_TRY(put_number(&t->request, count != NULL ? count->subscribers : 0));
	KV_TRY(redis_put_word(&t->request, *name));
	key_table_remove(&t->changed[kind], name);
	return ST_OK;
}

static Status
put_id(Tally *t)
{
	uint8_t name[sizeof TALLY_ID_PREFIX - 1 + sizeof t->id] = TALLY_ID_PREFIX;

	put_u32(name + sizeof name - sizeof t->id, t->id);
	KV_TRY(put_number(&t->request, TO_CHANNEL));
	KV_TRY(put_number(&t->request, 0));
	return redis_put_word(&t->request, slice_of(name, sizeof name));
}

static Status
make_request(Tally *t)
{
	size_t n;

	if (t->lost)
		change_all(t);
	t->is_last = count_changes(t) <= NAMES_AT_ONCE;
	n = t->is_last ? count_changes(t) : NAMES_AT_ONCE;
	KV_TRY(buf_printf(&t->request, "*%zu\r\n$3\r\nKVD\r\n$6\r\nLISTEN\r\n$6\r\nCOUNTS\r\n",
					  4 + 3 * (n + (t->serial == 0))));
	KV_TRY(put_number(&t->request, t->serial));
	if (t->serial++ == 0)
		KV_TRY(put_id(t));
	for (SubscriptionKind kind = 0; kind < SUBSCRIPTION_KINDS; kind++)
		for (; n > 0 && t->changed[kind].n > 0; n--)
			KV_TRY(put_change(t, kind));
	while (!list_node_is_alone(&t->waiting)) {
		ListNode *first = t->waiting.next;

		list_node_remove(first);
		list_node_append(&t->asked, first);
	}
	return ST_OK;
}

static Status
take_answer(Tally *t, Slice answer)
{
	bool full = slice_has_prefix(answer, slice_str(TALLY_FULL));
	int64_t applied = 0;

	buf_free(&t->request);
	if (slice_eq(answer, slice_str(TALLY_UNKNOWN))) {
		t->lost = true;
		return ST_OK;
	}
	if (!full && (!slice_has_prefix(answer, slice_str(":")) || !resp_take_number(&answer, &applied)))
		return ST_NOT_LEADER;
	for (ListNode *at = t->asked.next; at != &t->asked; at = at->next) {
		TallyShare *s = OWNER_OF(at, TallyShare, waits);

		s->position = s->position != 0 ? s->position : (Lsn) applied;
		s->refused |= full;
	}
	if (t->is_last)
		release_shares(&t->asked);
	return ST_OK;
}

static bool
has_leader_to_tell(const Tally *t)
{
	ReplView v;

	/* A gateway's counts wait for the leader's return, so that they arrive before any PUBLISH that waits for it. */
	if (change_source()->is_polled && list_node_is_alone(&t->waiting) && list_node_is_alone(&t->asked))
		return true;
	replstate_view(&v);
	return v.leader != 0 && v.leader != v.self && route_to_leader(&resp_client(t->agent)->router, false);
}

static bool
has_news(const Tally *t)
{
	return t->request.len > 0 || count_changes(t) > 0 || !list_node_is_alone(&t->waiting);
}

static Status
tell_leader(Tally *t)
{
	RouteRequest q = { .tag = 1, .timeout_ms = PATIENCE_MS, .needs_link = true };

	if (!has_leader_to_tell(t) || (t->shares == 0 && (child_stop || child_retire)))
		return ST_NOT_LEADER;
	do {
		RouteAnswer answer = { 0 };

		if (t->request.len == 0)
			KV_TRY(make_request(t));
		q.bytes = slice_buf(&t->request);
		KV_TRY(route_ask(&resp_client(t->agent)->router, ROUTE_LEADER, &q, &answer));
		KV_TRY(take_answer(t, answer.bytes));
	} while (t->lost || has_news(t));
	return ST_OK;
}

static void
free_tally(Tally *t)
{
	give_up(t);
	for (int kind = 0; kind < SUBSCRIPTION_KINDS; kind++)
		key_table_free(&t->counts[kind]);
	list_node_remove(&t->all);
	free(t);
}

/* Runs the tally's agent. A new leader and a reload both bring a new link, so they cause a request at once. */
static void
run_tally_agent(Client *agent, void *tally)
{
	Tally *t = tally;

	if (has_news(t) || clock_mono_ns() >= t->due_ns ||
		(agent->pool.woken & (WOKEN_ROLE | WOKEN_SIGNAL)) != 0) {
		Status st = tell_leader(t);

		if (st == ST_PARKED)
			return;
		t->due_ns =
			clock_mono_ns() +
			(change_source()->is_polled && (st == ST_TIMEOUT || !has_leader_to_tell(t)) ? MS_NS : REPEAT_NS);
		if (st != ST_OK)
			give_up(t);
	}
	if (t->shares == 0)
		free_tally(t);
	else
		(void) client_park(agent, (Park){ .on = PARK_TIME, .until_ns = t->due_ns });
}

/* ---- its clients */

static bool
is_of_my_login(const Tally *t)
{
	return identity_same(&t->agent->identity, identity(), false);
}

/* Finds or creates the tally for my_client's login. Returns NULL if memory is short. */
static Tally *
find_tally(void)
{
	Tally *t;

	for (ListNode *at = tallies.next; at != &tallies; at = at->next)
		if (is_of_my_login(OWNER_OF(at, Tally, all)))
			return OWNER_OF(at, Tally, all);
	t = calloc(1, sizeof *t);
	if (t == NULL || proc_random(&t->id, sizeof t->id) != ST_OK ||
		(t->agent = agent_new(run_tally_agent, t)) == NULL) {
		free(t);
		return NULL;
	}
	for (int kind = 0; kind < SUBSCRIPTION_KINDS; kind++) {
		t->counts[kind].entry_size = sizeof(Count);
		t->changed[kind].entry_size = sizeof(Slice);
	}
	list_node_init(&t->waiting);
	list_node_init(&t->asked);
	list_node_append(&tallies, &t->all);
	return t;
}

Status
tally_join(TallyShare *s)
{
	*s = (TallyShare){ .tally = find_tally(), .client = my_client };
	if (s->tally == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for a subscription");
	list_node_init(&s->waits);
	s->tally->shares++;
	return ST_OK;
}

bool
tally_fits(const TallyShare *s)
{
	return s->tally != NULL && is_of_my_login(s->tally);
}

void
tally_leave(TallyShare *s)
{
	if (s->tally == NULL)
		return;
	list_node_remove(&s->waits);
	s->tally->shares--;
	agent_wake(s->tally->agent);
	*s = (TallyShare){ 0 };
}

Status
tally_add(TallyShare *s, SubscriptionKind kind, Slice name)
{
	Count *count = key_table_entry(&s->tally->counts[kind], name);

	if (count == NULL)
		return ST_OUT_OF_MEMORY;
	count->subscribers++;
	record_change(s->tally, kind, name);
	agent_wake(s->tally->agent);
	return ST_OK;
}

void
tally_subtract(TallyShare *s, SubscriptionKind kind, Slice name)
{
	Count *count = key_table_find(&s->tally->counts[kind], name);

	if (--count->subscribers == 0)
		key_table_remove(&s->tally->counts[kind], count);
	record_change(s->tally, kind, name);
	agent_wake(s->tally->agent);
}

Status
tally_await(TallyShare *s, Lsn *position)
{
	uint64_t now = clock_mono_ns();

	if (s->until_ns == 0) {
		s->until_ns = now + PATIENCE_MS * MS_NS;
		s->position = 0;
		s->refused = false;
		list_node_append(&s->tally->waiting, &s->waits);
		agent_wake(s->tally->agent);
	}
	if (!list_node_is_alone(&s->waits) && now < s->until_ns)
		return client_park(s->client, (Park){ .on = PARK_LINK, .until_ns = s->until_ns });
	list_node_remove(&s->waits);
	s->until_ns = 0;
	*position = s->position;
	return s->refused ? resp_channels_full() : ST_OK;
}
