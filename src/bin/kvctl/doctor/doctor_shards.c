/*
 * doctor_shards.c - the findings about keys that are apart: recent refusals, and unspread keys in several shards.
 */
#include "doctor.h"

#include "answer_table.h"

#define CURES_MAX 8

/* False: there is no table. A coordinator shard of an earlier release has none. */
static bool
ask(Doctor *d, const char *name, kv_value *text, Table *t)
{
	DoctorFinding f = { .severity = SEVERITY_UNCHECKED, .check = "shards", .fix = "kvctl shard refusals" };
	int timeout_ms = d->ctl->timeout_ms > 0 ? (int) d->ctl->timeout_ms : CTL_TIMEOUT_MS;
	int code = kv_shard_change(d->ctl->client, KV_SHARD_SHOW, name, NULL, NULL, true, timeout_ms, text);

	if (code == KV_OK) {
		table_open(t, text->data);
	} else if (code != KV_BAD_REQUEST && code != KV_DENIED && code != ST_FOREIGN) {
		(void) snprintf(f.text, sizeof f.text, "the coordinator shard cannot be asked for refusals: %s",
						status_detail());
		doctor_add(d, "shards", &f);
	}
	return code == KV_OK;
}

/* One finding for each cure, with its newest refusal. */
static void
check_refusals(Doctor *d, Table *t)
{
	const char *told[CURES_MAX];

	for (int n = 0; n < CURES_MAX && table_next(t);) {
		DoctorFinding f = { .severity = SEVERITY_PROBLEM, .check = "shards" };
		bool has_keys = cell(t, "with")[0] != '\0';
		int i = 0;

		while (i < n && strcmp(told[i], cell(t, "cure")) != 0)
			i++;
		if (i < n || cell(t, "cure")[0] == '\0')
			continue;
		told[n++] = cell(t, "cure");
		(void) snprintf(f.text, sizeof f.text,
						"%s s ago, a request was refused because its keys are apart%s%s%s%s",
						cell(t, "seconds_ago"), has_keys ? ": " : "", cell(t, "key"), has_keys ? " and " : "",
						cell(t, "with"));
		(void) snprintf(f.fix, sizeof f.fix, "%s", cell(t, "cure"));
		doctor_add(d, "shards", &f);
	}
}

static void
check_rest(Doctor *d, Table *t)
{
	DoctorFinding f = { .severity = SEVERITY_WARNING, .check = "shards", .fix = "kvctl shard gather --rest" };
	int shards = 0;

	while (table_next(t))
		shards++;
	(void) snprintf(f.text, sizeof f.text,
					"keys that are not spread lie in %d shards, so a transaction or script may be refused. "
					"First spread what kvctl shard advise suggests",
					shards);
	if (shards > 1)
		doctor_add(d, "shards", &f);
}

void
doctor_check_spread(Doctor *d)
{
	kv_value text = { 0 };
	Table t;

	if (ask(d, "refusals", &text, &t)) {
		check_refusals(d, &t);
		if (ask(d, "rest", &text, &t))
			check_rest(d, &t);
	}
	kv_value_free(&text);
}
