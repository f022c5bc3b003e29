/*
 * joins.h - which ordered keys belong together. Pure.
 *
 * A transaction needs all its keys in one shard, and names alone do not tell which keys a program uses together. So
 * kvd records that as *joins*, for the plan of a rebalance. A *pin* is a join that an operator has declared.
 *
 * Programs make ever new names, so a *join* is not about two keys, but about their *families*: all keys with a prefix.
 * A family ends with the last colon or slash before the first digit, if the key has one. So rq:job:7f3a is of the
 * family rq:job:, and bull:mail:wait of bull:mail:. A list of joins is a Buf of Join[].
 *
 * A plan obeys the pins, and cuts nothing that recorded joins contradict (shard/advice.h) unless it is forced to.
 */
#ifndef SHARD_JOINS_H
#define SHARD_JOINS_H

#include "shard/prefix.h"

#define JOINS_MAX 4096 /* of a longer list, the prefixes that have the most lose some */
#define JOIN_PINS_MAX 1024
#define JOIN_KEPT_MS (UINT64_C(8) * 86400000) /* longer than the pause of a weekly job */

/* Stored: never renumber. */
typedef enum JoinKind {
	JOIN_USED = 0,    /* an atomic operation has used keys of both families */
	JOIN_ENTITY = 1,  /* it has used keys with the same number, such as user:7:name and user:7:mail */
	JOIN_PINNED = 2,  /* by an operator; it does not expire */
	JOIN_UNPINNED = 3 /* it overrides older copies of the pin */
} JoinKind;

typedef struct Join {
	uint64_t time_ms; /* by the wall clock */
	uint8_t kind;     /* JoinKind */
	bool simple;      /* by simple commands, which independent keys allow over several shards */
	Cut family[2];    /* ascending; unused bytes are zero */
} Join;

static inline Join *
joins_of(const Buf *list, size_t *n)
{
	*n = list->len / sizeof(Join);
	return (Join *) (void *) list->data;
}

/* Do all keys of both families have to be in one shard? */
static inline bool
join_binds(const Join *j)
{
	return j->kind == JOIN_USED || j->kind == JOIN_PINNED;
}

static inline bool
join_is_separator(uint8_t c)
{
	return c == ':' || c == '/';
}

/* The length of "user:7:" in user:7:name. 0: no separator follows a digit. */
size_t join_entity_length(Slice key);
Join join_of_prefixes(JoinKind kind, Cut one, Cut other);
/* False: no rebalance would separate the two keys anyway. */
bool join_of_keys(const Cut *one, const Cut *other, Join *out);
/* KEYS or SCAN with the prefix P is recorded as a join of the keys P and P followed by this. */
#define JOIN_PATTERN_END "*"
/* Does the family stand for all keys that begin with it? If not, it is one key, such as the queue celery. */
bool join_family_is_prefix(const Join *j, int side);
/* Has [start, end) some keys of the join, but not all? */
bool join_is_divided(const Join *j, const Cut *start, const Cut *end);

/* Notes that keys were imported, whose programs kvd has not seen. All releases keep it, and find no pin in it. */
#define JOIN_OF_IMPORT ((Join){ .kind = JOIN_UNPINNED })
/* Was that less than JOIN_KEPT_MS ago? */
bool joins_have_import(const Buf *list, uint64_t now_ms);

/*
 * The note that the operator has declared a rule for this prefix against the joins, or later without having to.
 * Like that of an import, all releases keep it. It is newer than the notes of the list.
 */
Join join_of_override(const Buf *list, const Cut *prefix, bool overrides, uint64_t now_ms);
bool joins_are_overridden(const Buf *list, const Cut *prefix);

/* Keep the newest copy of each join, and drop the expired ones. */
void joins_tidy(Buf *list, uint64_t now_ms);
/* For a reader below feature level 6, which knows neither `simple` nor families in the databases 1 to 15. */
void joins_make_old(Buf *list);
KV_CHECK Status joins_encode(const Buf *list, Buf *out);
/* Appends to the list. BAD_REQUEST. */
KV_CHECK Status joins_decode(Buf *list, Slice bytes);

#endif
