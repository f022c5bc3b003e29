/*
 * rules_change.c - what operators ask for about a prefix: spread, gather, move. A backend of the home.
 */
#include "mapper_internal.h"

#include "common/integer.h"
#include "shard/joins.h"
#include "storage/spread.h"

typedef struct RuleRequest {
	SpreadRule rule;
	bool force, rest, dry_run;
	Slice more;
} RuleRequest;

static Status
take_option(Slice word, RuleRequest *r)
{
	int64_t database;

	if (slice_eq(word, slice_str("independent")))
		r->rule.independent = true;
	else if (slice_eq(word, slice_str("force")))
		r->force = true;
	else if (slice_eq(word, slice_str("rest")))
		r->rest = true;
	else if (integer_parse(word, &database) && database >= 0 && database < SPREAD_DATABASES)
		r->rule.database = (uint8_t) database;
	else
		return status_fail(ST_BAD_REQUEST,
						   "an option is independent, force, rest, or a database from 0 to 15");
	return ST_OK;
}

static Status
take_request(const MapRequest *q, RuleRequest *r)
{
	*r = (RuleRequest){ .rule.prefix = cut_of_key(q->name), .dry_run = q->dry_run, .more = q->more };
	if (q->name.len > CUT_MAX)
		return status_fail(ST_BAD_REQUEST, "a prefix has at most %d bytes", CUT_MAX);
	for (size_t at = 0, end; at < q->what.len; at = end + 1) {
		for (end = at; end < q->what.len && q->what.data[end] != ' ';)
			end++;
		KV_TRY(take_option(slice_of(q->what.data + at, end - at), r));
	}
	return ST_OK;
}

/* ---- spread */

Status
rules_request(const Home *h, const MapRequest *q, Buf *text)
{
	SpreadRules before = *spread_rules(), rules = before;
	RuleRequest r;

	KV_TRY(take_request(q, &r));
	KV_TRY(rules_check_level());
	KV_TRY(rules_set(&rules, &r.rule));
	if (!r.dry_run)
		KV_TRY(spread_store(&before, &rules, MAPPER_TIMEOUT_MS));
	KV_TRY(rules_await(h));
	return buf_printf(text, "the prefix is spread");
}
