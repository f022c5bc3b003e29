/*
 * cluster.c - the small calls about the cluster and this node: members, status, alarms, health, the leader.
 *
 * etcd's clients and tools use these methods to find the nodes and to check them. This file translates kvd's view of
 * its Raft cluster into etcd's messages. Defragmenting and disarming an alarm do nothing, because kvd needs neither.
 * Each step_ function implements a method, and never sleeps (backend/call.h).
 */
#include <stdio.h>

#include "backend/admin.h"
#include "backend/audit.h"
#include "backend/own_port.h"
#include "common/config.h"
#include "etcd_internal.h"
#include "port/clock.h"
#include "storage/usage.h"

#define TRANSFER_LOOK_NS (2 * MS_NS)

static void
put_url(PbWriter *w, uint32_t field, const char *scheme, const char *address)
{
	char url[sizeof "https://" + MEMBERSHIP_ADDRESS_MAX];

	if (address[0] == '\0')
		return;
	snprintf(url, sizeof url, "%s://%s", scheme, address);
	pb_put_any_bytes(w, field, slice_str(url));
}

/*
 * Runs MemberList. Patroni asks for the members before it logs in. So this needs no login, but then tells only where
 * clients connect.
 */
Status
step_members(Call *call)
{
	bool known = permissions_login_valid() == ST_OK;
	ReplView v;
	PbWriter w;

	replstate_view(&v);
	KV_TRY(reply_begin(call, known ? history_now().revision : 0, &w));
	for (const ReplPeer *p = v.peer; p < v.peer + v.n; p++) {
		char address[MEMBERSHIP_ADDRESS_MAX + 1];
		size_t begun;

		if (!replview_is_listed(&v, p))
			continue;
		begun = pb_begin(&w, MEMBERS_MEMBERS, 0);
		op_address_for(call->client, p->id == v.self ? NULL : p, address);
		pb_put_number(&w, MEMBER_ID, p->id);
		pb_put_bytes(&w, MEMBER_NAME, slice_str(p->name));
		put_url(&w, MEMBER_PEER_URLS, "kvd", known ? p->peer_address : "");
		put_url(&w, MEMBER_CLIENT_URLS, identity()->tls ? "https" : "http", address);
		pb_put_number(&w, MEMBER_IS_LEARNER, !p->voter);
		pb_end(&w, begun);
	}
	return reply_end(call, &w);
}

static void
put_errors(PbWriter *w, const ReplView *v)
{
	const ReplPeer *self = replview_peer(v, v->self);

	if (v->leader == 0)
		pb_put_any_bytes(w, STATUS_ERRORS, slice_str("etcdserver: no leader"));
	if (replview_is_behind(v))
		pb_put_any_bytes(w, STATUS_ERRORS, slice_str("this node is behind in applying the log"));
	if (kvstore_no_space())
		pb_put_any_bytes(w, STATUS_ERRORS, slice_str("alarm:NOSPACE"));
	if (v->alarm != REPL_NO_ALARM || (self != NULL && (self->ailments & AILS_DAMAGED) != 0))
		pb_put_any_bytes(w, STATUS_ERRORS, slice_str("alarm:CORRUPT"));
}

const char *
etcd_cluster_version(void)
{
	static char text[sizeof config.etcd_version + 2];
	const char *version = config.etcd_version, *last = strrchr(version, '.');

	snprintf(text, sizeof text, "%.*s.0", (int) (last != NULL ? (size_t) (last - version) : strlen(version)),
			 version);
	return text;
}

Status
step_status(Call *call)
{
	StoreUsage u;
	ReplView v;
	PbWriter w;

	KV_TRY(permissions_login_valid());
	KV_TRY(call_read(call, CALL_READ_LOCAL));
	kvstore_usage(&u);
	replstate_view(&v);
	KV_TRY(reply_begin(call, op_read_revision(call->client), &w));
	pb_put_bytes(&w, STATUS_VERSION, slice_str(config.etcd_version));
	pb_put_number(&w, STATUS_DB_SIZE, u.disk);
	pb_put_number(&w, STATUS_LEADER, v.leader);
	pb_put_number(&w, STATUS_RAFT_INDEX, call->client->snapshot.at);
	pb_put_number(&w, STATUS_RAFT_TERM, v.term);
	pb_put_number(&w, STATUS_RAFT_APPLIED_INDEX, call->client->snapshot.at);
	put_errors(&w, &v);
	pb_put_number(&w, STATUS_DB_SIZE_IN_USE, u.disk);
	pb_put_number(&w, STATUS_IS_LEARNER, !v.voter);
	pb_put_bytes(&w, STATUS_STORAGE_VERSION, slice_str(etcd_cluster_version()));
	pb_put_number(&w, STATUS_DB_SIZE_QUOTA, u.disk_limit);
	return reply_end(call, &w);
}

static void
put_alarm(PbWriter *w, uint64_t member, uint64_t type)
{
	size_t begun = pb_begin(w, ALARMS_ALARMS, 0);

	pb_put_number(w, ALARM_MEMBER_ID, member);
	pb_put_number(w, ALARM_TYPE, type);
	pb_end(w, begun);
}

/* Runs etcd's method Alarm. An alarm ends with its cause, so disarming does nothing. */
Status
step_alarm(Call *call)
{
	AlarmRequest q;
	ReplView v;
	PbWriter w;

	KV_TRY(etcd_request(call, &q));
	if (q.action == ALARM_ACTIVATE)
		return call_fail(call, CALL_UNIMPLEMENTED,
						 "kvd raises and ends its alarms by itself: \"kvctl cluster\" shows them");
	KV_TRY(call_read(call, CALL_READ_LEADER));
	replstate_view(&v);
	KV_TRY(reply_begin(call, op_read_revision(call->client), &w));
	if (q.action == ALARM_GET && q.alarm != ALARM_CORRUPT && kvstore_no_space())
		put_alarm(&w, v.self, ALARM_NOSPACE);
	if (q.action == ALARM_GET && q.alarm != ALARM_NOSPACE && v.alarm != REPL_NO_ALARM)
		put_alarm(&w, v.self, ALARM_CORRUPT);
	return reply_end(call, &w);
}

/* Defragment does nothing, because kvd's compaction frees space by itself. */
Status
step_defragment(Call *call)
{
	KV_TRY(permissions_command(ACCESS_ADMIN, "Defragment"));
	return reply_header(call, history_now().revision);
}

/*
 * Take the consensus worker's answer to a transfer of leadership, and audit it. If there is no answer yet, the transfer
 * continues without this call, and the result is OUTCOME_UNKNOWN.
 */
static Status
collect_transfer(MoveState *s)
{
	Buf text = { 0 };
	Status st = replstate_collect(s->transfer_id, &text);

	buf_free(&text);
	s->transfer_id = 0;
	if (st == ST_TIMEOUT)
		st = ST_OUTCOME_UNKNOWN;
	if (st != ST_NOT_LEADER)
		audit("cluster transfer", slice_str(s->transfer.name), st);
	return st;
}

/* Ask the consensus worker to transfer the leadership. s->transfer_id stays 0 if the target leads already. */
static Status
begin_transfer(Call *call, MoveState *s)
{
	const ReplPeer *target;
	IdRequest q;
	ReplView v;

	KV_TRY(etcd_request(call, &q));
	KV_TRY(permissions_command(ACCESS_ADMIN, "MoveLeader"));
	KV_TRY(call_read(call, CALL_READ_LEADER));
	replstate_view(&v);
	target = replview_peer(&v, (uint64_t) q.id);
	if (target == NULL || !target->voter)
		return etcd_fail(call, ETCD_BAD_TRANSFEREE);
	s->transfer.action = REPL_TRANSFER;
	memcpy(s->transfer.name, target->name, sizeof s->transfer.name);
	s->until_ns = clock_mono_ns() + CALL_PATIENCE_MS * MS_NS;
	return target->id != v.self ? replstate_post(&s->transfer, &s->transfer_id) : ST_OK;
}

Status
step_move_leader(Call *call)
{
	MoveState *s = call->state;

	if (s->transfer_id == 0)
		KV_TRY(begin_transfer(call, s));
	if (s->transfer_id != 0 && !replstate_is_answered(s->transfer_id) && clock_mono_ns() < s->until_ns)
		return call_wait(call, clock_mono_ns() + TRANSFER_LOOK_NS, 0);
	if (s->transfer_id != 0)
		KV_TRY(collect_transfer(s));
	return reply_header(call, history_now().revision);
}

void
end_move_leader(Call *call)
{
	MoveState *s = call->state;

	if (s->transfer_id != 0)
		/* Only the audit log gets the outcome of the leadership transfer. */
		(void) !collect_transfer(s);
}

Status
step_health(Call *call)
{
	HealthCheck checks[HEALTH_CHECKS];
	PbWriter w = { 0 };
	bool serving = calls_shard_refusal() == NULL;

	op_health(checks);
	for (int i = 0; i < HEALTH_CHECKS; i++)
		serving &= checks[i].trouble == NULL;
	KV_TRY(call_reply_begin(call, &w.out));
	pb_put_number(&w, HEALTH_STATUS, serving ? HEALTH_SERVING : HEALTH_NOT_SERVING);
	return reply_end(call, &w);
}
