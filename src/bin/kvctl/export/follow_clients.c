/*
 * follow_clients.c - kvctl export --follow: clients of Redis that do harm although they have not written.
 *
 * The target Redis must change only through the export. A worker that is blocked in a pop would take the jobs that
 * are copied there, and a running kvctl import would feed the copy back into kvd. This file detects both.
 */
#include "common/slice_take.h"
#include "follow.h"

/* kvctl import appears as a replica without a port. So does redis-cli --rdb, but it leaves after the snapshot. */
void
clients_record_imports(Slice replication, Counts *out)
{
	while (replication.len > 0) {
		/* A line looks like slave0:ip=10.0.0.7,port=0,state=online,... */
		Slice line = slice_take_until(&replication, '\n');

		/* No connection comes from that address. A hosted service shows such a replica of its own. */
		if (slice_has_suffix(slice_take_until(&line, ','), slice_str(":ip=0.0.0.0")))
			continue;
		out->may_feed_import |= slice_has_prefix(line, slice_str("port=0,"));
		out->feeds_import |= slice_has_prefix(line, slice_str("port=0,state=online"));
	}
}

/*
 * Returns true if a line of CLIENT LIST shows a client that is blocked in XREADGROUP, or in a pop such as BRPOP. The
 * name of each blocking pop begins with b.
 */
static bool
waits_for_job(Slice line)
{
	bool is_blocked = false, takes = false;

	while (line.len > 0) {
		Slice value = slice_take_until(&line, ' '), field = slice_take_until(&value, '=');

		if (slice_eq(field, slice_str("flags")))
			is_blocked = value.len > 0 && memchr(value.data, 'b', value.len) != NULL;
		else if (slice_eq(field, slice_str("cmd")))
			takes = slice_has_prefix(value, slice_str("b")) || slice_eq(value, slice_str("xreadgroup"));
	}
	return is_blocked && takes;
}

/*
 * Fails if a client of Redis is blocked in a pop. The count of writes cannot reveal such a client: Redis 7.0 counts a
 * BRPOP when it begins to wait, and later servers when it has taken the job.
 */
static Status
refuse_workers(Follow *f)
{
	RedisValue v;
	Status st;

	if (f->counts.blocked == 0)
		return ST_OK;
	KV_TRY(source_say(&f->asked, "CLIENT LIST"));
	st = server_expect(&f->asked, &v, NULL);
	if (st != ST_OK)
		return status_prefix(st, "a client of Redis is blocked, and kvctl cannot see whether it is a worker");
	while (v.text.len > 0)
		if (waits_for_job(slice_take_until(&v.text, '\n')))
			return status_fail(ST_BAD_REQUEST,
							   "a client of Redis waits in a command such as BRPOP, and would take the jobs "
							   "that kvctl copies: stop it. CLIENT LIST shows it with flags=b");
	return ST_OK;
}

/* An import would replay the deletion of --replace into kvd, and later bring back older values. */
Status
clients_check(Follow *f)
{
	if (f->has_begun ? f->counts.feeds_import : f->counts.may_feed_import)
		return status_fail(ST_BAD_REQUEST, "a program such as kvctl import reads from Redis as a replica, "
										   "and would copy this export back into kvd: end it first");
	return refuse_workers(f);
}
