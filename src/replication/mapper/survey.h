/*
 * survey.h - the facts from which a rebalance is planned or advised, and the files that use them.
 *
 * Each shard knows only its own data. So the coordinator shard ("home" in the code) first collects a *survey* from all
 * of them: sample keys, free space, and the *pieces*, small key ranges with their sizes.
 *
 * A transaction needs all its keys in one shard. The survey therefore also has the *joins*, pairs of prefixes that
 * clients use together, and the *rules*, which say which prefixes may be divided (*spread*) among shards.
 */
#ifndef REPLICATION_SURVEY_H
#define REPLICATION_SURVEY_H

#include "mapper_internal.h"
#include "shard/advice.h"
#include "shard/together.h"

#define IMPORT_WARNING                                                                                       \
	"keys were imported, and the advice knows only the programs that have run since. Run them all first: "   \
	"spreading breaks a job queue, and most caches need --independent"

/*
 * Each slot counts for so much more than it has: a set that is nearly empty is divided by slots, for the data that will
 * come. Beside real data it does not matter.
 */
#define SLOT_COST 4096

typedef struct Survey {
	SpreadRules stored;
	SpreadRules rules; /* a copy to change */
	ARRAY_OF(Join) joins;
	ARRAY_OF(Join) quotas; /* the prefixes of the quotas that are whole */
	ARRAY_OF(Advice) advice;
	bool has_older; /* a shard of an earlier release has given no sample */
	Buf placed, shards;
	Together plan; /* points into these two */
} Survey;

/* ---- survey.c. Call survey_free() also after a failure. h is empty on a server that is no shard yet. */
/* The rules, joins and quotas. */
KV_CHECK Status survey_begin(const Coordinator *h, Survey *s);
KV_CHECK Status survey_quotas(const ShardMap *map, Buf *quotas);
/* Appends to s->advice. database -1: for each. */
KV_CHECK Status survey_advice(const Coordinator *h, Survey *s, int database);
/* BAD_REQUEST: the keys use another separator than the rule. */
KV_CHECK Status survey_check_separator(const Coordinator *h, Survey *s, const SpreadRule *r);
/* Fills s->plan with pieces that are cut and classified by s->rules. obeys_pins false: pins and quotas may be cut. */
KV_CHECK Status survey_pieces(const Coordinator *h, Survey *s, bool obeys_pins);
/* NO_SPACE: the disk of a node cannot take what the plan brings to its shard. */
KV_CHECK Status survey_check_room(const Coordinator *h, const Together *plan);
/* Below feature level 6 it stores nothing. */
KV_CHECK Status survey_store_rules(Survey *s);
void survey_free(Survey *s);

/* ---- gather.c */
typedef struct RuleRequest {
	SpreadRule rule;
	int database; /* -1: none was named */
	bool force, rest, dry_run;
	Slice more;
} RuleRequest;
/* places: the prefix goes to the shard r->more. */
KV_CHECK Status gather_request(Survey *s, RuleRequest *r, bool places, Buf *text);

/* ---- rules_show.c */
KV_CHECK Status show_request(const Coordinator *h, const MapRequest *q, int database, Buf *text);
/* " --independent --by :" */
KV_CHECK Status put_rule_options(const SpreadRule *r, Buf *text);

#endif
