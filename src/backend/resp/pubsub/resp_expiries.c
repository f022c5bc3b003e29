/*
 * resp_expiries.c - keeps the journals of recent expiries (resp_expiries.h). Runs in a leader's pool backend.
 *
 * A journal has a feed of its own (storage/changes.h), which checks no permission: each request does that for its own
 * events. A background task (an *agent*, backend/agent.h) keeps the feed near the end of the log, and frees the journal
 * when it is no longer used.
 */
#include "resp_expiries.h"

#include <stdlib.h>

#include "backend/agent.h"
#include "backend/counters.h"
#include "backend/events.h"
#include "backend/park.h"
#include "common/config.h"
#include "common/list_node.h"
#include "common/proto.h"
#include "ipc/childsig.h"
#include "ipc/stop_point.h"
#include "port/clock.h"
#include "replication/replstate.h"
#include "storage/shard.h"
#include "storage/wait.h"

/* A journal drops its oldest events beyond this many bytes. */
#define JOURNAL_BYTES ((size_t) 4 << 20)
#define JOURNALS_MAX 8
/* An unused journal stays this long, so that clients which come and go cause no new scan. */
#define UNUSED_NS (MS_NS * 1000 * 3600)
#define ADVANCE_NS (1000 * MS_NS)
/* In a kept version, this bit marks an expiry that follows its write, whose deadline was in the past. */
#define FOLLOWS_WRITE (UINT64_C(1) << 63)

typedef struct ExpiryJournal {
	ListNode all;
	Client *agent;
	ScopePrefix keys;
	/* The source of the events, or NULL once the journal is closed. */
	Feed *feed;
	/* The events, as scope_put_event() encodes them. The version of each is its revision. */
	ByteQueue events;
	/* The bytes that were dropped before `events`. */
	uint64_t dropped;
	/* The journal has all events from this cursor on. */
	uint64_t floor;
	/* The revision of the last event that was no expiry. */
	uint64_t written;
	/* The cursor and the offset at which the last reader has joined. The next one usually begins just after that. */
	uint64_t joined_cursor, joined_at;
	/* The keys that were scanned since the feed last had nothing to read. */
	uint64_t scanned;
	size_t readers;
	uint64_t used_ns;
} ExpiryJournal;

/* The open journals, with the newest first. */
static ListNode journals = { &journals, &journals };

static bool
covers(const ScopePrefix *wide, const ScopePrefix *narrow)
{
	return slice_has_prefix(slice_of(narrow->bytes, narrow->len), slice_of(wide->bytes, wide->len));
}

/* Frees the journal's contents. Its agent frees the rest when the last reader has left. */
static void
close_journal(ExpiryJournal *j)
{
	if (j->feed == NULL)
		return;
	changes_close(j->feed);
	j->feed = NULL;
	buf_free(&j->events.bytes);
	list_node_remove(&j->all);
	agent_wake(j->agent);
}

/* Decodes the event at this offset of ExpiryJournal.events. Returns its length, or 0 at the end. */
static size_t
event_at(const ExpiryJournal *j, size_t offset, Event *e)
{
	Slice rest = slice_after(queue_bytes(&j->events), offset);
	Reader r = reader_of(rest.data, rest.len);

	if (rest.len == 0 || !scope_take_event(&r, e))
		return 0;
	e->revision = e->entry.version & ~FOLLOWS_WRITE;
	return rest.len - reader_left(&r);
}

/* An EventVisit that adds an expiry to the journal. */
static Status
keep_event(void *journal, const Event *e)
{
	ExpiryJournal *j = journal;
	Event kept = *e;

	if (e->kind != EVENT_EXPIRE) {
		j->written = e->revision;
		return ST_OK;
	}
	kept.entry.version = e->revision | (e->revision == j->written ? FOLLOWS_WRITE : 0);
	KV_TRY(scope_put_event(&j->events.bytes, &kept, WANTS_VERSIONS));
	while (queue_bytes(&j->events).len > JOURNAL_BYTES) {
		size_t len = event_at(j, 0, &kept);

		j->floor = kept.revision + 1;
		j->dropped += len;
		queue_drop(&j->events, len);
	}
	return ST_OK;
}

static bool
is_scanning(const ExpiryJournal *j)
{
	return j->scanned > FEED_SCAN_STEP;
}

/* Reads a page of the log below `until`, and returns true if there is more. A failure closes the journal. */
static bool
read_page(ExpiryJournal *j, Lsn until)
{
	FeedPage page;

	if (j->feed == NULL)
		return false;
	if (is_scanning(j) && stop_point_skips("expiry-scan"))
		return true;
	if (changes_read(j->feed, until, NULL, keep_event, j, &page) != ST_OK) {
		close_journal(j);
		return false;
	}
	count_watch_page(0, page.scanned, false);
	j->scanned = page.more ? j->scanned + page.scanned : 0;
	return page.more;
}

static void
run_journal_agent(Client *agent, void *journal)
{
	ExpiryJournal *j = journal;
	uint64_t now = clock_mono_ns();

	if (child_stop || child_retire || !replstate_may_lead() ||
		(j->readers == 0 && now >= j->used_ns + UNUSED_NS))
		close_journal(j);
	if (j->feed == NULL && j->readers == 0)
		free(j);
	else if (read_page(j, kvstore_applied()))
		(void) client_park(agent, (Park){ .on = PARK_ITERATION });
	else
		(void) client_park(agent, (Park){ .on = PARK_TIME, .until_ns = now + ADVANCE_NS });
}

/* A FeedRangeVisit that adds a range to a feed. */
static Status
add_range(void *feed, const FeedRange *range)
{
	return changes_add(feed, range, NULL, NULL);
}

/* Returns a new journal, or NULL if memory is short. */
static ExpiryJournal *
open_journal(const ScopePrefix *keys, uint64_t cursor)
{
	const FeedOptions o = { .flags = FEED_KEYS_ONLY | FEED_NEVER_EXPAND | FEED_BARE_PUTS,
							.cursor = cursor,
							.page_bytes = PROTO_PAGE_DEFAULT,
							.page_ns = CLIENT_BUDGET_NS,
							.deadline_bytes = (size_t) config.watch_memory,
							.shards = FEED_OWN };
	ExpiryJournal *j = calloc(1, sizeof *j);
	Status st = ST_OK;

	if (j == NULL || changes_open(&o, &j->feed) != ST_OK) {
		free(j);
		return NULL;
	}
	for (int space = KEYSPACE_USER; space <= KEYSPACE_LAST && st == ST_OK; space++)
		st = resp_visit_prefix((uint8_t) space, slice_of(keys->bytes, keys->len), false, add_range, j->feed);
	if (st != ST_OK || (j->agent = agent_new(run_journal_agent, j)) == NULL) {
		changes_close(j->feed);
		free(j);
		return NULL;
	}
	j->keys = *keys;
	j->floor = cursor;
	list_node_append(journals.next, &j->all);
	return j;
}

static ExpiryJournal *
find_journal(const ScopePrefix *keys)
{
	for (ListNode *at = journals.next; at != &journals; at = at->next)
		if (covers(&OWNER_OF(at, ExpiryJournal, all)->keys, keys))
			return OWNER_OF(at, ExpiryJournal, all);
	return NULL;
}

static int
count_journals(void)
{
	int n = 0;

	for (ListNode *at = journals.next; at != &journals; at = at->next)
		n++;
	return n;
}

/*
 * Makes room for a journal of this prefix, which replaces those that it covers. If there are too many, it replaces all,
 * and *keys is set to the empty prefix.
 */
static void
close_narrower_journals(ScopePrefix *keys)
{
	int others = 0;

	for (ListNode *at = journals.next; at != &journals; at = at->next)
		others += !covers(keys, &OWNER_OF(at, ExpiryJournal, all)->keys);
	if (others >= JOURNALS_MAX)
		*keys = (ScopePrefix){ .used = 1 };
	for (ListNode *at = journals.next, *next; at != &journals; at = next) {
		next = at->next;
		if (covers(keys, &OWNER_OF(at, ExpiryJournal, all)->keys))
			close_journal(OWNER_OF(at, ExpiryJournal, all));
	}
}

bool
expiries_join(ExpiryReader *r, const ScopePrefix *keys, uint64_t cursor)
{
	ExpiryJournal *j = find_journal(keys);
	ScopePrefix wanted = *keys;
	size_t offset = 0;
	Event e;

	if (j == NULL && !child_stop && !child_retire) {
		close_narrower_journals(&wanted);
		j = open_journal(&wanted, cursor);
	}
	/* After a failover, the asker that comes first need not have the oldest cursor. */
	if (j != NULL && cursor < j->floor && j->dropped == 0 && count_journals() < JOURNALS_MAX)
		j = open_journal(&j->keys, cursor);
	if (j == NULL || cursor < j->floor)
		return false;
	if (cursor >= j->joined_cursor && j->joined_at > j->dropped)
		offset = j->joined_at - j->dropped;
	for (size_t len; (len = event_at(j, offset, &e)) > 0 && e.revision < cursor;)
		offset += len;
	*r = (ExpiryReader){ j, j->dropped + offset };
	j->joined_cursor = cursor;
	j->joined_at = r->at;
	j->readers++;
	return true;
}

void
expiries_leave(ExpiryReader *r)
{
	if (r->journal == NULL)
		return;
	r->journal->readers--;
	r->journal->used_ns = clock_mono_ns();
	if (r->journal->feed == NULL)
		agent_wake(r->journal->agent);
	*r = (ExpiryReader){ 0 };
	wait_set_time(0);
}

bool
expiries_advance(ExpiryReader *r, uint64_t *position)
{
	ExpiryJournal *j = r->journal;
	Lsn until = kvstore_applied();

	*position = read_page(j, until) ? 0 : until;
	if (j->feed == NULL || r->at < j->dropped)
		return false;
	if (*position != 0)
		wait_set_time(changes_due(j->feed));
	return true;
}

bool
expiries_are_scanned(const ExpiryReader *r)
{
	return r->journal != NULL && r->journal->feed != NULL && is_scanning(r->journal);
}

Status
expiries_read(ExpiryReader *r, uint64_t revision, bool before_write, EventVisit visit, void *arg)
{
	const ExpiryJournal *j = r->journal;
	Event e;

	for (size_t len; j != NULL && (len = event_at(j, r->at - j->dropped, &e)) > 0; r->at += len) {
		if (e.revision >= revision && !(before_write && e.entry.version == revision))
			break;
		e.entry.version = e.revision;
		KV_TRY(visit(arg, &e));
	}
	return ST_OK;
}
