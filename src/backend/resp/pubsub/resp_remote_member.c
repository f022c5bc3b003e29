/*
 * resp_remote_member.c - hands the events of a stream to the clients that share it (resp_remote_member.h).
 *
 * A cache is told at once. A subscriber's events wait in its inbox (resp_inbox.h) until the client runs.
 */
#include "resp_remote_member.h"

#include "backend/agent.h"
#include "backend/work.h"
#include "common/elog.h"
#include "resp_feed.h"

/* The output after which a subscriber's further events stay in its inbox for the next iteration. */
#define DELIVERY_BYTES 65536

void
remote_wake_member(const Remote *m)
{
	resp_feed_hurry(m->client);
	if (m->client->client.pooled)
		agent_wake(&m->client->client);
}

void
remote_record_gap(Remote *m, uint16_t shard)
{
	m->has_gap = true;
	m->gap_shard = shard;
	remote_wake_member(m);
}

void
remote_empty_inbox(Remote *m)
{
	inbox_free(&m->inbox);
	work_keep_queued(&m->memory, 0);
	m->client->client.pool.inbox_bytes = 0;
}

/*
 * Counts the inbox for user_memory. Beyond that limit, a client that does not read loses its messages, and is closed.
 * REQUIRES that my_client has the login of the member's audience.
 */
static void
count_inbox(Remote *m)
{
	Client *c = &m->client->client;

	if (!c->pooled || !c->pool.congested)
		return;
	c->pool.inbox_bytes = m->inbox.memory;
	work_keep_queued(&m->memory, m->inbox.memory);
	if (work_check_queued(m->memory) == ST_OK)
		return;
	elog(LOG_LEVEL_WARNING, "closing a subscriber of user \"%s\" that reads no message: %s", identity()->user,
		 status_detail());
	remote_empty_inbox(m);
	remote_record_gap(m, 0);
}

/* Gives a member the events of an answer that it wants. Consecutive ones enter its inbox together. */
static void
hand_out(Remote *m, SharedBytes *answer)
{
	Reader events = reader_of(answer->bytes.data, answer->bytes.len);
	Slice wanted = slice_of(events.p, 0);
	bool has_news = false;
	Event e;

	while (!m->has_gap && reader_left(&events) > 0) {
		if (!scope_take_event(&events, &e) || m->inbox.bytes + wanted.len > CHANGES_BYTES_MAX) {
			remote_record_gap(m, 0);
			break;
		}
		if (scope_has(&m->scope, &e) && (m->may_want == NULL || m->may_want(m->client, &e))) {
			if (m->invalidate == NULL || m->defers) {
				wanted.len = (size_t) (events.p - wanted.data);
				continue;
			}
			has_news |= m->invalidate(m->client, &e);
		}
		m->has_gap = inbox_add(&m->inbox, answer, wanted) != ST_OK;
		wanted = slice_of(events.p, 0);
	}
	m->has_gap |= inbox_add(&m->inbox, answer, wanted) != ST_OK;
	if (has_news || m->has_gap || m->inbox.bytes > 0)
		remote_wake_member(m);
}

bool
remote_hand_out(const ListNode *members, Slice events)
{
	SharedBytes *answer = shared_bytes_new(events);
	size_t sharers = 0, slow_sharers = 0;

	if (answer == NULL)
		return false;
	for (ListNode *at = members->next; at != members; at = at->next) {
		Remote *m = OWNER_OF(at, Remote, members);

		hand_out(m, answer);
		sharers += m->inbox.has_uncounted;
		slow_sharers += m->inbox.has_uncounted && m->client->client.pool.congested;
	}
	/* The answer stays in memory for the clients that do not read, so they count for all of it. */
	for (ListNode *at = members->next; at != members; at = at->next) {
		Remote *m = OWNER_OF(at, Remote, members);

		inbox_count_share(&m->inbox, answer, m->client->client.pool.congested ? slow_sharers : sharers);
		count_inbox(m);
	}
	shared_bytes_release(answer);
	return true;
}

/* Calls `visit` for the events in the inbox, or with `is_paced` until the client has enough output. */
static Status
deliver_inbox(Remote *m, bool is_paced, EventVisit visit, void *arg)
{
	const Client *c = &m->client->client;
	Status st = ST_OK;

	if (m->inbox.bytes == 0)
		return ST_OK;
	(void) permissions_refresh();
	while (st == ST_OK && m->inbox.bytes > 0 &&
		   !(is_paced && (c->out.len >= DELIVERY_BYTES || c->pool.congested))) {
		Event e;
		SharedBytes *shared = inbox_take(&m->inbox, &e);

		m->delivering = is_paced && c->send_shared != NULL ? shared : NULL;
		st = visit(arg, &e);
		m->delivering = NULL;
		shared_bytes_release(shared);
	}
	if (st != ST_OK)
		remote_record_gap(m, 0);
	if (st != ST_OK || m->inbox.bytes == 0) {
		remote_empty_inbox(m);
		return st;
	}
	m->client->client.pool.inbox_bytes = m->inbox.memory;
	if (m->memory != NULL)
		work_keep_queued(&m->memory, m->inbox.memory);
	resp_feed_hurry(m->client);
	return ST_OK;
}

Status
remote_deliver(Remote *m, EventVisit visit, void *arg)
{
	return deliver_inbox(m, false, visit, arg);
}

Status
remote_deliver_some(Remote *m, EventVisit visit, void *arg)
{
	const Client *c = &m->client->client;

	return deliver_inbox(m, c->pooled && c->withholds == 0, visit, arg);
}
