/*
 * config_all.c - config --all: gets, sets or resets a setting, or reloads the files, on every node of every shard.
 *
 * A setting that all nodes share is changed by one write to the cluster's log. The nodes are then asked only for their
 * rows, and one that is down gets the value when it is back. Everything else is a request to each node, and so is each
 * change in a cluster below feature level 9.
 */
#include "config_all.h"

#include "common/config_cluster.h"
#include "member_view.h"
#include "port/clock.h"
#include "terminal/answer_table.h"

/* How long a node that runs may take to follow a change. */
#define FOLLOW_MS 2000
#define FOLLOW_NAP_US 10000

/* The first fields of a setting in a node's answer. */
enum { NAME, VALUE, UNIT, SOURCE, RESTART, FIELDS };

typedef struct Round {
	Ctl *ctl;
	ConfigAction action;
	const char *name, *value;
	/* The cluster has stored the change already. */
	bool is_stored;
	int rows;
	/* The exit code of the first failure. */
	int code;
} Round;

int
config_ask(kv_client *node, ConfigAction action, const char *name, const char *value, kv_value *text)
{
	switch (action) {
	case ACTION_SET:
		return kv_config_set(node, name, value, text);
	case ACTION_RESET:
		return kv_config_reset(node, name, text);
	case ACTION_RELOAD:
		return kv_config_reload(node);
	default:
		return kv_config_list(node, name, text);
	}
}

/* Splits a node's answer, which has no heading line, into *row. The fields of an empty answer are empty. */
static void
read_row(kv_value *text, Table *row)
{
	*row = (Table){ .names = FIELDS, .next = text->data };
	if (row->next != NULL && table_next(row))
		return;
	for (int i = 0; i < FIELDS; i++)
		row->cell[i] = "";
}

static bool
is_from(const Table *row, ConfigSource source)
{
	return strcmp(row->cell[SOURCE], config_source_name(source)) == 0;
}

static void
put_row(Round *r, const char *node, const Table *row)
{
	static const char *const columns[] = { "node", "value", "source", "restart" };

	if (r->rows++ == 0)
		output_begin(&r->ctl->out, r->action == ACTION_RELOAD ? 1 : 4, columns);
	output_row(&r->ctl->out, (Cell[]){ CELL_OF_STR(node), CELL_OF_STR(row->cell[VALUE]),
									   CELL_OF_STR(row->cell[SOURCE]), CELL_OF_STR(row->cell[RESTART]) });
}

static void
fail_at(Round *r, const char *node, Status st)
{
	int code = ctl_fail_hint(r->ctl, status_prefix(st, "%s", node), "");

	r->code = r->code == EXIT_DONE ? code : r->code;
}

/* Does this row show the change that the cluster has stored? */
static bool
follows(const Round *r, const Table *row)
{
	static Config wanted, shown;

	if (strcmp(row->cell[RESTART], "pending") == 0)
		return true;
	if (r->action == ACTION_RESET)
		return !is_from(row, SOURCE_CLUSTER);
	/* The same value can be written in several ways. */
	return is_from(row, SOURCE_CLUSTER) && config_assign(r->name, r->value, &wanted) == ST_OK &&
		   config_assign(r->name, row->cell[VALUE], &shown) == ST_OK && config_same(r->name, &wanted, &shown);
}

/*
 * Asks a node until it follows the stored change. A reset also removes the node's own value, which the node refuses
 * while it still has the cluster's.
 */
static Status
await_node(const Round *r, kv_client *node, kv_value *text, Table *row)
{
	uint64_t until_ns = clock_mono_ns() + FOLLOW_MS * MS_NS;

	for (;;) {
		Status st =
			(Status) config_ask(node, r->action == ACTION_SET ? ACTION_GET : r->action, r->name, NULL, text);

		read_row(text, row);
		if ((st == ST_OK ? follows(r, row) : st != ST_BAD_SETTING) || clock_mono_ns() >= until_ns)
			return st;
		kv_value_free(text);
		clock_nap_us(FOLLOW_NAP_US);
	}
}

/* A MemberVisit that prints the row of one node. */
static void
ask_node(void *arg, const char *name, kv_client *node, Status st)
{
	kv_value text = { 0 };
	Round *r = arg;
	Table row;

	if (st != ST_OK && r->is_stored && r->action == ACTION_RESET) {
		fail_at(r, name,
				status_prefix(st, "the cluster's value is removed, but this node may keep one of its own, so "
								  "repeat the command when it is back"));
		return;
	}
	if (st != ST_OK && r->is_stored) {
		put_row(r, name, &(Table){ .cell = { [VALUE] = "", [SOURCE] = "not reached", [RESTART] = "" } });
		return;
	}
	if (st == ST_OK && r->is_stored) {
		st = await_node(r, node, &text, &row);
		/* A node takes the cluster's values with a reload of its files, so a mistake in those keeps them out. */
		if (st == ST_OK && !follows(r, &row) && kv_config_reload(node) == KV_BAD_SETTING)
			st = status_prefix(ST_BAD_SETTING,
							   "the cluster has stored the change, but this node cannot take it");
	} else if (st == ST_OK) {
		st = (Status) config_ask(node, r->action, r->name, r->value, &text);
		read_row(&text, &row);
	}
	if (st == ST_OK)
		put_row(r, name, &row);
	else
		fail_at(r, name, st);
	kv_value_free(&text);
}

/* A MemberVisit that refuses the change if the node's command line would override it. */
static void
check_node(void *arg, const char *name, kv_client *node, Status st)
{
	kv_value text = { 0 };
	Round *r = arg;
	Table row;

	if (st != ST_OK || kv_config_list(node, r->name, &text) != KV_OK)
		return;
	read_row(&text, &row);
	if (is_from(&row, SOURCE_COMMAND_LINE))
		fail_at(r, name,
				status_fail(
					ST_BAD_SETTING,
					"its command line sets %s, and wins over a stored value: remove it there, and restart",
					r->name));
	kv_value_free(&text);
}

static kv_bytes
word(const char *text)
{
	return (kv_bytes){ text, text != NULL ? strlen(text) : 0 };
}

/* Stores a change of a setting that all nodes share, if the cluster stores settings. */
static void
store(Round *r)
{
	const kv_bytes words[] = { word("KVD"), word("SETTING"), word(r->name), word(r->value) };
	kv_answer *answer;
	int code;

	if (r->action == ACTION_SET)
		member_visit_all(r->ctl, check_node, r);
	if (r->code != EXIT_DONE || ctl_interrupted)
		return;
	code = kv_call(r->ctl->client, words, r->action == ACTION_SET ? 4 : 3, NULL, &answer);
	/* A leader that runs 0.7 lacks the command. */
	if (code != KV_OK && strstr(kv_error(), "unknown subcommand") == NULL)
		r->code = ctl_fail(r->ctl, code);
	r->is_stored = answer != NULL && answer->integer == 1;
	kv_answer_free(answer);
}

/* Stores the change, or else checks it, so that it is refused once, and not by each node. */
static void
prepare_change(Round *r)
{
	bool is_shared = config_find(r->name) < 0 || !config_may_differ(r->name) || config_is_guard(r->name);

	if (is_shared)
		store(r);
	if (r->is_stored || r->code != EXIT_DONE || r->action != ACTION_SET)
		return;
	if (config_check(r->name, r->value) != ST_OK)
		r->code = ctl_fail_hint(r->ctl, ST_BAD_SETTING, "");
	else if (!is_shared && config_describes_one_node(r->name))
		r->code = confirm_doubt(
			r->ctl, "%s may describe a single node, and all nodes would get the same value", r->name);
}

int
config_ask_all(Ctl *ctl, ConfigAction action, const char *name, const char *value)
{
	Round r = { .ctl = ctl, .action = action, .name = name, .value = value };

	if (action == ACTION_LIST)
		return ctl_usage(ctl, "--all needs get, set, reset or reload");
	if (action == ACTION_SET || action == ACTION_RESET)
		prepare_change(&r);
	if (r.code != EXIT_DONE)
		return r.code;
	member_visit_all(ctl, ask_node, &r);
	if (r.rows > 0)
		output_end(&ctl->out, false);
	if (ctl_interrupted)
		return ctl_fail_hint(ctl, status_fail(ST_CLOSED, "interrupted after %d nodes", r.rows),
							 "repeat the command");
	return r.code;
}
