/*
 * disk_report.c - puts a node's account of its disk into a user's words (common/disk_report.h).
 *
 * The node decides the order of the claims, and when each gives way (storage/space/README.md).
 */
#include "common/disk_report.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/integer.h"

typedef enum Level { AMPLE, SHORT, TIGHT, FULL } Level;

typedef struct ClaimWords {
	const char *name, *text, *setting;
	/* What follows if it gives way. */
	const char *cost;
} ClaimWords;

static const ClaimWords claim_words[] = {
	{ "recent_log", "recent log", "wal_keep", "a slow follower may have to copy tables" },
	{ "history", "log for history", "history_retention", "undo and watchers reach back less far" },
	{ "absent", "log for an absent member", "wal_keep_max", "that member may have to copy all tables" },
	{ "copy", "files for a joining member", "", "its copy begins again" },
	{ "recall", "last seconds of history", "", "a failover can leave the outcome of a write unknown" },
	{ "backup", "data for a backup or a tool", "", "that backup or tool has to begin again" },
	{ "follower", "log for a lagging follower", "wal_keep_max", "that follower has to copy all tables" },
	{ "archive", "log for an archive", "wal_keep_max", "the archive has a gap" },
	{ "reader", "log that is being read", "", "" },
	{ "flush", "room for data in memory", "memtable_size", "" },
	{ "compaction", "a running compaction", "", "" },
	{ "large_write", "room for a large write", "", "" },
};

/* A newer server may have further claims. */
static ClaimWords
words_of(const char *name)
{
	for (size_t i = 0; i < sizeof claim_words / sizeof *claim_words; i++)
		if (strcmp(name, claim_words[i].name) == 0)
			return claim_words[i];
	return (ClaimWords){ name, name, "", "it is released" };
}

/* ---- the figures */

static const char *
after(const char *name, const char *prefix)
{
	return strncmp(name, prefix, strlen(prefix)) == 0 ? name + strlen(prefix) : nullptr;
}

/* `rest` is CLAIM or CLAIM.MEMBER. */
static DiskClaim
claim_of(const char *rest, uint64_t bytes)
{
	DiskClaim c = { .bytes = bytes, .turn = TURN_NEVER };
	size_t len = strcspn(rest, ".");

	(void) snprintf(c.name, sizeof c.name, "%.*s", (int) len, rest);
	(void) snprintf(c.member, sizeof c.member, "%s", rest + len + (rest[len] == '.'));
	return c;
}

void
disk_take_figure(DiskFigures *f, const char *name, uint64_t value)
{
	static const char *const names[DISK_NUMBERS] = {
		[DISK_LEVEL] = "disk.space.level",
		[DISK_VOLUME] = "disk.volume",
		[DISK_FREE] = "disk.free",
		[DISK_NEEDED] = "disk.space.needed",
		[DISK_FILES] = "disk.files",
		[DISK_LOG] = "disk.log_files",
		[DISK_DATA] = "disk.space.data",
		[DISK_DEAD] = "disk.values.dead_bytes",
		[DISK_RATE] = "disk.write.rate_limit",
		[DISK_RATE_FOR_SPACE] = "disk.space.write_rate",
		[DISK_ASIDE_FOR_COPY] = "disk.space.set_aside.copy",
		[DISK_ASIDE_FOR_BACKUP] = "disk.space.set_aside.backup",
	};
	const char *keeps = after(name, "disk.space.keeps."), *turn = after(name, "disk.space.turn.");
	const char *for_member = after(name, "disk.kept_for.");

	for (int i = 0; i < DISK_NUMBERS; i++)
		if (strcmp(name, names[i]) == 0)
			f->number[i] = value;
	if (keeps != nullptr && f->claims < DISK_CLAIMS_MAX)
		f->claim[f->claims++] = claim_of(keeps, value);
	if (for_member != nullptr && f->for_members < sizeof f->for_member / sizeof *f->for_member)
		f->for_member[f->for_members++] = claim_of(for_member, value);
	for (size_t i = 0; turn != nullptr && i < f->claims; i++)
		if (strcmp(turn, f->claim[i].name) == 0)
			f->claim[i].turn = (DiskTurn) min_u64(value, TURN_NEVER);
}

/* ---- the report */

static DiskRow
take_part(uint64_t *left, uint64_t bytes, const char *name, const char *text)
{
	bytes = min_u64(bytes, *left);
	*left -= bytes;
	return (DiskRow){ .name = name, .text = text, .bytes = bytes };
}

/*
 * The figures are a moment apart, and a file system may compress. So each part gets at most what the others have left,
 * and the sum is exact.
 */
static void
divide_volume(const uint64_t *n, DiskReport *r)
{
	uint64_t free = min_u64(n[DISK_FREE], n[DISK_VOLUME]), used = n[DISK_VOLUME] - free;
	uint64_t own = min_u64(n[DISK_FILES], used), others = used - own;
	uint64_t dead = min_u64(n[DISK_DEAD], n[DISK_DATA]);

	r->volume = n[DISK_VOLUME];
	r->part[2] = take_part(&own, n[DISK_LOG], "log", "log");
	r->part[0] = take_part(&own, n[DISK_DATA] - dead, "data", "keys and old versions");
	r->part[1] = take_part(&own, dead, "dead_values", "dead values");
	r->part[3] = take_part(&own, own, "other_files", "other files of this node");
	r->part[4] = take_part(&others, others, "other_programs", "other programs");
	r->part[5] = take_part(&free, n[DISK_NEEDED], "reserve", "reserve (disk_reserve)");
	r->part[6] = take_part(&free, free, "room", "room for writes");
}

/* A claim gets a row for each of its members. The one that needs most is why it keeps what it does. */
static void
list_keepers(const DiskFigures *f, const DiskClaim *c, DiskReport *r)
{
	static const char *const turns[] = {
		[TURN_LATER] = "later", [TURN_NEXT] = "next", [TURN_NOW] = "now", [TURN_NEVER] = "never"
	};
	const DiskClaim *end = f->for_member + f->for_members;
	ClaimWords words = words_of(c->name);
	DiskRow row = { c->name, words.text, c->bytes, "", words.setting, turns[c->turn] };
	size_t first = r->keepers;
	uint64_t most = 0;

	for (const DiskClaim *m = f->for_member; m < end; m++)
		if (strcmp(m->name, c->name) == 0)
			most = max_u64(most, m->bytes);
	for (const DiskClaim *m = f->for_member; m < end && r->keepers < DISK_KEEPERS_MAX; m++) {
		if (strcmp(m->name, c->name) != 0)
			continue;
		row.member = m->member;
		row.bytes = m->bytes == most ? c->bytes : min_u64(m->bytes, c->bytes);
		r->keeper[r->keepers++] = row;
	}
	if (r->keepers == first && r->keepers < DISK_KEEPERS_MAX)
		r->keeper[r->keepers++] = row;
}

static void
tell_what_is_next(const DiskFigures *f, Level level, DiskReport *r)
{
	(void) snprintf(
		r->next, sizeof r->next, "%s",
		level == FULL
			? "Nothing else can give way. Add disk space, or delete keys, whose space returns a little later."
			: "Nothing else can give way, so writes are refused when their room is used up.");
	for (const DiskClaim *c = f->claim; c < f->claim + f->claims; c++)
		if (c->turn == TURN_NEXT)
			(void) snprintf(r->next, sizeof r->next,
							"If space runs out, this node next gives up the %.50s. Then %.80s.",
							words_of(c->name).text, words_of(c->name).cost);
}

static const char *
why_slowed(const uint64_t *n)
{
	if (n[DISK_RATE_FOR_SPACE] == 0)
		return "until flushes and compactions have caught up";
	if (n[DISK_ASIDE_FOR_COPY] > n[DISK_ASIDE_FOR_BACKUP])
		return "so that the room lasts for a joining member";
	return n[DISK_ASIDE_FOR_BACKUP] > 0 ? "so that the room lasts for a backup"
										: "while space is being freed";
}

static void
tell_of_writers(const uint64_t *n, Level level, DiskReport *r)
{
	if (level == FULL || n[DISK_RATE] == 0)
		(void) snprintf(r->writers, sizeof r->writers, "%s",
						level == FULL ? "Writes go on by themselves when there is room."
									  : "Writers are not slowed.");
	else
		(void) snprintf(r->writers, sizeof r->writers, "Writers are slowed to %" PRIu64 " kB a second, %s.",
						n[DISK_RATE] / 1000, why_slowed(n));
}

void
disk_report(const DiskFigures *f, DiskReport *out)
{
	static const char *const levels[][2] = {
		[AMPLE] = { "ample", "Disk space is ample: there is room for writes, and for all that is kept." },
		[SHORT] = { "short", "Disk space is short: writes go on, but no range of keys moves here." },
		[TIGHT] = { "tight", "Disk space is tight: the node gives up what it keeps, so that writes go on." },
		[FULL] = { "full", "The disk is full: writes are refused, while reads and deletions go on." },
	};
	Level level = (Level) min_u64(f->number[DISK_LEVEL], FULL);

	*out = (DiskReport){ .level = levels[level][0], .meaning = levels[level][1] };
	divide_volume(f->number, out);
	for (const DiskClaim *c = f->claim; c < f->claim + f->claims; c++)
		if (c->bytes > 0)
			list_keepers(f, c, out);
	tell_what_is_next(f, level, out);
	tell_of_writers(f->number, level, out);
}
