/*
 * cmd_log_read.c - LOG_READ: committed log for a follower that is behind, and for backups (doc/dev/protocol-nodes.md).
 *
 * The process that runs Raft must not wait for the disk, so it sends followers only recent log from memory. A client
 * that needs older records fetches them with this command of the binary protocol, and a backend reads them from the
 * log's files. Those must not be recycled between two requests. So the backend has the log kept from the position that
 * was last asked for, until the connection ends. That is limited by wal_keep_max for a backup, or if disk space is
 * short.
 */
#include "backend/shards.h"
#include "cmd_cluster_data.h"
#include "replication/fetch_client.h"
#include "replication/replstate.h"
#include "replication/snapshot.h"
#include "storage/shard.h"
#include "storage/space.h"
#include "storage/wal_defer.h"

/* The size of the request: the sender, the start position, the term before it, the most bytes to send, and flags. */
#define ASK_SIZE (MEMBER_ID_SIZE + 24)
/* The fixed part of the answer: the commit position, and the end of the records that follow. */
#define ANSWER_HEAD 16
/* The fixed part of the answer to FETCH_ASK_POSITION: the log position, and the size of the table of ranges. */
#define POSITION_HEAD 12
/* The most bytes of log in one answer, unless a single record is larger. */
#define LOG_BYTES_MAX 4194304u

typedef struct LogRequest {
	Lsn from;
	/* This node keeps its log from this position on for the client. */
	Lsn held;
	uint64_t term;
	uint32_t most;
	/* The client is a member of the cluster, and not a program that makes backups. */
	bool node;
} LogRequest;

Status
check_member(Client *c, Reader *r, bool *node)
{
	const Control *control = kvstore_control();
	const uint8_t *cluster = reader_take(r, sizeof control->cluster_id);
	uint64_t incarnation = read_u64(r);
	ReplView view;

	*node = incarnation != FETCH_NO_NODE;

	if (cluster == NULL)
		return status_fail(ST_BAD_REQUEST, "cluster and node are missing");
	KV_TRY(*node ? check_proved(c) : check_may_back_up(c));
	if (!*node)
		KV_TRY(shards_check_directory());
	replstate_view(&view);
	if (memcmp(cluster, control->cluster_id, sizeof control->cluster_id) != 0)
		return status_fail(ST_FOREIGN, "this is a node of another cluster");
	if ((*node && replview_peer(&view, incarnation) == NULL) ||
		(kv_client(c)->node.proved && kv_client(c)->node.node != incarnation))
		return status_fail(ST_FOREIGN, "only members of this cluster are served");
	return ST_OK;
}

static Status
decode_request(Client *c, const Request *r, LogRequest *out)
{
	Reader reader = reader_of(r->payload, r->header.length);
	uint32_t flags;

	if (r->header.length != ASK_SIZE)
		return status_fail(ST_BAD_REQUEST, "LOG_READ has %d bytes", ASK_SIZE);
	KV_TRY(check_member(c, &reader, &out->node));
	out->held = out->from = read_u64(&reader);
	out->term = read_u64(&reader);
	out->most = read_u32(&reader);
	flags = read_u32(&reader);
	if (flags == FETCH_ASK_NEXT && kv_client(c)->log_sent != 0 && out->held <= kv_client(c)->log_sent) {
		out->from = kv_client(c)->log_sent;
		out->term = kv_client(c)->log_sent_term;
		flags = 0;
	}
	if (flags != 0 || out->held % 8 != 0)
		return status_fail(ST_BAD_REQUEST, "the last four bytes must be 0, a position is a multiple of 8");
	if (out->most > LOG_BYTES_MAX)
		out->most = LOG_BYTES_MAX;
	return ST_OK;
}

/*
 * Does the record `first` follow a record of this term? Only a TERM record may have another term than the record before
 * it, and it names that term (rule L1).
 */
static bool
follows_term(const WalRecord *first, uint64_t term)
{
	if (first->header.kind != WAL_TERM)
		return first->header.term == term;
	return first->body.len == sizeof(WalTermBody) && get_u64(first->body.data) == term;
}

/*
 * Appends whole records from l->from on, at least one, and sets *end to their end. Returns NOT_FOUND if that log is not
 * in the files, and CONDITION_FAILED if the client's position and term do not belong to this log.
 */
static Status
append_records(Client *c, const LogRequest *l, Lsn until, Lsn *end)
{
	WalReader *reader;
	WalRecord rec;
	Slice raw;
	Status st;

	*end = l->from;
	KV_TRY(wal_reader_open(l->from, until, &reader));
	st = wal_reader_next_raw(reader, &rec, &raw);
	if (st == ST_NOT_FOUND || st == ST_CORRUPT)
		st = status_fail(ST_CONDITION_FAILED, "no record begins at %llu: %s", (unsigned long long) l->from,
						 status_detail());
	else if (st == ST_OK && !follows_term(&rec, l->term))
		st = status_fail(ST_CONDITION_FAILED, "the record before %llu is not of term %llu",
						 (unsigned long long) l->from, (unsigned long long) l->term);
	while (st == ST_OK) {
		st = buf_append_slice(&c->out, raw);
		*end = kv_client(c)->log_sent = rec.end;
		kv_client(c)->log_sent_term = rec.header.term;
		if (st == ST_OK)
			st = wal_reader_next_raw(reader, &rec, &raw);
		if (st == ST_OK && rec.end - l->from > l->most)
			break;
	}
	wal_reader_close(reader);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static Status
read_log(Client *c, const LogRequest *l, size_t head_at)
{
	Lsn commit = wal_commit(), written = wal_written(), until = commit < written ? commit : written,
		end = l->from;
	uint8_t *head;

	if (!(l->node ? space_hold_log_for_copy : kvstore_lend_log)(l->held))
		return status_fail(ST_NOT_FOUND, "the log begins at %llu here",
						   (unsigned long long) wal_files_floor());
	if (l->from > commit)
		return status_fail(ST_CONDITION_FAILED, "only %llu is committed here", (unsigned long long) commit);
	/* A power cut must not give these positions to other records (rule L12). */
	wal_sync_below(until);
	if (l->from < until)
		KV_TRY(append_records(c, l, until, &end));
	head = c->out.data + head_at;
	put_u64(head, commit);
	put_u64(head + 8, end);
	return ST_OK;
}

/* ---- the leader's log position, which a backup has to reach */

static Status
put_position(Client *c)
{
	uint8_t head[POSITION_HEAD] = { 0 };
	size_t at = c->out.len;
	const Ownership *table;

	KV_TRY(shard_table_at(&c->snapshot, &table));
	put_u64(head, c->snapshot.at);
	KV_TRY(buf_append(&c->out, head, sizeof head));
	if (table != NULL)
		KV_TRY(ownership_encode_ranges(table, &c->out));
	put_u32(c->out.data + at + 8, (uint32_t) (c->out.len - at - sizeof head));
	return ST_OK;
}

/*
 * Answers FETCH_ASK_POSITION. That gives out neither log nor tables, so the permission backup is enough without the
 * cluster's secret.
 */
static Status
tell_position(Client *c, const Request *r)
{
	ReadOptions o = { .freshness = READ_LINEARIZABLE,
					  .timeout_ms = deadline_of(get_u32(r->payload + ASK_SIZE - 8)) };
	Status st;

	if (memcmp(r->payload, kvstore_control()->cluster_id, sizeof kvstore_control()->cluster_id) != 0)
		return status_fail(ST_FOREIGN, "this is a node of another cluster");
	KV_TRY(shards_check_directory());
	op_end_read(c);
	KV_TRY(op_begin_read(c, &o));
	st = put_position(c);
	op_end_read(c);
	wal_sync_below(kvstore_applied());
	return st == ST_OK ? op_cluster_status(&c->out) : st;
}

Status
cmd_log_read(Client *c, const Request *r)
{
	static const uint8_t head[ANSWER_HEAD];
	LogRequest l = { 0 };
	size_t at;
	Status st;

	if (r->header.length == ASK_SIZE && get_u32(r->payload + ASK_SIZE - 4) == FETCH_ASK_POSITION) {
		KV_TRY(answer_begin(c, &at));
		return answer_done(c, r, at, tell_position(c, r));
	}
	st = decode_request(c, r, &l);
	if (st != ST_OK)
		return answer_error(c, r, st, 0);
	KV_TRY(answer_begin(c, &at));
	KV_TRY(buf_append(&c->out, head, sizeof head));
	st = read_log(c, &l, at + PROTO_HEADER_SIZE);
	return answer_done(c, r, at, st);
}

void
cluster_data_end(void)
{
	snapshot_close();
	kvstore_release_log();
}
