/*
 * checklist.c - the rules of doc/production.md (common/checklist.h). A rule is a function and a row of rules[].
 *
 * A rule looks at a node's metrics and settings for something that is broken or unfit for production, and reports a
 * *finding* with a command that fixes it. The rules do no I/O, so the server's status page and kvctl doctor share
 * them.
 *
 * The ages of backups and certificates are those of the alerts in contrib/monitoring.
 */
#include "common/checklist.h"

#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

#include "common/release.h"
#include "common/user.h"

#define STANDBY_LAG_MS 10000
#define MINUTE_MS UINT64_C(60000)
#define DAY_MS (MINUTE_MS * 60 * 24)
#define BACKUP_OLD_MS (2 * DAY_MS)
/* An archive is reported as behind if its age is between these two. An older one was probably stopped on purpose. */
#define ARCHIVE_OLD_MS (10 * MINUTE_MS)
#define ARCHIVE_GONE_MS DAY_MS
#define CERTIFICATE_SOON_MS (14 * DAY_MS)
#define SYNC_SLOW_MS 100
#define SYNCS_ENOUGH                                                                                         \
	100 /* From this many syncs on, the check uses the 99th percentile instead of the median. */
/* The open files that a node needs besides its clients: tables, log files and connections to other nodes. */
#define OWN_FILES 1024
/* The processes that a node needs besides max_backends: workers, the pool and spare backends. */
#define OWN_PROCESSES 64
/* Dead values are reported once they take a tenth of the value files. */
#define DEAD_VALUES_PART 10

#define FIX_CLOCK "sudo timedatectl set-ntp true  # on that machine"
#define EDIT_REDIS_CONF "sudo editor REDIS_CONF  # "
#define FIX_FILES "sudo systemctl edit kvd  # LimitNOFILE=524288, then restart it; elsewhere ulimit -n"
#define FIX_PROCESSES "sudo systemctl edit kvd  # TasksMax=infinity and LimitNPROC=infinity, then restart it"
#define FIX_SPACE "kvctl disk  # at that node, shows what fills it; delete keys, or enlarge its disk"

#define METRICS(X)                                                                                           \
	X(AUDIT_FAILING, "audit.failing")                                                                        \
	X(AUTH_MODE, "auth.mode")                                                                                \
	X(ARCHIVED, "backup.archive_seen_ms")                                                                    \
	X(BACKED_UP, "backup.last_ms")                                                                           \
	X(CLOCK_AHEAD, "clock.ahead")                                                                            \
	X(CLOCK_ERROR, "clock.error_ms")                                                                         \
	X(SYNCS, "latency.log_sync_count")                                                                       \
	X(SYNC_P50, "latency.log_sync_ns_p50")                                                                   \
	X(SYNC_P99, "latency.log_sync_ns_p99")                                                                   \
	X(DEFERS_SYNCS, "log.defers")                                                                            \
	X(MEMORY_LIMIT, "memory.limit")                                                                          \
	X(MEMORY_MAPPED, "memory.mapped")                                                                        \
	X(METADATA_TOTAL, "metadata.bytes_total")                                                                \
	X(METADATA_USED, "metadata.bytes_used")                                                                  \
	X(POOLED, "pool.connections")                                                                            \
	X(BACKENDS, "process.backends")                                                                          \
	X(LEADER_KNOWN, "replication.leader_known")                                                              \
	X(LEADER_PORT, CHECKLIST_LEADER_PORT)                                                                    \
	X(LEVEL, "replication.level")                                                                            \
	X(SHARDS, "shard.count")                                                                                 \
	X(HASHED, "shard.hashed")                                                                                \
	X(OUT_OF_SERVICE, "shard.out_of_service")                                                                \
	X(REFUSES_WRITES, "shard.refuses_writes")                                                                \
	X(SPACE_FREE, "space.free")                                                                              \
	X(SPACE_LEVEL, "space.level")                                                                            \
	X(SPACE_NEEDED, "space.needed")                                                                          \
	X(FILES_MAX, "system.files_max")                                                                         \
	X(PROCESSES_MAX, "system.processes_max")                                                                 \
	X(SERVICE, "system.service")                                                                             \
	X(TLS_EXPIRES, "tls.expires_s")                                                                          \
	X(VALUE_FILES, "values.bytes")                                                                           \
	X(DEAD_VALUES, "values.dead_bytes")

#define AS_ID(id, name) M_##id,
#define AS_NAME(id, name) name,
enum { METRICS(AS_ID) METRIC_COUNT };
static const char *const metric_names[] = { METRICS(AS_NAME) };
_Static_assert(METRIC_COUNT <= CHECKLIST_METRICS_MAX, "each metric needs a bit");
#define HAS(id) (UINT32_C(1) << M_##id)

void
checklist_take_metric(Checklist *c, const char *name, uint64_t value)
{
	for (int i = 0; i < METRIC_COUNT; i++)
		if (name[0] == metric_names[i][0] && strcmp(name, metric_names[i]) == 0) {
			c->metric[i] = value;
			c->known |= UINT32_C(1) << i;
		}
}

const char *
severity_name(Severity s)
{
	static const char *const names[] = { [SEVERITY_PROBLEM] = "problem",
										 [SEVERITY_WARNING] = "warning",
										 [SEVERITY_UNCHECKED] = "unchecked",
										 [SEVERITY_ADVICE] = "advice" };

	return names[s];
}

/* A rule first writes the fix into its finding, and then reports the finding with its text. */
static void advise(ChecklistFinding *f, const char *fmt, ...) KV_PRINTF(2, 3);
static void report(const Checklist *c, ChecklistFinding *f, const char *fmt, ...) KV_PRINTF(3, 4);

static void
advise(ChecklistFinding *f, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	vsnprintf(f->fix, sizeof f->fix, fmt, args);
	va_end(args);
}

/*
 * Replaces the fix if the node runs under kvd-redis-server. Such a node has no bundles and no service of its own, and
 * its directives override some settings.
 */
static void
advise_for_launcher(const Checklist *c, ChecklistFinding *f, const char *fix)
{
	if (c->settings->redis_only)
		advise(f, "%s", fix);
}

/* Rewrites a fix that begins with kvctl to use -D DIR, which is the only way that kvctl reaches a kvd-redis-server. */
static void
aim_at_directory(ChecklistFinding *f)
{
	const ChecklistFinding before = *f;
	const char *rest = before.fix + strlen("kvctl");

	if (strncmp(before.fix, "kvctl ", strlen("kvctl ")) != 0)
		return;
	if (strncmp(rest, " -h ", 4) == 0 || strncmp(rest, " -D ", 4) == 0)
		rest += 4 + strcspn(rest + 4, " ");
	advise(f, "kvctl -D DIR%s", rest);
}

bool
checklist_lacks_service(const Checklist *c)
{
	return (c->known & HAS(SERVICE)) != 0 && c->metric[M_SERVICE] == 0 && !c->settings->redis_only;
}

/*
 * These fixes say DATA_DIR, because kvctl doctor would replace "DIR" by its own directory, and they may be for another
 * node.
 */
void
checklist_avoid_systemctl(char *fix, size_t size)
{
	static const char *const beginnings[][2] = {
		{ "sudo systemctl start kvd", "kvctl start -D DATA_DIR" },
		{ "sudo systemctl stop kvd", "kvctl stop -D DATA_DIR" },
		{ "sudo systemctl restart kvd", "kvctl restart -D DATA_DIR" },
		{ CHECKLIST_EDIT_CONF, "editor DATA_DIR/kvd.conf && kvctl reload -D DATA_DIR  # " },
		{ FIX_FILES, "ulimit -n 524288 && kvctl restart -D DATA_DIR  # root may have to allow that" },
		{ FIX_PROCESSES,
		  "ulimit -u unlimited && kvctl restart -D DATA_DIR  # or raise its container's limit" },
		{ "sudo systemctl edit kvd  # ",
		  "kvctl restart -D DATA_DIR -c NAME=VALUE  # repeat its other -c options; " },
	};

	for (size_t i = 0; i < sizeof beginnings / sizeof *beginnings; i++) {
		size_t from = strlen(beginnings[i][0]), to = strlen(beginnings[i][1]);

		if (strncmp(fix, beginnings[i][0], from) == 0 && to + strlen(fix + from) < size) {
			memmove(fix + to, fix + from, strlen(fix + from) + 1);
			memcpy(fix, beginnings[i][1], to);
			return;
		}
	}
}

static void
report(const Checklist *c, ChecklistFinding *f, const char *fmt, ...)
{
	va_list args;

	if (c->settings->redis_only)
		aim_at_directory(f);
	if (checklist_lacks_service(c))
		checklist_avoid_systemctl(f->fix, sizeof f->fix);
	va_start(args, fmt);
	vsnprintf(f->text, sizeof f->text, fmt, args);
	va_end(args);
	c->report(c->arg, f);
}

static void
advise_setting(const Checklist *c, ChecklistFinding *f, const char *name, uint64_t value, const char *unit)
{
	advise(f, "kvctl -h %s config set %s %" PRIu64 "%s  # then restart it", c->address, name, value, unit);
}

/* ---- the cluster */

static void
replicas_agree(const Checklist *c, ChecklistFinding *f)
{
	advise(f, "kvctl -h %s cluster check  # if it names a node: kvctl cluster repair NAME", c->address);
	if (c->alarm[0] != '\0')
		report(c, f, "%s", c->alarm);
}

static void
members_are_healthy(const Checklist *c, ChecklistFinding *f)
{
	for (const ChecklistMember *m = c->member; m < c->member + c->members; m++) {
		if (m->down || m->trouble[0] == '\0')
			continue;
		if (strstr(m->trouble, "damaged") != NULL && c->members > 1)
			advise(f, "kvctl -h %s cluster repair %s", c->address, m->name);
		else if (strstr(m->trouble, "damaged") != NULL)
			advise(f, "kvd -D NEW_DIR --restore FOLDER");
		else if (strstr(m->trouble, "disk space") != NULL)
			advise(f, FIX_SPACE ". Its log says how much it needs");
		else if (strstr(m->trouble, "clock") != NULL)
			advise(f, FIX_CLOCK);
		else
			advise(f, "kvctl -h %s cluster  # shows whether it catches up", c->address);
		if (strncmp(m->trouble, "it ", 3) == 0)
			report(c, f, "node %s %s", m->name, m->trouble + 3);
		else
			report(c, f, "node %s: %s", m->name, m->trouble);
	}
}

static bool
majority_is_up(const Checklist *c)
{
	int lead = 0;

	for (const ChecklistMember *m = c->member; m < c->member + c->members; m++)
		if (m->voter)
			lead += m->down ? -1 : 1;
	return lead > 0;
}

static bool
standby_is_up(const Checklist *c)
{
	for (const ChecklistMember *m = c->member; m < c->member + c->members; m++)
		if (m->standby && !m->down)
			return true;
	return false;
}

static void
members_are_up(const Checklist *c, ChecklistFinding *f)
{
	for (const ChecklistMember *m = c->member; m < c->member + c->members; m++) {
		/* A member that belongs to another cluster may have the only new writes. */
		if (strstr(m->trouble, "belongs to another cluster") != NULL)
			advise(f,
				   "sudo systemctl stop kvd  # on the other nodes, if %s was recovered or restored "
				   "(recovery.md); else on %s",
				   m->name, m->name);
		else if (strstr(m->trouble, RELEASE_ADVICE) != NULL)
			advise(f, CHECKLIST_INSTALL "  # on %s; see \"From 0.1 to 0.6\" in upgrading.md", m->name);
		else if (majority_is_up(c))
			advise(f, "sudo systemctl start kvd  # on %s; if its disk is lost: kvctl setup replace FOLDER %s",
				   m->name, m->name);
		else if (standby_is_up(c))
			advise(f, "sudo systemctl start kvd  # on %s; or see \"A region\" in recovery.md", m->name);
		else
			advise(f,
				   "sudo systemctl start kvd  # on %s; if most disks are lost: \"A majority\" in recovery.md",
				   m->name);
		if (m->down)
			report(c, f, "%s %s is down%s%s", m->standby ? "standby" : "node", m->name,
				   m->trouble[0] != '\0' ? ": " : "", m->trouble);
	}
}

static void
level_is_enough(const Checklist *c, ChecklistFinding *f)
{
	advise(f, "kvctl -h %s cluster upgrade  # before you upgrade any node of it", c->address);
	if (c->metric[M_LEVEL] != 0 && c->metric[M_LEVEL] < RELEASE_OLDEST_LEVEL)
		report(c, f,
			   "the feature level is %" PRIu64 ", so followers, gateways and shards of kvd " KVD_VERSION
			   " cannot send requests to its leader",
			   c->metric[M_LEVEL]);
}

static void
standbys_keep_up(const Checklist *c, ChecklistFinding *f)
{
	advise(f, "kvctl -h %s cluster  # shows whether it catches up; its link or its disk may be too slow",
		   c->address);
	for (const ChecklistMember *m = c->member; m < c->member + c->members; m++)
		if (m->standby && m->lag_ms >= (m->down ? 1000 : STANDBY_LAG_MS))
			report(c, f, "standby %s is %llu s behind, so a promotion would lose the writes of that time",
				   m->name, (unsigned long long) m->lag_ms / 1000);
}

static void
voters_are_enough(const Checklist *c, ChecklistFinding *f)
{
	int voters = 0;

	for (int i = 0; i < c->members; i++)
		voters += c->member[i].voter;
	if (c->settings->peer_port == 0)
		advise(f, "kvctl setup new FOLDER HOST HOST HOST  # to keep this server's data, see shards.md");
	else
		advise(f, "kvctl setup add FOLDER HOST%s  # or kvctl cluster add", voters == 1 ? " HOST" : "");
	advise_for_launcher(c, f,
						"kvd -D DIR  # instead; see \"From there to three nodes\" in coming-from-redis.md");
	if (voters < 3)
		report(c, f, "with %d voter%s, the failure of one node stops all writes", voters,
			   voters == 1 ? "" : "s");
	else if (voters % 2 == 0)
		report(c, f, "%d voters survive no more failures than %d", voters, voters - 1);
}

static bool
share_host(const ChecklistMember *a, const ChecklistMember *b)
{
	const char *port = strrchr(a->peer_address, ':');

	return port != NULL &&
		   strncmp(a->peer_address, b->peer_address, (size_t) (port - a->peer_address) + 1) == 0;
}

static void
voters_are_apart(const Checklist *c, ChecklistFinding *f)
{
	for (const ChecklistMember *m = c->member; m < c->member + c->members; m++)
		for (const ChecklistMember *other = c->member; other < m; other++)
			if (m->voter && other->voter && share_host(m, other)) {
				advise(f, "kvctl setup replace FOLDER %s NEW_HOST", m->name);
				report(c, f, "%s is on the same machine as %s", m->name, other->name);
				break;
			}
}

static uint64_t
age_of(const Checklist *c, int metric)
{
	uint64_t ms = c->metric[metric];

	return ms != 0 && c->now_ms > ms ? c->now_ms - ms : 0;
}

static void
archive_runs(const Checklist *c, ChecklistFinding *f)
{
	uint64_t age = age_of(c, M_ARCHIVED);

	advise(f, "kvctl archive FOLDER  # or restart its service");
	if (age > ARCHIVE_OLD_MS && age < ARCHIVE_GONE_MS)
		report(c, f, "the archive is %" PRIu64 " minutes behind", age / MINUTE_MS);
}

static void
backup_is_recent(const Checklist *c, ChecklistFinding *f)
{
	uint64_t age = age_of(c, M_BACKED_UP);

	advise(f, "kvctl backup FOLDER  # daily, on another machine");
	advise_for_launcher(c, f, "kvctl backup FOLDER  # daily; if you copy the dumps: doctor --skip backups");
	if (c->metric[M_BACKED_UP] == 0) {
		f->severity = SEVERITY_WARNING;
		report(c, f, "no backup has been made");
	} else if (age > BACKUP_OLD_MS) {
		report(c, f, "the newest backup is %" PRIu64 " days old", age / DAY_MS);
	}
}

static void
logins_are_required(const Checklist *c, ChecklistFinding *f)
{
	advise(f, "kvctl user add NAME --admin && kvctl auth required");
	advise_for_launcher(c, f, "kvctl redis config set requirepass PASSWORD  # put it into redis.conf, too");
	if (c->metric[M_AUTH_MODE] == USER_MODE_OPEN)
		report(c, f, "nobody has to log in");
	else if (c->metric[M_AUTH_MODE] == USER_MODE_LOCAL)
		report(c, f, "clients on a node's machine, or behind a proxy there, need no login");
}

/* ---- one node */

static void
shard_serves(const Checklist *c, ChecklistFinding *f)
{
	advise(f, "kvctl -h %s shard  # says why, and what to do", c->address);
	if (c->metric[M_OUT_OF_SERVICE] != 0)
		report(c, f,
			   "this node serves no keys: its shard has lost its data, is a copy, or waits for other shards");
	else if (c->metric[M_REFUSES_WRITES] != 0) {
		advise(f, "kvctl -h %s shard  # start those that are down, or see recovery.md", c->address);
		report(c, f, "this shard was restored, and takes no writes until the other shards have answered");
	}
}

static void
leader_is_known(const Checklist *c, ChecklistFinding *f)
{
	advise(f, "sudo systemctl start kvd  # on the nodes that are down; or open peer_port between the nodes");
	if (c->metric[M_LEADER_KNOWN] == 0)
		report(c, f, "no leader is known");
}

static void
leader_is_reached(const Checklist *c, ChecklistFinding *f)
{
	uint64_t port = c->metric[M_LEADER_PORT];

	advise(f, "sudo ufw allow from NODE to any port %" PRIu64 "  # on each node, or in your firewall", port);
	if (port != 0)
		report(c, f, "this node cannot forward requests: the leader does not answer it at port %" PRIu64,
			   port);
}

static void
clock_is_right(const Checklist *c, ChecklistFinding *f)
{
	const char *way = c->metric[M_CLOCK_AHEAD] != 0 ? "ahead" : "behind";

	advise(f, FIX_CLOCK);
	if (c->metric[M_CLOCK_ERROR] != 0)
		report(c, f, "the clock of node %s is %" PRIu64 " s %s", c->settings->node_name,
			   (c->metric[M_CLOCK_ERROR] + 500) / 1000, (c->known & HAS(CLOCK_AHEAD)) != 0 ? way : "off");
}

static void
certificate_lasts(const Checklist *c, ChecklistFinding *f)
{
	uint64_t end_ms = c->metric[M_TLS_EXPIRES] * 1000, days = (end_ms - c->now_ms + DAY_MS - 1) / DAY_MS;

	advise(f, "kvctl setup renew FOLDER  # then install the bundles; or replace the files");
	advise_for_launcher(c, f, EDIT_REDIS_CONF "name a new tls-cert-file, then restart it");
	if (end_ms != 0 && end_ms <= c->now_ms)
		report(c, f, "a certificate has expired");
	else if (end_ms != 0 && end_ms - c->now_ms < CERTIFICATE_SOON_MS)
		report(c, f, "a certificate expires within %" PRIu64 " day%s", days, days == 1 ? "" : "s");
}

static void
audit_is_written(const Checklist *c, ChecklistFinding *f)
{
	advise(f, CHECKLIST_EDIT_CONF "audit_log = '/var/log/kvd/audit'; or free disk space");
	advise_for_launcher(c, f, "sudo editor DIR/kvd.conf  # audit_log, then restart it; or free disk space");
	if (c->metric[M_AUDIT_FAILING] != 0)
		report(c, f, "the audit log %s cannot be written", c->settings->audit_log);
}

static void
space_is_left(const Checklist *c, ChecklistFinding *f)
{
	uint64_t left = c->metric[M_SPACE_FREE], needed = c->metric[M_SPACE_NEEDED];

	advise(f, FIX_SPACE);
	if (c->metric[M_SPACE_LEVEL] > 0)
		report(c, f, "%" PRIu64 " MB are free, and writes are refused below %" PRIu64 " MB", left >> 20,
			   needed >> 20);
	advise(f, "kvctl -h %s config set disk_reserve 384MB", c->address);
	if (c->settings->disk_reserve == 0)
		report(c, f, "disk_reserve is 0, so a full disk leaves no room to delete keys");
}

/* The node collects dead values by itself, so this finding only tells the operator where the space is. */
static void
few_values_are_dead(const Checklist *c, ChecklistFinding *f)
{
	uint64_t dead = c->metric[M_DEAD_VALUES], all = c->metric[M_VALUE_FILES];

	advise(f, "kvctl -h %s checkpoint --compact  # if you need that space now; see kvctl disk", c->address);
	if (dead >= (uint64_t) MB && dead >= all / DEAD_VALUES_PART)
		report(c, f,
			   "%" PRIu64 " of %" PRIu64
			   " MB in value files are dead. The node frees them when its disk needs the room",
			   dead >> 20, all >> 20);
}

static void
syncs_are_fast(const Checklist *c, ChecklistFinding *f)
{
	bool enough = c->metric[M_SYNCS] >= SYNCS_ENOUGH;
	uint64_t ms = c->metric[enough ? M_SYNC_P99 : M_SYNC_P50] / 1000000;

	advise(f, "kvctl setup replace FOLDER %s NEW_HOST  # with a local SSD; or stop what else uses the disk",
		   c->settings->node_name);
	advise_for_launcher(c, f, "sudo iotop  # stop what else uses the disk, or move to a local SSD");
	if (ms >= SYNC_SLOW_MS)
		report(c, f, "%d %% of the syncs since the start took %" PRIu64 " ms or more", enough ? 1 : 50, ms);
}

static void
writes_are_synced(const Checklist *c, ChecklistFinding *f)
{
	advise(
		f,
		"kvctl redis config set appendfsync always  # if no write may be lost; put it into redis.conf, too");
	if (c->metric[M_DEFERS_SYNCS] != 0)
		report(c, f,
			   "writes are answered before their sync, so a power cut can lose the last second of them");
}

static bool
is_nearly_full(uint64_t used, uint64_t most)
{
	return most != 0 && used > most - most / 5;
}

static void
memory_fits(const Checklist *c, ChecklistFinding *f)
{
	uint64_t mapped = c->metric[M_MEMORY_MAPPED] >> 20, limit = c->metric[M_MEMORY_LIMIT] >> 20;

	advise_setting(c, f, "memory", limit >= 1024 ? limit / 4 : limit / 2, "MB");
	if (is_nearly_full(mapped, limit))
		report(c, f, "shared memory takes %" PRIu64 " of %" PRIu64 " MB, which leaves little for connections",
			   mapped, limit);
}

static void
metadata_fits(const Checklist *c, ChecklistFinding *f)
{
	advise_setting(c, f, "metadata_size", (uint64_t) (2 * c->settings->metadata_size / MB), "MB");
	if (is_nearly_full(c->metric[M_METADATA_USED], c->metric[M_METADATA_TOTAL]))
		report(c, f, "more than 80 %% of metadata_size is in use");
}

static void
check_connections(const Checklist *c, ChecklistFinding *f, const char *setting, uint64_t used, int64_t most)
{
	advise_setting(c, f, setting, most < 32768 ? 2 * (uint64_t) most : 65536, "");
	if (strcmp(setting, "max_connections") == 0)
		advise_for_launcher(c, f, EDIT_REDIS_CONF "raise maxclients, then restart it");
	if (is_nearly_full(used, (uint64_t) most))
		report(c, f, "%" PRIu64 " connections count against %s = %" PRId64, used, setting, most);
}

static void
connections_are_left(const Checklist *c, ChecklistFinding *f)
{
	check_connections(c, f, "max_backends", c->metric[M_BACKENDS], c->settings->max_backends);
	check_connections(c, f, "max_connections", c->metric[M_BACKENDS] + c->metric[M_POOLED],
					  c->settings->max_connections);
}

static void
system_allows_enough(const Checklist *c, ChecklistFinding *f)
{
	uint64_t files = (uint64_t) c->settings->max_connections + OWN_FILES;
	uint64_t processes = (uint64_t) c->settings->max_backends + OWN_PROCESSES;

	advise(f, FIX_FILES);
	advise_for_launcher(c, f, "sudo systemctl edit SERVICE  # LimitNOFILE=524288; elsewhere ulimit -n");
	if (c->metric[M_FILES_MAX] < files)
		report(c, f, "the system allows %" PRIu64 " open files, and max_connections needs %" PRIu64,
			   c->metric[M_FILES_MAX], files);
	advise(f, FIX_PROCESSES);
	advise_for_launcher(c, f, "sudo systemctl edit SERVICE  # TasksMax=infinity and LimitNPROC=infinity");
	if (c->metric[M_PROCESSES_MAX] != 0 && c->metric[M_PROCESSES_MAX] < processes)
		report(c, f, "the system allows %" PRIu64 " processes, and max_backends needs %" PRIu64,
			   c->metric[M_PROCESSES_MAX], processes);
}

/*
 * Returns whether the only client port is the TLS port, which is how kvd-redis-server translates port 0 with a
 * tls-port.
 */
static bool
has_only_tls_port(const Config *s)
{
	return s->tls_redis_port != 0 && s->port == s->tls_redis_port && s->http_port == 0 &&
		   s->redis_port == 0 && s->etcd_port == 0;
}

static void
tls_is_required(const Checklist *c, ChecklistFinding *f)
{
	bool off = c->settings->tls == TLS_OFF;

	advise(f, CHECKLIST_EDIT_CONF "tls = require%s", off ? ", with a certificate as in setup.md" : "");
	advise_for_launcher(c, f, EDIT_REDIS_CONF "port 0, tls-port and its certificates, then restart it");
	if (c->settings->tls < TLS_REQUIRE && !has_only_tls_port(c->settings))
		report(c, f, "%s", off ? "TLS is off" : "clients may connect without TLS");
}

static void
peers_are_trusted(const Checklist *c, ChecklistFinding *f)
{
	/* These are values of the settings peer_auth and peer_tls. */
	enum { AUTH_PREFERRED = 1, ENCRYPTION_OFF = 1, ENCRYPTION_PREFERRED = 2 };
	const Config *s = c->settings;

	if (s->peer_port == 0)
		return;
	if (s->peer_secret_file[0] == '\0') {
		advise(f, "kvd --make-secret FILE  # then see \"A running cluster\" in setup.md");
		report(c, f, "without a secret, anybody who reaches peer_port can copy the data");
	} else if (s->peer_auth == AUTH_PREFERRED) {
		advise(f, CHECKLIST_EDIT_CONF "remove peer_auth");
		report(c, f, "nodes that do not know the secret are let in");
	} else if (s->peer_tls == ENCRYPTION_OFF || s->peer_tls == ENCRYPTION_PREFERRED) {
		advise(f, CHECKLIST_EDIT_CONF "peer_tls = prefer on all nodes, then remove it");
		report(c, f, "nodes may talk to each other without TLS");
	}
}

typedef enum Scope { OF_NODE, OF_CLUSTER } Scope;

/* All rules. Their order matters, because the console shows the first problem as its headline. */
static const struct Rule {
	const char *check;
	void (*run)(const Checklist *c, ChecklistFinding *f);
	Scope scope;
	Severity severity;
	uint32_t needs;
} rules[] = {
	{ "data", replicas_agree, OF_CLUSTER, SEVERITY_PROBLEM, 0 },
	{ "nodes", members_are_healthy, OF_CLUSTER, SEVERITY_PROBLEM, 0 },
	{ "nodes", standbys_keep_up, OF_CLUSTER, SEVERITY_PROBLEM, 0 },
	{ "clocks", clock_is_right, OF_NODE, SEVERITY_PROBLEM, HAS(CLOCK_ERROR) },
	{ "backups", archive_runs, OF_CLUSTER, SEVERITY_PROBLEM, HAS(ARCHIVED) },
	{ "backups", backup_is_recent, OF_CLUSTER, SEVERITY_PROBLEM, HAS(BACKED_UP) },
	{ "audit", audit_is_written, OF_NODE, SEVERITY_PROBLEM, HAS(AUDIT_FAILING) },
	{ "certificates", certificate_lasts, OF_NODE, SEVERITY_PROBLEM, HAS(TLS_EXPIRES) },
	{ "memory", metadata_fits, OF_NODE, SEVERITY_PROBLEM, HAS(METADATA_USED) },
	{ "nodes", leader_is_known, OF_NODE, SEVERITY_PROBLEM, HAS(LEADER_KNOWN) },
	{ "nodes", leader_is_reached, OF_NODE, SEVERITY_PROBLEM, 0 },
	{ "nodes", shard_serves, OF_NODE, SEVERITY_PROBLEM, HAS(OUT_OF_SERVICE) },
	{ "nodes", members_are_up, OF_CLUSTER, SEVERITY_PROBLEM, 0 },
	{ "nodes", level_is_enough, OF_CLUSTER, SEVERITY_PROBLEM, 0 },
	{ "voters", voters_are_enough, OF_CLUSTER, SEVERITY_WARNING, 0 },
	{ "voters", voters_are_apart, OF_CLUSTER, SEVERITY_WARNING, 0 },
	{ "logins", logins_are_required, OF_CLUSTER, SEVERITY_WARNING, HAS(AUTH_MODE) },
	{ "tls", tls_is_required, OF_NODE, SEVERITY_WARNING, 0 },
	{ "secret", peers_are_trusted, OF_NODE, SEVERITY_WARNING, 0 },
	{ "space", space_is_left, OF_NODE, SEVERITY_WARNING, HAS(SPACE_FREE) },
	{ "space", few_values_are_dead, OF_NODE, SEVERITY_ADVICE, 0 },
	{ "disks", syncs_are_fast, OF_NODE, SEVERITY_WARNING, HAS(SYNCS) },
	{ "disks", writes_are_synced, OF_NODE, SEVERITY_ADVICE, 0 },
	{ "memory", memory_fits, OF_NODE, SEVERITY_WARNING, HAS(MEMORY_LIMIT) },
	{ "connections", connections_are_left, OF_NODE, SEVERITY_WARNING, HAS(BACKENDS) },
	{ "system", system_allows_enough, OF_NODE, SEVERITY_WARNING, HAS(FILES_MAX) },
};

void
checklist_run(const Checklist *c)
{
	for (const struct Rule *r = rules; r < rules + sizeof rules / sizeof *rules; r++) {
		ChecklistFinding f = { .severity = r->severity,
							   .check = r->check,
							   .of_cluster = r->scope == OF_CLUSTER };

		if (r->scope == OF_CLUSTER && c->members == 0)
			continue;
		if ((r->needs & ~c->known) == 0) {
			r->run(c, &f);
			continue;
		}
		f.severity = SEVERITY_UNCHECKED;
		advise(&f, CHECKLIST_UPGRADE);
		report(c, &f, "an older release does not report what this check needs");
	}
}
