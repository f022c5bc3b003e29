/*
 * describe.c - summarizes a request of the binary protocol for the log of slow requests and for MONITOR.
 *
 * Those two show the requests of all protocols in one form, a RequestSummary with the command, the database and the
 * first key (backend/slow.h). Few requests need one, so the handlers do not make it, and this file parses the request
 * again on demand. That may happen before the handler has checked the request, so it has to tolerate malformed ones.
 */
#include "backend/monitor.h"
#include "kv_client.h"

#define OP_FLAG_TTL 1

/* Commands that wait on purpose, perhaps at another node, or that pace themselves. */
static const bool waits[PROTO_COMMANDS] = {
	[PROTO_WATCH] = true,         [PROTO_LOCK] = true,       [PROTO_AUTH] = true, [PROTO_LOG_READ] = true,
	[PROTO_SNAPSHOT_READ] = true, [PROTO_SHARD_READ] = true, [PROTO_HOLD] = true,
};

static void
skip_write_prefix(Reader *reader)
{
	const uint8_t *prefix = reader_take(reader, PROTO_WRITE_PREFIX);

	if (prefix != NULL && (prefix[1] & PROTO_WRITE_STAMPED) != 0)
		(void) reader_take(reader, PROTO_STAMP);
}

static Slice
key_of_op(Reader *reader)
{
	const uint8_t *op = reader_take(reader, PROTO_OP_HEADER);

	if (op == NULL)
		return slice_of(NULL, 0);
	(void) reader_take(reader, (op[2] & OP_FLAG_TTL) != 0 ? 8 : 0);
	(void) reader_take(reader, (op[2] & PROTO_OP_LEASE) != 0 ? 8 : 0);
	return read_bytes(reader, get_u32(op + 4));
}

/* Returns the start key of a range. The reader has to be at the lengths of the two bounds. */
static Slice
start_of_range(Reader *reader)
{
	uint32_t len = read_u32(reader);

	(void) read_u32(reader);
	return read_bytes(reader, len);
}

static Slice
first_key(const Request *r)
{
	Reader reader = reader_of(r->payload, r->header.length);
	Slice key = { 0 };
	ProtoLock lock;

	switch (r->header.type) {
	case PROTO_PUT:
	case PROTO_DELETE:
	case PROTO_INCR:
	case PROTO_BATCH:
		skip_write_prefix(&reader);
		(void) reader_take(&reader, r->header.type == PROTO_BATCH ? 8 : 0);
		key = key_of_op(&reader);
		break;
	case PROTO_DELETE_RANGE:
		skip_write_prefix(&reader);
		/* Skip the limit and the flags. */
		(void) reader_take(&reader, 8);
		key = start_of_range(&reader);
		break;
	case PROTO_SCAN:
	case PROTO_COUNT:
		/* Skip the read prefix, the snapshot, the limit, the bytes of a page and the flags. */
		(void) reader_take(&reader, PROTO_READ_PREFIX + 20);
		key = start_of_range(&reader);
		break;
	case PROTO_LOCK:
		return proto_lock_decode(slice_of(r->payload, r->header.length), &lock) == ST_OK ? lock.name : key;
	default:
		return routing_key(r, &key) ? key : slice_of(NULL, 0);
	}
	return reader_ok(&reader) ? key : slice_of(NULL, 0);
}

bool
request_describe(const Request *r, RequestSummary *summary)
{
	int command = r->header.type;

	/* The commands inside CALL and ETCD are described when they run. */
	if (command <= 0 || command >= PROTO_COMMANDS || command == PROTO_CALL || command == PROTO_ETCD)
		return false;
	summary_begin(summary, SLOW_BINARY, proto_command_name(command));
	for (char *p = summary->command; *p != '\0'; p++)
		*p = (char) (*p >= 'a' && *p <= 'z' ? *p - 'a' + 'A' : *p);
	summary->waits = waits[command];
	summary->database = (uint8_t) routing_database(r);
	summary_set_key(summary, first_key(r));
	return true;
}

void
request_show(const Request *r)
{
	RequestSummary summary;

	if (request_describe(r, &summary))
		monitor_show(&summary, NULL, 0, false);
}

void
request_end_lap(const SlowBatch *batch, const Request *r, uint32_t requests)
{
	RequestSummary summary;

	(void) slow_end_lap(batch, r != NULL && request_describe(r, &summary) ? &summary : NULL, requests);
}

void
request_end_lap_alone(const Request *r)
{
	static const SlowBatch none;

	if (monitor_wants())
		request_show(r);
	request_end_lap(&none, r, 1);
}
