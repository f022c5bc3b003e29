/*
 * setup_promote.c - kvctl setup promote: a standby continues as a cluster of its own (doc/cluster.md). kvctl.
 *
 * A *standby* is a replica without a vote, for the case that the voting nodes are lost. It may lack the last writes,
 * and promoting it beside a live leader would give two clusters. So this file first checks that no leader answers.
 *
 * Nothing changes before the operator has seen the age of the data, and has agreed. The command can be repeated.
 */
#include <poll.h>

#include "cluster/member_view.h"
#include "common/timepoint.h"
#include "port/clock.h"
#include "port/conn.h"
#include "port/fs.h"
#include "port/net.h"
#include "setup_node.h"

#define UNFINISHED_FILE "kvd.recover-alone"
#define USED_ADDRESSES_FILE "kvd.addresses"
#define PROBE_MS 2000
/* The number of election timeouts that a node needs to find its leader after a start, or to notice that it is gone. */
#define SETTLE_TIMEOUTS 3
#define PAUSE_MS 100

/* ---- the checks */

/*
 * Returns true if the node at `address` says that it leads. It is asked directly, because only the standby's connection
 * to it may be cut. This HTTP request needs neither TLS nor a login.
 */
static bool
leads(const char *address)
{
	static const char request[] = "GET /leader HTTP/1.0\r\n\r\n";
	char answer[16] = "";
	SetupAddress at;
	Conn conn;
	int fd;

	if (setup_parse_address(address, &at) != ST_OK ||
		net_connect(at.host, (uint16_t) at.port, PROBE_MS, &fd) != ST_OK)
		return false;
	net_set_timeouts(fd, PROBE_MS, PROBE_MS);
	conn_open(&conn, fd);
	if (conn_send_now(&conn, request, strlen(request)))
		(void) !conn_recv(&conn, answer, sizeof answer - 1);
	conn_close(&conn);
	return strstr(answer, " 200") != NULL;
}

static bool
reaches_majority(const MemberView *v)
{
	int lead = 0;

	for (int i = 0; i < v->members; i++)
		lead += !v->member[i].voter ? 0 : v->member[i].down ? -1 : 1;
	return lead > 0;
}

static Status
refuse_living(const MemberView *v, const char *who, const char *does)
{
	return status_fail(
		ST_BAD_REQUEST,
		"%s %s, so nothing was changed. A planned move loses no write: run kvctl cluster promote %s, "
		"and then kvctl cluster transfer %s",
		who, does, v->node, v->node);
}

/*
 * Returns BAD_REQUEST if the cluster still has a leader. Connections to machines that have vanished stay open for a
 * while, so only received messages count.
 */
static Status
check_loss(kv_client *client, MemberView *v)
{
	uint64_t end_ms = clock_mono_ms() + SETTLE_TIMEOUTS * v->election_ms;

	for (int i = 0; i < v->members; i++)
		if (v->member[i].voter && leads(v->address[i]))
			return refuse_living(v, v->member[i].name, "still leads the cluster");
	/* Read the view again, because each silent machine has taken PROBE_MS. */
	KV_TRY(member_view_read(client, v));
	while (clock_mono_ms() < end_ms && reaches_majority(v) && !ctl_interrupted) {
		(void) poll(NULL, 0, PAUSE_MS);
		KV_TRY(member_view_read(client, v));
	}
	if (ctl_interrupted)
		return status_fail(ST_USAGE, "cancelled: nothing was changed");
	return v->leader[0] != '\0' && reaches_majority(v) ? refuse_living(v, v->leader, "still sends its log")
													   : ST_OK;
}

static void
tell_age(const Ctl *ctl, const MemberView *v)
{
	const ChecklistMember *self = member_view_self(v);
	uint64_t newest = v->applied_time_ms, now = clock_wall_ms();
	char when[TIMEPOINT_TEXT];

	timepoint_text(newest, when);
	terminal_printf(ctl->out.file, "The newest data of %s is from %s, so it is %lld s old.\n", v->node, when,
					now > newest ? (long long) (now - newest) / 1000 : 0);
	if (self != NULL && self->lag_ms != 0)
		terminal_printf(ctl->out.file, "It has all that was committed %.1f s ago.\n",
						(double) self->lag_ms / 1000);
	terminal_printf(ctl->out.file,
					"Writes that have not reached it are lost, even if they were acknowledged.\n");
	for (const ChecklistMember *m = v->member; m < v->member + v->members; m++)
		if (m->standby && m != self)
			terminal_printf(ctl->out.file,
							"%s is a standby, too, and may have newer data. Promote only one.\n", m->name);
}

static Status
check_standby(Ctl *ctl, kv_client *client, MemberView *v)
{
	const ChecklistMember *self;

	KV_TRY(member_view_read(client, v));
	self = member_view_self(v);
	if (self != NULL && !self->standby)
		return status_fail(
			ST_BAD_REQUEST,
			"%s is no standby, or was promoted already. For a voter, see \"A majority\" in recovery.md",
			v->node);
	/* This check comes first, so that a restore is never advised while a leader lives. */
	KV_TRY(check_loss(client, v));
	if (v->applied_time_ms == 0)
		return status_fail(ST_BAD_REQUEST,
						   "this node has not finished copying the data: restore a backup instead");
	tell_age(ctl, v);
	return ST_OK;
}

/*
 * Appends the argument SHARD=HOST:PORT of this shard to the value for shard_addresses. Returns NOT_FOUND if there is
 * none.
 */
static Status
add_address(const Args *a, const char *shard, Buf *addresses)
{
	size_t len = strlen(shard);
	SetupAddress at;

	for (int i = 1; i < a->n; i++) {
		const char *word = a->positional[i].data;

		if (strncmp(word, shard, len) != 0 || word[len] != '=')
			continue;
		KV_TRY(setup_parse_address(word + len + 1, &at));
		return buf_printf(addresses, "%s%s=%s:%u", addresses->len > 0 ? " " : "", shard, at.shown, at.port);
	}
	return ST_NOT_FOUND;
}

/*
 * Checks the arguments SHARD=HOST:PORT, and collects them in `addresses`. The map of shards has only the voters, so
 * without these arguments promoted shards would not find each other.
 */
static Status
check_addresses(const Ctl *ctl, const Args *a, const kv_shard_map *map, Buf *addresses)
{
	const char *own = NULL;
	int used = 0;

	for (size_t i = 0; map->self != 0 && i < map->shard_count; i++) {
		const kv_shard *s = &map->shards[i];
		Status st = add_address(a, s->name, addresses);

		if (st == ST_OK)
			used++;
		else if (st != ST_NOT_FOUND)
			return st;
		else if (s->id == map->self)
			own = s->name;
		else
			terminal_printf(
				ctl->out.file,
				"The shard %s is expected at %s. If it is lost, too, add %s=HOST:PORT of its standby.\n",
				s->name, s->addresses, s->name);
	}
	if (used != a->n - 1)
		return status_fail(ST_USAGE, "nothing was changed. Each argument has to be SHARD=HOST:PORT, "
									 "for a different shard of those that kvctl shard lists");
	if (own != NULL)
		return status_fail(ST_USAGE,
						   "nothing was changed. Name the standby of each lost shard, also this one: "
						   "kvctl setup promote %s=HOST:PORT ...",
						   own);
	return ST_OK;
}

static Status
check_shards(const Ctl *ctl, const Args *a, kv_client *client, Buf *addresses)
{
	kv_shard_map map;
	Status st = (Status) kv_shards(client, 0, &map);

	st = st == ST_OK ? check_addresses(ctl, a, &map, addresses)
					 : status_prefix(st, "cannot read the map of shards");
	kv_shards_free(&map);
	return st;
}

static Status
check_node(SetupNode *in, const Args *a, Buf *addresses)
{
	Ctl here = { .dir = in->dir, .exe = in->ctl->exe, .out.file = in->ctl->out.file };
	MemberView v = { 0 };
	Status st;
	int code;

	KV_TRY(node_start(in));
	if (ctl_client(&here, &code) == NULL)
		return status_fail(ST_USAGE, "the standby cannot be asked, so nothing was changed");
	st = check_standby(in->ctl, here.client, &v);
	if (st == ST_OK)
		st = check_shards(in->ctl, a, here.client, addresses);
	kv_value_free(&v.text);
	kv_close(here.client);
	return st;
}

static Status
check_consent(const Ctl *ctl, const Args *a)
{
	if (a->option[SETUP_YES] != NULL)
		return ST_OK;
	terminal_printf(
		ctl->out.file,
		"If the voters are only cut off from here, they keep taking writes and granting locks.\n");
	if (fflush(ctl->out.file) == 0 && confirm_can_ask(ctl) &&
		input_yes("Are you sure that no client can reach them?"))
		return ST_OK;
	return status_fail(ST_USAGE,
					   "nothing was changed. Make sure that no client can reach the voters, then add --yes");
}

/* ---- the promotion */

static Status
recover_alone(SetupNode *in)
{
	char kvd[CTL_PATH_MAX];

	kvd_path(in->ctl, kvd, sizeof kvd);
	/* Hide kvd's advice, which is meant for voters. */
	if (freopen("/dev/null", "w", stdout) == NULL)
		return status_fail_errno(ST_USAGE, "cannot open /dev/null");
	return node_run_program(WORDS(kvd, "-D", in->dir, "--recover-alone", "--fence", "--yes"));
}

/*
 * Sets shard_addresses. The server applies each value only once, and an earlier promotion may have used the same value,
 * so the record of that is deleted.
 */
static Status
set_addresses(SetupNode *in, Buf *addresses)
{
	Status st;

	KV_TRY(buf_append(addresses, "", 1));
	KV_TRY(node_ask(in, WORDS("config", "set", "shard_addresses", (const char *) addresses->data)));
	st = fs_unlink(setup_path(in->dir, USED_ADDRESSES_FILE).text);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static Status
promote(SetupNode *in, const Args *a, Buf *addresses)
{
	KV_TRY(node_find_owner(in));
	if (!fs_is_file(setup_path(in->dir, "kvd.control").text))
		return status_fail(ST_USAGE, "%s is no data directory: run this on the standby, or name it with -D",
						   in->dir);
	if (!fs_is_file(setup_path(in->dir, UNFINISHED_FILE).text))
		KV_TRY(check_node(in, a, addresses));
	KV_TRY(check_consent(in->ctl, a));
	if (addresses->len > 0)
		KV_TRY(set_addresses(in, addresses));
	KV_TRY(node_stop(in));
	KV_TRY(node_run_as_owner(in, recover_alone, "the promotion"));
	KV_TRY(node_start(in));
	terminal_printf(
		in->ctl->out.file,
		"This node now leads a cluster of its own. Its former members stop when they reach it.\n");
	terminal_printf(
		in->ctl->out.file,
		"Next, point the clients here, and name a new folder in backup jobs and archive services.\n");
	return ST_OK;
}

int
setup_promote(Ctl *ctl, const Args *a)
{
	SetupNode in = node_of(ctl);
	Buf addresses = { 0 };
	Status st = promote(&in, a, &addresses);

	buf_free(&addresses);
	buf_free(&in.text);
	return st == ST_OK ? EXIT_DONE : ctl_fail_hint(ctl, st == ST_BAD_REQUEST ? st : ST_USAGE, "");
}
