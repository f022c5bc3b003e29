/*
 * op_warning.c - what needs an operator: ailing members, wrong clocks, old backups. A backend.
 *
 * The ages are those of the alerts in contrib/monitoring.
 */
#include <inttypes.h>
#include <stdio.h>

#include "admin_internal.h"
#include "common/config.h"
#include "ipc/logclock.h"
#include "port/clock.h"
#include "storage/usage.h"

#define MINUTE_MS UINT64_C(60000)
#define DAY_MS (MINUTE_MS * 60 * 24)
#define BACKUP_OLD_MS (2 * DAY_MS)
/* An archive counts as stopped between these ages. After that, its end was probably meant. */
#define ARCHIVE_OLD_MS (10 * MINUTE_MS)
#define ARCHIVE_GONE_MS DAY_MS

static bool
of_members(char *out)
{
	ReplView v;

	replstate_view(&v);
	if (v.alarm != REPL_NO_ALARM)
		return snprintf(out, WARNING_MAX, "%s", v.alarm_text) > 0;
	for (const ReplPeer *p = v.peer; p < v.peer + v.n; p++) {
		if (p->ailments != 0)
			return snprintf(out, WARNING_MAX, "node %s %s", p->name, ailment_text(p->ailments)) > 0;
		if (p->id != v.self && p->state != REPL_DOWN && p->trouble[0] != '\0') /* such as a wrong clock */
			return snprintf(out, WARNING_MAX, "node %s: %s", p->name, p->trouble) > 0;
	}
	if (v.leader == v.self && v.verdict_lsn != 0 && !v.verdict_equal) /* too few nodes have answered */
		return snprintf(out, WARNING_MAX, "%s", v.verdict_text) > 0;
	return false;
}

static bool
of_clock(char *out)
{
	int64_t error = logclock_error();

	return error != 0 &&
		   snprintf(out, WARNING_MAX, "the clock of node %s is %" PRIdMAX " s %s", config.node_name,
					(imaxabs(error) + 500) / 1000, error > 0 ? "ahead" : "behind") > 0;
}

static uint64_t
age_of(uint64_t ms)
{
	uint64_t now = clock_wall_ms();

	return ms != 0 && now > ms ? now - ms : 0;
}

static bool
of_backups(char *out)
{
	StoreUsage u;
	uint64_t age;

	kvstore_usage(&u);
	age = age_of(u.archived_ms);
	if (age > ARCHIVE_OLD_MS && age < ARCHIVE_GONE_MS)
		return snprintf(out, WARNING_MAX, "the archive is %" PRIu64 " minutes behind", age / MINUTE_MS) > 0;
	age = age_of(u.backup_ms);
	return age > BACKUP_OLD_MS &&
		   snprintf(out, WARNING_MAX, "the newest backup is %" PRIu64 " days old", age / DAY_MS) > 0;
}

const char *
op_warning(char room[WARNING_MAX])
{
	return of_members(room) || of_clock(room) || of_backups(room) ? room : NULL;
}
