/*
 * findings.c - the one list of the losses and lasting outages among shards that this node knows of. A backend.
 *
 * kvctl doctor, /v1/status, the console and the metric shard.problems, with its alert, all read it. A further finding
 * is a function and a row of rules[]. It asks no other node, because the console reads the list each second.
 */
#include <stdio.h>

#include "mapper_internal.h"

#include "ipc/shard_trouble.h"
#include "storage/shard.h"

#define STRAY_NS (10 * SECOND_NS) /* a shard turns to its coordinator again within this time */

typedef struct Lister {
	ChecklistReport report;
	void *arg;
} Lister;

/* A rule writes the text, and calls this. With f->of_cluster, the doctor shows the finding once for the shard. */
static void
tell(const Lister *to, ChecklistFinding *f, const char *fix)
{
	(void) snprintf(f->fix, sizeof f->fix, "%s", fix);
	to->report(to->arg, f);
}

static Status
all_shards_report(const Lister *to, ChecklistFinding *f)
{
	if (shard_trouble_get(SHARD_TROUBLE_ABSENT, f->text))
		tell(to, f, CHECKLIST_FIX_LOST_SHARD);
	return ST_OK;
}

static Status
no_shard_strays(const Lister *to, ChecklistFinding *f)
{
	uint64_t seen_ns = shard_trouble_stray_ns();

	(void) snprintf(
		f->text, sizeof f->text,
		"a shard reports to this server, which is no shard and serves all keys itself: it has lost "
		"its data directory, or was restored from before there were shards");
	if (shard_number() == 0 && seen_ns != 0 && clock_mono_ns() - seen_ns < STRAY_NS)
		tell(to, f,
			 "kvd -D NEW_DIR --restore FOLDER  # with a backup of this shard; or stop the other shards");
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

static const struct Rule {
	Status (*run)(const Lister *to, ChecklistFinding *f);
	bool is_for_doctor; /* false: the doctor looks for itself, which is more up to date */
} rules[] = {
	{ all_shards_report, false },
	{ no_shard_strays, true },
	{ mapper_succeeds, true },
	{ move_gets_on, true },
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
	return run_rules(&(Lister){ report, arg }, false);
}

typedef struct Rows {
	Buf *text;
	Status st;
} Rows;

/* A text may quote another node, or a key. */
static Status
put_field(const char *field, char end, Buf *text)
{
	for (; *field != '\0'; field++)
		KV_TRY(buf_append(text, *field == '\t' || *field == '\n' ? " " : field, 1));
	return buf_append(text, &end, 1);
}

/* ChecklistReport */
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
