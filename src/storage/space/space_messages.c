/*
 * space_messages.c - tells the operator what a new plan changes. Runs in the WAL writer.
 */
#include <inttypes.h>

#include "common/elog.h"
#include "common/integer.h"
#include "kvstore_internal.h"

#define REPEAT_MS 60000

static uint64_t
mb_for_writes(const SpacePlan *p)
{
	return p->room[ROOM_WRITES] > 0 ? (uint64_t) p->room[ROOM_WRITES] >> 20 : 0;
}

static bool
gives_way(const SpacePlan *p, ClaimKind kind)
{
	return (p->giving_way & claim_bit(kind)) != 0;
}

static void
tell_of_refusals(const SpacePlan *last, const SpacePlan *p)
{
	if (p->level == SPACE_FULL && last->level != SPACE_FULL)
		elog(LOG_LEVEL_WARNING,
			 "%" PRIu64 " MB free on the data directory's file system, %" PRIu64
			 " MB needed (disk_reserve and memtables): writes are refused, deletes and reads go on",
			 p->free >> 20, p->needed >> 20);
	else if (p->level != SPACE_FULL && last->level == SPACE_FULL)
		elog(LOG_LEVEL_LOG, "%" PRIu64 " MB free again: writes go on", p->free >> 20);
}

/* Returns the oldest log that was kept for the copies that are under way or have just ended, or CLAIM_NO_LOG. */
static Lsn
copy_began_at(const SpaceFacts *f)
{
	static Lsn began = CLAIM_NO_LOG;
	static uint64_t until_ms;

	if (f->claim[CLAIM_JOINER].from != CLAIM_NO_LOG)
		until_ms = f->now_ms + SPACE_RELEASE_MS;
	began = f->now_ms < until_ms ? min_u64(began, f->claim[CLAIM_JOINER].from) : CLAIM_NO_LOG;
	return began;
}

/* A shortage can end and return many times a minute, so a claim's loss is told only once in REPEAT_MS. */
static bool
is_news(const SpacePlan *p, ClaimKind kind)
{
	static uint64_t silent_until_ms[CLAIM_KINDS];

	if (!gives_way(p, kind) || p->now_ms < silent_until_ms[kind])
		return false;
	silent_until_ms[kind] = p->now_ms + REPEAT_MS;
	return true;
}

/* Warns if log files below `end` may go that a claim needs. */
static void
tell_of_log(const SpaceFacts *f, const SpacePlan *p, ClaimKind kind, Lsn end, const char *for_whom)
{
	Lsn first = max_u64(f->claim[kind].from, f->first);

	end = min_u64(f->flushed, end) / f->segment * f->segment;
	if (first < end && is_news(p, kind))
		elog(LOG_LEVEL_WARNING,
			 "only %" PRIu64 " MB are left for writes, so this node releases the %" PRIu64
			 " MB of log that it kept for %s",
			 mb_for_writes(p), (end - first + MB - 1) >> 20, for_whom);
}

static void
tell_of_copy(const SpacePlan *last, const SpacePlan *p)
{
	if (!gives_way(p, CLAIM_JOINER) || gives_way(last, CLAIM_JOINER))
		return;
	if (p->copy_is_too_slow_until_ms != last->copy_is_too_slow_until_ms)
		elog(LOG_LEVEL_WARNING,
			 "another node copies so slowly that the %" PRIu64
			 " MB that are left would hold the writers at %" PRIu64
			 " kB a second, so this node releases the log and tables that it kept for that copy. Add disk "
			 "space "
			 "here, give that node a faster link, or write less until it has joined",
			 mb_for_writes(p), last->write_rate / 1000);
	else
		elog(LOG_LEVEL_WARNING,
			 "only %" PRIu64
			 " MB are left for writes, so this node releases the log and tables that it kept for "
			 "another node's copy. Add disk space here, or write less until that node has joined",
			 mb_for_writes(p));
}

/* Warns once for each copy or backup, when a writer has first paused for it. */
static void
tell_of_slowing(const SpacePlan *last, const SpacePlan *p)
{
	static bool has_warned;

	has_warned &= p->copy.is_under_way || p->backup.is_under_way;
	if (has_warned || last->set_aside == 0 || last->write_rate == 0 || p->paused_ms == last->paused_ms)
		return;
	has_warned = true;
	elog(LOG_LEVEL_WARNING,
		 "%" PRIu64 " MB are left for writes, so this node slows fast writers until %s. Add disk space here "
		 "to avoid that",
		 mb_for_writes(p),
		 last->copy.set_aside != 0 ? "another node has copied its data" : "a backup has ended");
}

void
space_tell(const SpaceFacts *f, const SpacePlan *last, const SpacePlan *plan)
{
	tell_of_slowing(last, plan);
	/* A member that copies the tables counts as absent, too, but the log for its copy stays. */
	tell_of_log(f, plan, CLAIM_ABSENT, copy_began_at(f),
				"an absent member, which may have to copy all tables");
	tell_of_log(f, plan, CLAIM_FOLLOWER, CLAIM_NO_LOG,
				"a lagging follower, which may have to copy all tables");
	tell_of_log(f, plan, CLAIM_ARCHIVE, f->claim[CLAIM_ARCHIVE].from != 0 ? CLAIM_NO_LOG : 0,
				"an archive, which may get a gap. Add disk space, or delete keys");
	tell_of_copy(last, plan);
	tell_of_refusals(last, plan);
}
