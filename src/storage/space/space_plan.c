/*
 * space_plan.c - divides the disk among the claims. Pure. README.md has the order of giving way, and the reasons.
 *
 * Writes need room twice: for the log now, and for a table later. So they are refused while less is free than
 * disk_reserve and the log that is not in tables yet, which is before anything fails. What is free beyond that is the
 * *room for writes*, and every decision here is about it.
 */
#include "space_plan.h"

#include "common/integer.h"

/* Space is short below this part of disk_reserve. As much of the reserve may be borrowed for a moment. */
#define SHORT_PART 2
/* Space is tight below this part of it. */
#define TIGHT_PART 4
/* The last claims give way at this part of the tight bytes. Slowed writers need about 15 seconds to get there. */
#define LAST_PART 16
/* Refusals end only with this part of a memtable to spare, so that they do not flicker. */
#define RECOVERED_PART 4
/* Absent members may keep log up to this part of the data. The log is not compressed, so that is fewer keys. */
#define DATA_PART 2
/* A copy or a backup first sets aside this share of the room for writes. */
#define ASIDE_SHARE 0.75
/* A copy may go on while this part of the room that it found is left. So a nearly full cluster can be joined. */
#define COPY_LEFT_PART 4
/* A copy gives way if writers have spent HELD_MS below HELD_RATE. A quarter of the time that passes is forgiven. */
#define HELD_RATE 250000
#define HELD_MS 15000
#define FORGIVEN_PART 4
/* The work that frees space needs no more than this, however large disk_reserve is. */
#define FREEING_BYTES (UINT64_C(1) << 30)
#define TRICKLE_PART 8
/* No writer pauses for longer at a time (storage/throttle.c). */
#define PAUSE_MAX_MS 1000

static uint64_t
less(uint64_t a, uint64_t b)
{
	return a > b ? a - b : 0;
}

static uint64_t
positive(int64_t n)
{
	return n > 0 ? (uint64_t) n : 0;
}

const char *
space_claim_name(ClaimKind kind)
{
	static const char *const names[CLAIM_KINDS] = {
		[CLAIM_RECENT_LOG] = "recent_log", [CLAIM_HISTORY] = "history",
		[CLAIM_ABSENT] = "absent",         [CLAIM_JOINER] = "copy",
		[CLAIM_RECALL] = "recall",         [CLAIM_BACKUP] = "backup",
		[CLAIM_FOLLOWER] = "follower",     [CLAIM_ARCHIVE] = "archive",
		[CLAIM_READER] = "reader",         [CLAIM_FLUSH] = "flush",
		[CLAIM_COMPACTION] = "compaction", [CLAIM_LARGE_WRITE] = "large_write",
	};

	return names[kind];
}

/* ---- the log */

/* A member that finds its log gone has to copy all tables. So the bound grows with the data, unless it was set. */
static uint64_t
absent_bound(const SpaceFacts *f, const SpacePlan *p)
{
	return f->keep_max_is_set ? f->keep_max
							  : max_u64(f->keep_max, min_u64(f->data / DATA_PART, p->absent_share));
}

/* Returns where the log begins that a claim gets, within its bound. */
static Lsn
granted_from(const SpaceFacts *f, const SpacePlan *p, ClaimKind kind)
{
	uint64_t most = UINT64_MAX;

	if (kind == CLAIM_FOLLOWER || kind == CLAIM_ARCHIVE)
		most = f->keep_max;
	else if (kind == CLAIM_ABSENT)
		most = absent_bound(f, p);
	return max_u64(f->claim[kind].from, less(f->written, most));
}

/* Returns the first log file that is needed, if the claims of these bits keep none. */
static Lsn
floor_without(const SpaceFacts *f, const SpacePlan *p, uint64_t bits)
{
	Lsn floor = f->flushed;

	for (ClaimKind kind = 0; kind < CLAIM_KINDS; kind++)
		if ((bits & claim_bit(kind)) == 0)
			floor = min_u64(floor, granted_from(f, p, kind));
	return max_u64(floor / f->segment * f->segment, f->first);
}

/* History has readers, so its log stays until it has moved its own claim. That includes the part for recalls. */
static uint64_t
claims_without_log(const SpacePlan *p)
{
	return (p->giving_way & ~claim_bit(CLAIM_HISTORY)) | claim_bit(CLAIM_RECALL);
}

Lsn
space_plan_log_floor(const SpaceFacts *facts, const SpacePlan *plan)
{
	return floor_without(facts, plan, claims_without_log(plan));
}

static uint64_t
log_kept_by(const SpaceFacts *f, const SpacePlan *p, ClaimKind kind)
{
	return less(f->flushed, max_u64(granted_from(f, p, kind), f->first));
}

/* ---- copies and backups */

/* A running compaction's bytes are not lost yet. But they are when it ends, if the transfer has links to its inputs. */
static Transfer
follow_transfer(Transfer t, bool exists, const SpaceFacts *f, const SpacePlan *p)
{
	int64_t room = p->room[ROOM_WRITES] + (int64_t) f->claim[CLAIM_COMPACTION].bytes;

	if (f->now_ms < t.gives_way_until_ms) {
		t.lost = min_u64(t.lost, positive(t.most_room - room));
		return t;
	}
	if (!exists || t.gives_way_until_ms != 0)
		return (Transfer){ .is_under_way = exists, .most_room = room };
	/* A new one has begun since the last plan, and finds that plan's room here. */
	t.is_under_way = true;
	t.most_room = t.most_room > room ? t.most_room : room;
	t.lost = (uint64_t) (t.most_room - room);
	return t;
}

/*
 * Sets room aside in proportion to what is still missing. So writers get it at the pace of the transfer, and it lasts
 * to the end, whatever that pace is. `kept` is the share that stays even then. Room that is gone all the same is not
 * taken from the writers again, but lowers the budget.
 */
static void
set_room_aside(Transfer *t, bool may_slow, uint64_t missing, double kept, uint64_t room)
{
	double left, share;

	if (!may_slow || t->gives_way_until_ms != 0) {
		t->budget = t->set_aside = t->most_missing = 0;
		return;
	}
	t->most_missing = max_u64(t->most_missing, missing);
	left = t->most_missing > 0 ? (double) missing / (double) t->most_missing : 1;
	share = ASIDE_SHARE * (kept + (1 - kept) * left);
	t->budget = max_u64(t->budget, room);
	if ((double) t->budget * share > (double) room)
		t->budget = (uint64_t) ((double) room / share);
	t->set_aside = (uint64_t) ((double) t->budget * share);
}

static uint64_t
copy_gives_way_below(const SpacePlan *p)
{
	return max_u64(p->last_bytes, min_u64(p->tight_bytes, positive(p->copy.most_room) / COPY_LEFT_PART));
}

/* Returns true if a copy is so slow that the writers would have to wait for all of it at nearly their lowest rate. */
static bool
holds_writers_too_long(const SpaceFacts *f, const SpacePlan *last, SpacePlan *p)
{
	uint64_t passed = less(f->now_ms, last->now_ms);
	bool is_held = last->copy.set_aside > 0 && last->write_rate != 0 && last->write_rate < HELD_RATE;
	/* A pause is counted at once, but lasts for several plans. */
	uint64_t pauses = last->pause_left_ms + less(f->paused_ms, last->paused_ms);

	p->pause_left_ms = min_u64(less(pauses, passed), PAUSE_MAX_MS);
	p->held_ms = last->held_ms + (is_held ? min_u64(passed, pauses) : 0);
	p->held_ms = last->copy.is_under_way || f->now_ms < p->next_copy_until_ms
					 ? less(p->held_ms, passed / FORGIVEN_PART)
					 : 0;
	if (p->held_ms < HELD_MS || !p->copy.is_under_way)
		return false;
	p->held_ms = 0;
	p->copy_is_too_slow_until_ms = f->now_ms + SPACE_NEXT_COPY_MS;
	return true;
}

/* ---- who gives way */

static void
give_way(SpacePlan *p, ClaimKind kind)
{
	Transfer *t = kind == CLAIM_JOINER ? &p->copy : kind == CLAIM_BACKUP ? &p->backup : nullptr;

	p->giving_way |= claim_bit(kind);
	if (t != nullptr && t->is_under_way && t->gives_way_until_ms == 0)
		t->gives_way_until_ms = p->now_ms + SPACE_RELEASE_MS;
	if (kind == CLAIM_JOINER && t->gives_way_until_ms != 0)
		p->next_copy_until_ms = t->gives_way_until_ms + SPACE_RELEASE_MS;
}

/* Returns the room that is lost to the copy or the backup that gives way. Both may have links to the same files. */
static uint64_t
lost_to_transfers(const SpacePlan *p)
{
	return max_u64((p->giving_way & claim_bit(CLAIM_JOINER)) != 0 ? p->copy.lost : 0,
				   (p->giving_way & claim_bit(CLAIM_BACKUP)) != 0 ? p->backup.lost : 0);
}

/* Returns the bytes that are about to return from the claims that give way so far. */
static uint64_t
returning_bytes(const SpaceFacts *f, const SpacePlan *last, const SpacePlan *p)
{
	/* Log that has not gone after so long is held by somebody who does not let it go. */
	bool is_stuck = f->now_ms - p->released_ms >= SPACE_RELEASE_MS;
	uint64_t bytes =
		less(floor_without(f, p, p->giving_way), is_stuck ? floor_without(f, p, last->giving_way) : f->first);

	return max_u64(bytes, lost_to_transfers(p));
}

/* Returns the room for writes with what is about to return. Counting on more could use up the reserve. */
static int64_t
expected_room(const SpaceFacts *f, const SpacePlan *p)
{
	uint64_t borrowed = f->claim[CLAIM_COMPACTION].bytes + f->claim[CLAIM_FLUSH].bytes + p->returning;

	return p->room[ROOM_WRITES] + (int64_t) min_u64(borrowed, f->reserve / SHORT_PART);
}

/* A member also needs the log since its tables. */
static uint64_t
missing_from_copy(const SpaceFacts *f)
{
	return f->claim[CLAIM_JOINER].bytes + less(f->written, f->claim[CLAIM_JOINER].from);
}

static bool
is_nearly_copied(const SpaceFacts *f, const SpacePlan *p)
{
	return missing_from_copy(f) < p->copy.most_missing / COPY_LEFT_PART;
}

static bool
has_to_give_way(const SpaceFacts *f, const SpacePlan *p, ClaimKind kind)
{
	int64_t expected = p->level == SPACE_FULL ? -1 : expected_room(f, p);

	if (kind <= CLAIM_HISTORY)
		return true;
	if (kind == CLAIM_ABSENT)
		return expected < (int64_t) p->tight_bytes;
	/* A copy that has taken nothing stays, because a full cluster may need that member to delete anything. */
	if (kind == CLAIM_JOINER)
		return expected < (int64_t) (is_nearly_copied(f, p) ? p->last_bytes : copy_gives_way_below(p)) &&
			   max_u64(p->copy.lost, log_kept_by(f, p, kind)) > p->last_bytes;
	return expected < (int64_t) p->last_bytes;
}

/* Returns true while a copy or a backup is releasing its files, and the reserve can bridge that. */
static bool
awaits_transfer(const SpaceFacts *f, const SpacePlan *p)
{
	return lost_to_transfers(p) > p->last_bytes &&
		   p->room[ROOM_WRITES] > -(int64_t) (f->reserve / SHORT_PART);
}

/* Each claim gives way only if those before it free too little, and writes are refused only if all of them do. */
static void
choose_who_gives_way(const SpaceFacts *f, const SpacePlan *last, SpacePlan *p)
{
	if (last->level < SPACE_TIGHT || f->first != last->first ||
		floor_without(f, p, last->giving_way) == f->first)
		p->released_ms = f->now_ms;
	if (p->copy.gives_way_until_ms != 0 || holds_writers_too_long(f, last, p))
		give_way(p, CLAIM_JOINER);
	if (p->level < SPACE_TIGHT)
		return;
	for (ClaimKind kind = 0; kind < CLAIM_READER; kind++) {
		if (has_to_give_way(f, p, kind))
			give_way(p, kind);
		p->returning = returning_bytes(f, last, p);
	}
	if (expected_room(f, p) < 0 && !awaits_transfer(f, p))
		p->level = SPACE_FULL;
}

/* ---- what follows from that */

static SpaceLevel
level_of_room(const SpaceFacts *f, const SpacePlan *last, const SpacePlan *p)
{
	int64_t room = p->room[ROOM_WRITES];

	if (last->level == SPACE_FULL && room < (int64_t) (f->flush_size / RECOVERED_PART))
		return SPACE_FULL;
	if (room < (int64_t) p->tight_bytes)
		return SPACE_TIGHT;
	return room < (int64_t) (f->reserve / SHORT_PART) ? SPACE_SHORT : SPACE_AMPLE;
}

/*
 * At first, writers may use up what is left in a second. The rate falls with the square of that, so a tenth is still
 * left after ten seconds, which gives a slow disk the time to finish a batch of value files.
 */
uint64_t
space_plan_rate(uint64_t unclaimed, uint64_t tight_bytes)
{
	if (unclaimed >= tight_bytes)
		return 0;
	return max_u64((uint64_t) ((double) unclaimed * (double) unclaimed / (double) tight_bytes),
				   SPACE_RATE_MIN);
}

static void
plan_writers(const SpaceFacts *f, SpacePlan *p)
{
	const Claim *backup = &f->claim[CLAIM_BACKUP];
	uint64_t room = positive(p->room[ROOM_WRITES] + (int64_t) f->claim[CLAIM_COMPACTION].bytes);
	bool slows_for_copy = f->leads && p->copy.is_under_way && f->now_ms >= p->copy_is_too_slow_until_ms;
	bool slows_for_backup = f->leads && backup->bytes > 0;

	/* Half of the room is for the member's restart, and the log that it needs then. */
	set_room_aside(&p->copy, slows_for_copy, missing_from_copy(f), 0.5, room);
	/* Fast writers would leave the next attempt as little room as the one that has given way. */
	if (f->leads && f->now_ms < p->next_copy_until_ms && f->now_ms >= p->copy_is_too_slow_until_ms)
		p->copy.set_aside = max_u64(p->copy.set_aside, (uint64_t) ((double) room * ASIDE_SHARE));
	set_room_aside(&p->backup, slows_for_backup, backup->bytes, 0, room);
	p->are_tables_pinned = f->linked == LINKED_ALL && (slows_for_copy || slows_for_backup);
	p->set_aside = max_u64(p->copy.set_aside, p->backup.set_aside);
	p->unclaimed = less(positive(p->room[ROOM_WRITES]), p->set_aside);
	/* Waiting helps only while something is under way that brings space back. */
	if (p->set_aside > 0 || p->returning > 0 || f->is_freeing || log_kept_by(f, p, CLAIM_RECALL) > 0)
		p->write_rate = space_plan_rate(p->unclaimed, p->tight_bytes);
}

/* The reserve is for what gives space back. Half of it is left alone until writes are refused. */
static int64_t
room_for_compaction(const SpaceFacts *f, const SpacePlan *last, const SpacePlan *p)
{
	int64_t room = (int64_t) f->free - (int64_t) (f->segment + f->unflushed), shared;

	if (last->level == SPACE_FULL)
		return room;
	room -= (int64_t) (f->spare_files + f->reserve / SHORT_PART);
	/* Where the inputs will stay, a compaction cannot borrow, and leaves half of the room to the writers. */
	shared = (p->room[ROOM_WRITES] - (int64_t) copy_gives_way_below(p)) / 2;
	return p->are_tables_pinned && shared < room ? shared : room;
}

/* If other programs have taken some of the space for freeing, a trickle still passes, down to half of that space. */
static int64_t
room_for_rewrites(const SpaceFacts *f, const SpacePlan *p)
{
	uint64_t kept = min_u64(f->reserve / SHORT_PART, FREEING_BYTES);

	return (int64_t) max_u64(less(p->free, kept), less(p->free, kept / 2) / TRICKLE_PART) -
		   (int64_t) f->unflushed;
}

static void
plan_rooms(const SpaceFacts *f, const SpacePlan *last, SpacePlan *p)
{
	p->room[ROOM_REWRITES] = room_for_rewrites(f, p);
	p->room[ROOM_COMPACTION] = room_for_compaction(f, last, p);
	p->room[ROOM_FILES] = (int64_t) f->free - (int64_t) f->reserve;
	p->room[ROOM_NEEDED_FILES] = (int64_t) f->free - (int64_t) (f->reserve / SHORT_PART);
	p->room[ROOM_URGENT_FILES] = (int64_t) f->free - (int64_t) (f->reserve / TIGHT_PART);
	p->room[ROOM_LARGE_WRITE] = (int64_t) (p->free + p->absent_alone + f->written + f->in_tables);
	p->room[ROOM_ONLY_DELETIONS] = (int64_t) (f->reserve / SHORT_PART);
}

static void
list_what_is_kept(const SpaceFacts *f, SpacePlan *p)
{
	for (ClaimKind kind = 0; kind <= CLAIM_READER; kind++)
		p->keeps[kind] = log_kept_by(f, p, kind);
	p->keeps[CLAIM_JOINER] = max_u64(p->keeps[CLAIM_JOINER], p->copy.lost);
	p->keeps[CLAIM_BACKUP] = max_u64(p->keeps[CLAIM_BACKUP], p->backup.lost);
	p->keeps[CLAIM_FLUSH] = f->unflushed;
	p->keeps[CLAIM_COMPACTION] = f->claim[CLAIM_COMPACTION].bytes;
	p->keeps[CLAIM_LARGE_WRITE] = f->claim[CLAIM_LARGE_WRITE].bytes;
	p->next = CLAIM_KINDS;
	for (ClaimKind kind = 0; kind < CLAIM_READER && p->next == CLAIM_KINDS; kind++)
		if (p->keeps[kind] > 0 && (p->giving_way & claim_bit(kind)) == 0)
			p->next = kind;
}

SpacePlan
space_plan(const SpaceFacts *facts, const SpacePlan *last)
{
	const SpaceFacts *f = facts;
	SpacePlan p = { .free = f->free + f->claim[CLAIM_LARGE_WRITE].bytes,
					.needed = f->reserve + f->unflushed,
					/* A small reserve has no room for the table that a flush writes before its log can go. */
					.tight_bytes = f->reserve / TIGHT_PART + (f->flush_size_is_set ? f->flush_size : 0),
					.now_ms = f->now_ms,
					.paused_ms = f->paused_ms,
					.first = f->first,
					.released_ms = last->released_ms,
					.next_copy_until_ms = last->next_copy_until_ms,
					.copy_is_too_slow_until_ms = last->copy_is_too_slow_until_ms };

	p.last_bytes = p.tight_bytes / LAST_PART + 1;
	p.room[ROOM_WRITES] = (int64_t) p.free - (int64_t) p.needed;
	p.level = level_of_room(f, last, &p);
	/* Compactions need room, too. So an absent member gets only half of the room that there would be without it. */
	p.absent_share = (last->absent_alone + positive(expected_room(f, &p))) / 2;
	p.copy = follow_transfer(last->copy, f->claim[CLAIM_JOINER].from != CLAIM_NO_LOG, f, &p);
	p.backup = follow_transfer(
		last->backup, f->claim[CLAIM_BACKUP].bytes > 0 || (f->linked != LINKED_NONE && !p.copy.is_under_way),
		f, &p);
	choose_who_gives_way(f, last, &p);
	/* Unlike a copy, a backup may go on if the shortage ends before it has obeyed. */
	if ((p.giving_way & claim_bit(CLAIM_BACKUP)) == 0)
		p.backup.gives_way_until_ms = 0;
	p.log_floor = space_plan_log_floor(f, &p);
	p.absent_most = (p.giving_way & claim_bit(CLAIM_ABSENT)) != 0 ? 0 : absent_bound(f, &p);
	p.absent_alone = floor_without(f, &p, claims_without_log(&p) | claim_bit(CLAIM_ABSENT)) - p.log_floor;
	plan_writers(f, &p);
	plan_rooms(f, last, &p);
	list_what_is_kept(f, &p);
	return p;
}
