/*
 * fields.h - hashes and sets. A set is a hash whose values are all empty. Pure.
 *
 * A small one is *inline*: all of it is in the *body* of its *head*, the value under its key. A large one has separate
 * entries, its *parts*, so that a change need not rewrite all fields. These functions hide the difference.
 *
 * Inline, the body has each field after its varint length, and in a hash the value after it in the same way. A hash
 * keeps the order of arrival. A set has its integers first, in their order. With parts, the body is empty and the
 * fields are a table (types/table.h). A hash whose fields have deadlines has parts. Its body is the earliest stored
 * deadline (u64), a shift (i64) and the root of a tree of them. A stored deadline plus the shift is log time in ms, so
 * a move to a shard with another log time changes only the head (rule T5). These functions take and give log time.
 *
 * A field that has expired by Collection.view is absent, but keeps its slot until it is removed (rule K10).
 *
 * Slices that these functions give live until the next change of the collection, or until parts_forget(). Their
 * arguments must not point into the collection that they change.
 */
#ifndef TYPES_FIELDS_H
#define TYPES_FIELDS_H

#include "types/collection.h"

/* Returns a number that rises by one whenever a put adds a field that was absent or had expired. */
static inline uint64_t
fields_tally(const Collection *c)
{
	return c->count + c->view.reused;
}

/* Reads the value of a field. Returns NOT_FOUND if the field is absent or has expired. */
KV_CHECK Status fields_get(Collection *c, Slice field, Slice *value);
/* Sets *there if the field exists and has not expired. A long value is not read for that. */
KV_CHECK Status fields_have(Collection *c, Slice field, bool *there);
/* Adds the field, or replaces its value and removes its deadline. fields_tally() tells which. */
KV_CHECK Status fields_put(Collection *c, Slice field, Slice value);
/* Adds the field or replaces its value, like fields_put(), but keeps the field's deadline. */
KV_CHECK Status fields_put_value(Collection *c, Slice field, Slice value);
/* Removes a field. An absent field is no error, and a change of c->count tells whether it was there. */
KV_CHECK Status fields_remove(Collection *c, Slice field);
/* Removes the field that has expired first. REQUIRES fields_have_expired(). */
KV_CHECK Status fields_remove_expired(Collection *c);
/* Removes a random field, each with the same chance. REQUIRES c->count > 0. */
KV_CHECK Status fields_pop(Collection *c, Slice *field);
/* Visits fields like TypeOps.each(), but without their values, which halves the reads. */
KV_CHECK Status fields_each_name(Collection *c, uint64_t first, uint64_t n, ElementVisit visit, void *arg);
/*
 * These visit the field in a part of kind PART_FIELD that a scan has found, unless it has expired. The second one may
 * leave the value out.
 */
KV_CHECK Status fields_visit_row(Collection *c, Slice name, Slice part, ElementVisit visit, void *arg);
KV_CHECK Status fields_visit_name_in_row(Collection *c, Slice name, Slice part, ElementVisit visit,
										 void *arg);
/* Moves the fields of an inline hash or set to parts. REQUIRES an inline collection. */
KV_CHECK Status fields_move_to_table(Collection *c);

/* ---- field_deadlines.c */

/* The offsets of the shift and of the tree's root in the body of a hash with deadlines. */
#define FIELDS_SHIFT_AT 8
#define FIELDS_ROOT_AT 16

/* Returns a deadline moved by `by_ms`. The result is a valid deadline: it is at least 1, and cannot overflow. */
uint64_t fields_shifted(uint64_t deadline, int64_t by_ms);
/* Returns the earliest deadline of a field. REQUIRES the body of a hash with deadlines. */
uint64_t fields_earliest_in(const uint8_t *body);
/*
 * Moves all deadlines of fields in an encoded head by `by_ms`, if it has any. Returns CORRUPT if the head is damaged.
 */
KV_CHECK Status fields_shift_head(Buf *head, int64_t by_ms);

static inline bool
fields_have_deadlines(const Collection *c)
{
	return c->type == TYPE_HASH && c->body.len > 0 && !collection_is_inline(c);
}

/* Returns the earliest deadline of a field, or UINT64_MAX if there is none. The collection may be of any type. */
static inline uint64_t
fields_earliest(const Collection *c)
{
	return fields_have_deadlines(c) ? fields_earliest_in(c->body.data) : UINT64_MAX;
}

static inline bool
fields_have_expired(const Collection *c)
{
	return fields_earliest(c) <= c->view.now_ms;
}

/* These two accept a collection of any type, and record in c->view the deadlines on which their answer depends. */
KV_CHECK Status fields_is_expired(Collection *c, Slice field, bool *expired);
KV_CHECK Status fields_count_live(Collection *c, uint64_t *live);
/* Finds the stored field with this rank in the order of deadlines. Returns NOT_FOUND if too few fields have one. */
KV_CHECK Status fields_by_deadline(Collection *c, uint64_t rank, Slice *field, uint64_t *deadline);
/*
 * Sets *deadline to when the last field expires, or to UINT64_MAX if that is never. A result after `exact_until` may be
 * too early. With exact_until 0, no part is read.
 */
KV_CHECK Status fields_last_deadline(Collection *c, uint64_t exact_until, uint64_t *deadline);
/* Sets *deadline to a field's deadline, or to 0 if the field has none or does not exist. */
KV_CHECK Status fields_deadline(Collection *c, Slice field, uint64_t *deadline);
/* Sets a field's deadline, or removes it if `deadline` is 0. Setting one REQUIRES that the field exists. */
KV_CHECK Status fields_set_deadline(Collection *c, Slice field, uint64_t deadline);
/* Finds the field with the earliest deadline from `from` to `until`. Returns NOT_FOUND if there is none. */
KV_CHECK Status fields_first_due(Collection *c, uint64_t from, uint64_t until, Slice *field,
								 uint64_t *deadline);
/*
 * Verifies the stored deadlines, and adds the number of their parts to *parts. Returns CORRUPT if they are
 * inconsistent. REQUIRES fields_have_deadlines().
 */
KV_CHECK Status fields_check_deadlines(Collection *c, uint64_t *parts);

#endif
