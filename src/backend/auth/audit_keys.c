/*
 * audit_keys.c - writes accesses to the prefixes of the setting audit_keys into the audit log.
 *
 * Operators want to know who has used sensitive keys, without a line for every access. So consecutive accesses that
 * are alike become one line with a count. A line names the prefix, never the key, and is written before the answers
 * leave (backend/audit_keys.h). A forwarded request is audited by the node that runs it.
 *
 * Changes of function libraries are audited even without audit_keys. The reads of automatic dumps are not audited.
 */
#include "backend/audit_keys.h"

#include <stdio.h>

#include "backend/audit.h"
#include "backend/dump_login.h"
#include "backend/key.h"
#include "deleted_names.h"
#include "storage/libraries.h"
#include "storage/op.h"
#include "common/audit_prefixes.h"
#include "common/elog.h"

/* The prefixes of the setting audit_keys, and the text from which they were parsed. */
static AuditPrefixes prefixes;
static char prefixes_text[sizeof config.audit_keys];

/* The latest run of equal accesses. It becomes a line when a different access comes, or when the lines are flushed. */
static struct {
	/* The user is kept here, because a connection of etcd's API may serve another one before the line is made. */
	Identity who;
	const char *action;
	int prefix;
	Status result;
	uint64_t times;
	char why[STATUS_DETAIL_MAX];
} last;

static Buf lines;
bool audit_keys_gathered;

/* ---- the setting ------------------------------------------------------------ */

/* Parses audit_keys into `prefixes`. The setting was checked when it was loaded, so only memory can be lacking. */
static void
read_setting(void)
{
	memcpy(prefixes_text, config.audit_keys, sizeof prefixes_text);
	if (audit_prefixes_parse(prefixes_text, &prefixes) != ST_OK)
		elog(LOG_LEVEL_ERROR, "lines are missing in audit_log: %s", status_detail());
}

static Slice
prefix_at(int i)
{
	size_t from = i > 0 ? prefixes.end[i - 1] : 0;

	return slice_of(prefixes.bytes.data + from, prefixes.end[i] - from);
}

/* ---- lines ------------------------------------------------------------------ */

static void
end_line(void)
{
	Status st;

	if (last.times == 0)
		return;
	st = audit_put(&lines, &last.who, last.action, prefix_at(last.prefix), last.times, last.result, last.why);
	if (st != ST_OK)
		elog(LOG_LEVEL_WARNING, "a line is missing in audit_log: %s", status_detail());
	last.times = 0;
}

static void
look_at_setting(void)
{
	if (strcmp(prefixes_text, config.audit_keys) == 0)
		return;
	end_line();
	read_setting();
}

/* Does this status mean that another node or shard will run the request, and so will audit it? */
static bool
is_elsewhere(Status st)
{
	return st == ST_NOT_LEADER || st == ST_WRONG_SHARD || st == ST_CROSS_SHARD;
}

static void
audit_access(const char *action, int prefix, Status st)
{
	if (config.audit_log[0] == '\0')
		return;
	if (dump_login_is_automatic("") && slice_has_prefix(slice_str(action), slice_str("read ")))
		return;
	if (st == ST_NEEDS_BACKEND) /* The read was not made. No code of control flow appears in the log. */
		st = ST_TIMEOUT;
	if (last.times > 0 &&
		(last.action != action || last.prefix != prefix || last.result != st || !identity_is(&last.who)))
		end_line();
	if (last.times++ > 0)
		return;
	last.who = *identity();
	last.action = action;
	last.prefix = prefix;
	last.result = st;
	snprintf(last.why, sizeof last.why, "%s", st == ST_DENIED ? status_detail() : "");
	audit_keys_gathered = true;
}

void
audit_keys_flush(void)
{
	audit_keys_gathered = false;
	end_line();
	if (lines.len > 0)
		audit_write(slice_buf(&lines));
	buf_clear(&lines);
}

bool
audit_keys_told(void)
{
	return last.times > 0 && last.result == ST_DENIED && identity_is(&last.who) &&
		   strcmp(last.why, status_detail()) == 0;
}

/* ---- what is audited -------------------------------------------------------- */

static void
audit_key_access(const char *action, Slice internal, Status st)
{
	char why[STATUS_DETAIL_MAX];

	if (internal.data[0] == KEYSPACE_SYSTEM || is_elsewhere(st))
		return;
	snprintf(why, sizeof why, "%s", status_detail());
	look_at_setting();
	for (int i = 0; i < prefixes.n; i++)
		if (slice_has_prefix(op_key_given(internal), prefix_at(i))) {
			audit_access(action, i, st);
			break;
		}
	(void) status_fail(st, "%s", why);
}

void
audit_key_read(Slice internal, Status st)
{
	audit_key_access("read key", internal, st);
}

/* Does the range contain keys that begin with `prefix`? */
static bool
range_meets_prefix(Slice prefix, Slice start, Slice end, bool unbounded)
{
	return (unbounded || slice_cmp(prefix, end) < 0) &&
		   (slice_cmp(start, prefix) <= 0 || slice_has_prefix(start, prefix));
}

/* Audits the access once for each prefix that the range overlaps, so that a wider range cannot hide an access. */
static void
audit_range_access(const char *action, Slice start, Slice end, bool unbounded, Status st)
{
	char why[STATUS_DETAIL_MAX];

	if (is_elsewhere(st))
		return;
	snprintf(why, sizeof why, "%s", status_detail());
	look_at_setting();
	for (int i = 0; i < prefixes.n; i++)
		if (range_meets_prefix(prefix_at(i), start, end, unbounded))
			audit_access(action, i, st);
	(void) status_fail(st, "%s", why);
}

void
audit_range(const char *action, const KeyRange *range, Status st)
{
	bool all = range->unbounded || (range->sort_keys && shard_is_hashed());

	audit_range_access(action, all && range->sort_keys ? slice_of(NULL, 0) : range->start, range->end, all,
					   st);
}

/* A library (doc/dev/formats-ops.md) runs with each caller's permissions, so its changes are always audited. */
void
audit_expect_system_write(Slice internal)
{
	if (key_is_library(internal) && config.audit_log[0] != '\0')
		my_client->audits_libraries = true;
}

/*
 * Audits a change of a function library. Each change also writes the catalog, whose key has no name and gets no line. A
 * change that has met a conflict is tried again, and audited then.
 */
static void
audit_library_change(const Op *op, Status st)
{
	Slice name = slice_of(op->key.data + 2, op->key.len - 2);

	if (op->kind == OP_CHECK)
		return;
	if (name.len == 0)
		my_client->audits_libraries = false;
	else if (!is_elsewhere(st) && st != ST_CONDITION_FAILED && st != ST_NOT_FOUND)
		audit(op->kind == OP_DELETE ? "function delete" : "function load", name, st);
}

void
audit_op(const Op *op, Status st)
{
	static const char *const actions[] = {
		[OP_PUT] = "write key", [OP_DELETE] = "delete key", [OP_INCR] = "write key", [OP_TOUCH] = "write key"
	};
	DeletedNames names = op->kind == OP_DELETE_RANGE ? deleted_names(op) : (DeletedNames){ 0 };

	/* Parts are not audited, because the collection's head is. */
	if (is_parts_keyspace(op->key.data[0]))
		return;
	if (key_is_library(op->key))
		audit_library_change(op, st);
	else if (op->kind == OP_DELETE_RANGE && op->key.data[0] != KEYSPACE_SYSTEM)
		audit_range_access("delete range", names.start, names.end, names.end.len == 0, st);
	else if ((size_t) op->kind < sizeof actions / sizeof *actions && actions[op->kind] != NULL)
		audit_key_access(actions[op->kind], op->key, st);
}
