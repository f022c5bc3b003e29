/*
 * config_all.c - config --all: gets, sets or resets a setting, or reloads the files, on every node of every shard.
 *
 * Each node has its own settings, so this is no transaction. A node that is missed is named, and the command can be
 * repeated.
 */
#include "config_all.h"

#include "terminal/answer_table.h"
#include "common/config.h"
#include "common/slice_take.h"
#include "member_view.h"

#define MISSED_NAMED 8

/* The first fields of a setting in a node's answer. */
enum { NAME, VALUE, UNIT, SOURCE, RESTART, FIELDS };

typedef struct Round {
	Ctl *ctl;
	ConfigAction action;
	const char *name, *value;
	int done, missed;
	/* True if the first node has refused the name or the value, so that no other is asked. */
	bool is_invalid;
	Status failure;
	char why[STATUS_DETAIL_MAX];
	/* The names of the nodes that were missed, for the final message. */
	Buf names;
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

void
config_warn_if_overridden(Ctl *ctl, const char *node, const kv_value *text)
{
	char warning[MEMBER_NAME_TEXT + STATUS_DETAIL_MAX];
	Slice rest = slice_of(text->data, text->len), source = { 0 };

	for (int field = NAME; field <= SOURCE; field++)
		source = slice_take_until(&rest, '\t');
	if (!slice_eq(source, slice_str("environment")) && !slice_eq(source, slice_str("command line")))
		return;
	snprintf(warning, sizeof warning,
			 "%s has stored the value, but its %.*s overrides it. Remove the setting there, and restart",
			 node, (int) source.len, (const char *) source.data);
	ctl_warn(ctl, warning);
}

static void
put_row(Round *r, const char *node, kv_value *text)
{
	static const char *const columns[] = { "node", "value", "source", "restart" };
	/* This answer has no heading line. */
	Table t = { .names = FIELDS, .next = text->data };
	bool has_row = t.next != NULL && table_next(&t);

	if (r->done++ == 0)
		output_begin(&r->ctl->out, r->action == ACTION_RELOAD ? 1 : 4, columns);
	output_row(&r->ctl->out, (Cell[]){ CELL_OF_STR(node), CELL_OF_STR(has_row ? t.cell[VALUE] : ""),
									   CELL_OF_STR(has_row ? t.cell[SOURCE] : ""),
									   CELL_OF_STR(has_row ? t.cell[RESTART] : "") });
}

/*
 * Returns true if a node has refused a setting that kvctl knows. That node is older, and the others may have the
 * setting.
 */
static bool
node_lacks_setting(const Round *r, Status st)
{
	return st == ST_BAD_SETTING && r->action != ACTION_RELOAD && config_find(r->name) >= 0 &&
		   strstr(status_detail(), "unknown setting") != NULL;
}

static void
record_missed_node(Round *r, const char *node, Status st)
{
	char text[MEMBER_NAME_TEXT + STATUS_DETAIL_MAX + 16];
	bool is_older = node_lacks_setting(r, st);

	r->failure = st;
	r->is_invalid = st == ST_BAD_SETTING && r->done == 0 && r->action != ACTION_RELOAD && !is_older;
	snprintf(r->why, sizeof r->why, "%s",
			 is_older ? "it runs an older release, which lacks this setting" : status_detail());
	if (r->is_invalid)
		return;
	snprintf(text, sizeof text, "%s was missed: %s", node, r->why);
	ctl_warn(r->ctl, text);
	if (++r->missed <= MISSED_NAMED &&
		buf_printf(&r->names, "%s%s", r->missed > 1 ? ", " : "", node) != ST_OK)
		r->failure = ST_OUT_OF_MEMORY;
}

/* A MemberVisit that sends the request to one node, and prints its row or records that it was missed. */
static void
ask_node(void *arg, const char *name, kv_client *node, Status st)
{
	kv_value text = { 0 };
	Round *r = arg;

	if (r->is_invalid)
		return;
	if (st == ST_OK)
		st = (Status) config_ask(node, r->action, r->name, r->value, &text);
	if (st == ST_OK && r->action == ACTION_SET)
		config_warn_if_overridden(r->ctl, name, &text);
	if (st == ST_OK)
		put_row(r, name, &text);
	else
		record_missed_node(r, name, st);
	kv_value_free(&text);
}

static int
conclude(Round *r)
{
	Status st = ST_OK;

	if (r->done > 0)
		output_end(&r->ctl->out, false);
	if (r->is_invalid)
		st = status_fail(r->failure, "%s", r->why);
	else if (ctl_interrupted)
		st = status_fail(ST_CLOSED, "interrupted after %d nodes", r->done);
	else if (r->missed > 0)
		st = status_fail(r->failure, "done on %d %s, but not on %.*s%s", r->done,
						 r->done == 1 ? "node" : "nodes", (int) r->names.len, (const char *) r->names.data,
						 r->missed > MISSED_NAMED ? " and others" : "");
	if (st == ST_OK)
		return EXIT_DONE;
	return ctl_fail_hint(r->ctl, st, r->is_invalid ? "" : "mend the cause, and repeat the command");
}

int
config_ask_all(Ctl *ctl, ConfigAction action, const char *name, const char *value)
{
	Round r = { .ctl = ctl, .action = action, .name = name, .value = value };
	int code = EXIT_DONE;

	if (action == ACTION_LIST)
		return ctl_usage(ctl, "--all needs get, set, reset or reload; kvctl doctor compares all settings");
	if (action == ACTION_SET && config_find(name) >= 0 && config_may_differ(name))
		code =
			confirm_doubt(ctl, "%s may describe a single node, and all nodes would get the same value", name);
	if (code != EXIT_DONE)
		return code;
	member_visit_all(ctl, ask_node, &r);
	code = conclude(&r);
	buf_free(&r.names);
	return code;
}
