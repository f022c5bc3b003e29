/*
 * findings.c - lists the data losses and lasting outages among shards that this node knows of. A backend runs it.
 *
 * A *finding* is a problem that needs an operator, such as a silent shard or a stuck move, with a command that helps.
 * kvctl doctor, /v1/status, the console and the metric shard.problems, with its alert, share this one list.
 *
 * The console reads it each second, so no other node is asked. Most checks only return a text that a background process
 * has left in shared memory. To add a finding, write a function and a row of rules[].
 */
#include <stdio.h>

#include "mapper_internal.h"

#include "common/kv_assert.h"
#include "ipc/shard_trouble.h"
#include "storage/kvstore.h"
#include "storage/shard.h"

#define RANGES_NAMED 3

typedef struct Lister {
	ChecklistReport report;
	void *arg;
} Lister;

/*
 * Reports the finding f, whose text a check has filled in, with the command that fixes it. With f->of_cluster, the
 * doctor shows it once for the shard.
 */
static void
tell(const Lister *to, ChecklistFinding *f, const char *fix)
{
	(void) snprintf(f->fix, sizeof f->fix, "%s", fix);
	to->report(to->arg, f);
}

static Status
no_shard_is_replaced(const Lister *to, ChecklistFinding *f)
{
	if (shard_trouble_get(SHARD_TROUBLE_OTHER, f->text))
		tell(to, f, CHECKLIST_FIX_LOST_SHARD);
	return ST_OK;
}

static Status
all_shards_report(const Lister *to, ChecklistFinding *f)
{
	if (shard_trouble_get(SHARD_TROUBLE_SILENT, f->text))
		tell(to, f, CHECKLIST_FIX_SILENT_SHARD);
	return ST_OK;
}

static Status
no_shard_strays(const Lister *to, ChecklistFinding *f)
{
	(void) snprintf(
		f->text, sizeof f->text,
		"a shard reports to this server, which is no shard and takes no writes: it has lost its data "
		"directory, or was restored from before there were shards");
	if (shard_number() == 0 && claim_is_disputed())
		tell(to, f,
			 "kvctl shard rejoin NAME HOST:PORT  # or restore a later backup, or stop the other shards");
	return ST_OK;
}

static Status
mapper_succeeds(const Lister *to, ChecklistFinding *f)
{
	if (shard_trouble_get(SHARD_TROUBLE_MAPPER, f->text))
		tell(to, f, "kvctl shard  # start or restore those that are not up, or open their ports");
	return ST_OK;
}

static Status
move_gets_on(const Lister *to, ChecklistFinding *f)
{
	if (shard_trouble_get(SHARD_TROUBLE_MOVE, f->text))
		tell(to, f, "kvctl shard moves  # mend the cause; or kvctl shard cancel");
	return ST_OK;
}

static Status
no_range_is_emptied(const Lister *to, ChecklistFinding *f)
{
	uint32_t count = 0;
	Buf ranges = { 0 };
	Status st = shard_number() != 0 ? emptied_describe(RANGES_NAMED, &ranges, &count) : ST_OK;

	f->of_cluster = true;
	if (st == ST_OK && count > 0) {
		(void) snprintf(f->text, sizeof f->text, CHECKLIST_EMPTIED " %s empty: %.*s",
						count == 1 ? "this range" : "these ranges", (int) ranges.len,
						(const char *) ranges.data);
		tell(to, f,
			 "kvctl restore FOLDER --missing --prefix PREFIX  # or accept the loss: kvctl shard dismiss");
	}
	buf_free(&ranges);
	return st;
}

/*
 * Reports a lost range that waits for its copy. Only a leader does, because a former leader's text stays in its shared
 * memory.
 */
static Status
no_salvage_waits(const Lister *to, ChecklistFinding *f)
{
	if (replstate_may_lead() && shard_trouble_get(SHARD_TROUBLE_SALVAGE, f->text))
		tell(to, f, CHECKLIST_FIX_LOST_SHARD);
	return ST_OK;
}

static Status
no_copy_is_kept(const Lister *to, ChecklistFinding *f)
{
	f->severity = SEVERITY_WARNING;
	if (replstate_may_lead() && shard_trouble_get(SHARD_TROUBLE_KEPT, f->text))
		tell(to, f, "kvctl cluster  # at that shard: start the member that is down, or remove it");
	return ST_OK;
}

static const struct Rule {
	Status (*run)(const Lister *to, ChecklistFinding *f);
	/* This is false if kvctl doctor makes the check itself, which is more up to date. */
	bool is_for_doctor;
} rules[] = {
	{ no_range_is_emptied, true }, { no_salvage_waits, true }, { no_shard_is_replaced, false },
	{ all_shards_report, true },   { no_shard_strays, true },  { mapper_succeeds, true },
	{ move_gets_on, true },        { no_copy_is_kept, true },
};

static Status
run_rules(const Lister *to, bool for_doctor)
{
	for (const struct Rule *r = rules; r < rules + sizeof rules / sizeof *rules; r++)
		if (r->is_for_doctor || !for_doctor)
			KV_TRY(r->run(to, &(ChecklistFinding){ .severity = SEVERITY_PROBLEM, .check = "shards" }));
	return ST_OK;
}

Status
map_findings(ChecklistReport report, void *arg)
{
	KV_DEBUG_ASSERT(!kvstore_is_reading());
	return run_rules(&(Lister){ report, arg }, false);
}

typedef struct Rows {
	Buf *text;
	Status st;
} Rows;

/*
 * Appends a field of a table and the character `end`. Tabs and newlines become blanks, because a text may quote a key
 * or another node.
 */
static Status
put_field(const char *field, char end, Buf *text)
{
	for (; *field != '\0'; field++)
		KV_TRY(buf_append(text, *field == '\t' || *field == '\n' ? " " : field, 1));
	return buf_append(text, &end, 1);
}

/* A ChecklistReport that appends the finding as a row to the Rows in `arg`. */
static void
put_row(void *arg, const ChecklistFinding *f)
{
	const char *const fields[] = { severity_name(f->severity), f->of_cluster ? "shard" : "node", f->text,
								   f->fix };
	const size_t n = sizeof fields / sizeof *fields;
	Rows *rows = arg;

	for (size_t i = 0; i < n && rows->st == ST_OK; i++)
		rows->st = put_field(fields[i], i + 1 < n ? '\t' : '\n', rows->text);
}

Status
map_show_findings(Buf *text)
{
	Rows rows = { text, buf_printf(text, "severity\tof\ttext\tfix\n") };

	KV_TRY(run_rules(&(Lister){ put_row, &rows }, true));
	return rows.st;
}
