/*
 * json_verb.h - changes one value of a document. json_change.c calls this for each match.
 */
#ifndef TYPES_JSON_VERB_H
#define TYPES_JSON_VERB_H

#include "types/json_change.h"

typedef struct JsonEdit {
	const JsonChange *change;
	JsonBudget *budget;
	/* The new value is appended to `text`, and the result, if the verb has one, to `results`. */
	Buf *text, *results;
} JsonEdit;

/* Does the verb apply to this kind of value? */
bool json_verb_fits(JsonVerb verb, Slice value);
/* Is there nothing to do, as for an empty array that is to be cleared? REQUIRES json_verb_fits(). */
bool json_verb_is_idle(JsonVerb verb, Slice value);
/* REQUIRES a verb other than JSON_DELETE that fits and is not idle, and a `value` outside of the two buffers. */
KV_CHECK Status json_verb_apply(const JsonEdit *e, Slice value);
/* Appends `target` with the merge patch applied (RFC 7396). An empty `target` is an absent one. */
KV_CHECK Status json_merge(Slice target, Slice patch, JsonBudget *budget, Buf *out);

#endif
