/*
 * json_change.h - changes the values of a document that a path matches. Pure.
 *
 * All matches are found first, and then a new text is written, so a failure leaves the document as it was. A match
 * inside another one is changed before it, and a repeated match is changed again. Where the outer match is replaced or
 * removed whole, the inner ones and the repetitions do not count.
 */
#ifndef TYPES_JSON_CHANGE_H
#define TYPES_JSON_CHANGE_H

#include "types/json_path.h"

/* What happens to each match. The comments name the fields of JsonChange that it uses, and its result. */
typedef enum JsonVerb {
	/* `operand` replaces the match. */
	JSON_SET,
	/* `operand` is a merge patch (RFC 7396). */
	JSON_MERGE,
	JSON_DELETE,
	/* Empties arrays and objects, and sets numbers to 0. */
	JSON_CLEAR,
	/* These three give the new value. The last two calculate with `operand`. */
	JSON_TOGGLE,
	JSON_ADD,
	JSON_MULTIPLY,
	/* Appends the string `operand`, and gives the new length in bytes. */
	JSON_CONCATENATE,
	/* These two add the elements of the array `operand`, at the end or before `index`, and give the new length. */
	JSON_APPEND,
	JSON_INSERT,
	/* Removes the element at `index`, or the nearest one, and gives it. An empty array gives nothing. */
	JSON_POP,
	/* Keeps the elements from `index` to `last`, and gives the new length. */
	JSON_TRIM
} JsonVerb;

typedef struct JsonChange {
	JsonVerb verb;
	/* A value in normal form. */
	Slice operand;
	int64_t index, last;
	/* JSON_SET and JSON_MERGE add the last name of a definite path if it is absent. These options restrict that. */
	bool only_adds, only_replaces;
	/* The most bytes that the new text may have. */
	size_t size_max;
} JsonChange;

typedef struct JsonMatch {
	/* Offsets into the old text: where the match's name begins, and where its value begins and ends. */
	uint32_t name, start, end;
	/* The match's position in the order in which the path has found them. */
	uint32_t order;
	/* Where its result is in JsonOutcome.results. */
	uint32_t result, result_len;
	/* The verb applies to this kind of value. */
	bool fits;
} JsonMatch;

/* Zero-initialise a JsonOutcome. It can be used for several changes, and has to be freed also after a failure. */
typedef struct JsonOutcome {
	/* How many matches were changed, or 1 for an added member. If it is 0, the document stays as it is. */
	size_t changed;
	/* The new document. It is empty if JSON_DELETE has removed the root, or the root's last child. */
	Buf text;
	ARRAY_OF(JsonMatch) matches;
	Buf results;
} JsonOutcome;

/*
 * Applies a change to a document. Returns VALUE_TOO_LARGE beyond change->size_max, and BAD_REQUEST beyond
 * JSON_DEPTH_MAX, for an overflow, for an index outside of its array, or if a path that is not definite would add.
 */
KV_CHECK Status json_change(Slice document, JsonPath *path, const JsonChange *change, JsonBudget *budget,
							JsonOutcome *out);
void json_outcome_free(JsonOutcome *o, JsonBudget *budget);

/* Returns the result of a match as JSON, or an empty Slice if it has none. */
static inline Slice
json_result(const JsonOutcome *o, const JsonMatch *m)
{
	return m->result_len > 0 ? slice_of(o->results.data + m->result, m->result_len) : (Slice) {};
}

#endif
