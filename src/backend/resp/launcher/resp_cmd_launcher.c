/*
 * resp_cmd_launcher.c - the Redis commands that need kvd-redis-server, such as SYNC and BGREWRITEAOF.
 *
 * kvd-redis-server, the *launcher*, stands in for the program redis-server and starts kvd. Backup scripts expect a dump
 * in Redis' format from SAVE or redis-cli --rdb, and it is the launcher that writes this format. So these commands
 * choose the snapshot, send the launcher a request, and wait. That needs a backend that may sleep.
 *
 * SYNC gets an open file from the launcher, and sends it at its client's pace. So a client that does not read keeps
 * only that file and its backend, until client_check_reader() gives it up.
 */
#include <inttypes.h>

#include "common/config.h"
#include "common/integer.h"
#include "common/kv_assert.h"
#include "common/redis_advice.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "port/child.h"
#include "port/fs.h"
#include "port/net.h"
#include "port/proc.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_launcher.h"
#include "storage/shard.h"
#include "storage/wal_defer.h"
#include "syntax/resp_word.h"

#define PIECE_BYTES 65536
#define KEEP_ALIVE_MS 1000
/* At most one backend in this many sends a dump. The others stay free for SAVE, CONFIG SET and large requests. */
#define BACKENDS_PER_DOWNLOAD 4
#define DUMP_WORDS 3
#define END_MARKER_BYTES 40

typedef struct DumpRequest {
	char changes[INTEGER_TEXT_MAX], snapshot[INTEGER_TEXT_MAX];
	Slice word[DUMP_WORDS];
} DumpRequest;

/*
 * Builds the request for a dump of the data as of now. The log is synced first, so that a power cut cannot leave the
 * dump with writes that the store has lost.
 */
static void
fix_snapshot(const char *how, DumpRequest *q)
{
	uint64_t changes = atomic_load(&launcher->changes);
	Lsn applied = kvstore_applied();

	q->word[0] = slice_str(how);
	q->word[1] = slice_of(q->changes, integer_format((int64_t) changes, q->changes));
	q->word[2] = slice_of(q->snapshot, integer_format((int64_t) shard_version(applied), q->snapshot));
	wal_sync_below(applied);
}

Status
resp_launcher_save(RespClient *k, const char *how)
{
	char answer[LAUNCHER_ANSWER_MAX];
	DumpRequest q;
	Status st;

	KV_DEBUG_ASSERT(launcher != NULL);
	fix_snapshot(how, &q);
	st = resp_launcher_ask(q.word, DUMP_WORDS, answer);
	audit("request dump", slice_str(how), st);
	if (st == ST_OK)
		return resp_simple(k, answer);
	return answer[0] != '\0' ? resp_error(k, "%s", answer) : resp_refuse(k, st);
}

static Status
cmd_bgrewriteaof(RespClient *k, const RespRequest *r)
{
	(void) r;
	return resp_launcher_save(k, "BGREWRITEAOF");
}

/* Refuses CONFIG REWRITE. The error begins like that of any other kvd server, and then says what works instead. */
static Status
cmd_config_rewrite(RespClient *k, const RespRequest *r)
{
	return resp_error(k, "ERR unknown subcommand '%.*s'. Try CONFIG HELP. " ADVICE_CONFIG_REWRITE,
					  RESP_SHOWN(r->arg[1]));
}

/* ---- redis-cli --rdb */

static Status
cmd_replconf(RespClient *k, const RespRequest *r)
{
	if (r->n % 2 == 0)
		return resp_error(k, "ERR syntax error");
	for (int i = 1; i < r->n; i += 2) {
		if (resp_is_word(r->arg[i], "rdb-only"))
			k->wants_dump = resp_is_word(r->arg[i + 1], "1");
		else if (!resp_is_word(r->arg[i], "capa") && !resp_is_word(r->arg[i], "version"))
			return resp_error(k, LAUNCHER_NO_REPLICAS);
	}
	(void) permissions_refresh();
	k->client.peer.fetches_dump = k->wants_dump && permissions_command(ACCESS_BACKUP, "") == ST_OK;
	return resp_ok(k);
}

/* Waits until the launcher passes the file of the dump. As with Redis, the client gets newlines meanwhile. */
static Status
await_file(Client *c, int socket, int *file)
{
	char answer[LAUNCHER_ANSWER_MAX];
	int fds[NET_PASS_FDS];
	bool is_readable;

	while (net_take(socket, fds, answer, sizeof answer) == 0) {
		if (child_stop)
			return status_fail(ST_SHUTTING_DOWN, "the server is shutting down");
		child_end_if_orphaned();
		child_poll(&socket, &is_readable, 1, KEEP_ALIVE_MS);
		KV_TRY(buf_append(&c->out, "\n", !is_readable));
		KV_TRY(client_send(c));
	}
	*file = fds[0];
	return *file >= 0 ? ST_OK : status_fail(ST_BAD_REQUEST, "cannot write the dump; the log has the cause");
}

static Status
ask_for_file(Client *c, int *file)
{
	DumpRequest q;
	int pair[2];
	Status st;

	KV_TRY(net_socket_pair(pair));
	fix_snapshot("SYNC", &q);
	st = launcher_send(q.word, DUMP_WORDS, pair[1]);
	if (st == ST_OK)
		st = await_file(c, pair[0], file);
	net_close_pair(pair);
	return st;
}

/*
 * Sends the dump between two random markers. If its length were sent instead, redis-cli would leave the tail of a
 * longer file.
 */
static Status
send_file(Client *c, int file)
{
	uint64_t size;
	size_t got;
	uint8_t end_marker[END_MARKER_BYTES];

	KV_TRY(fs_size(file, &size));
	KV_TRY(proc_random(end_marker, sizeof end_marker));
	for (size_t i = 0; i < sizeof end_marker; i++)
		end_marker[i] = (uint8_t) "0123456789abcdef"[end_marker[i] % 16];
	KV_TRY(buf_printf(&c->out, "$EOF:%.*s\r\n", END_MARKER_BYTES, (const char *) end_marker));
	for (uint64_t at = 0; at < size; at += got) {
		KV_TRY(client_send(c));
		KV_TRY(buf_reserve(&c->out, PIECE_BYTES));
		KV_TRY(fs_pread(file, c->out.data + c->out.len, min_u64(PIECE_BYTES, size - at), at, &got));
		if (got == 0 || child_stop)
			return status_fail(ST_CLOSED, "the dump for SYNC was cut short");
		c->out.len += got;
	}
	return buf_append(&c->out, end_marker, sizeof end_marker);
}

/*
 * Returns a number that identifies the backend now in this process slot, and no later one. Returns 0 if there is none.
 */
static uint64_t
holder_in(int slot)
{
	const ProcSlot *s = procslot_get(slot);

	return atomic_load(&s->state) == PROC_LIVE ? (uint64_t) slot << 32 | atomic_load(&s->generation) : 0;
}

/*
 * Takes one of the first `slots` entries for downloads, or returns NULL if all are taken. The entry of a backend that
 * was killed counts as free.
 */
static _Atomic uint64_t *
take_download_slot(uint64_t slots)
{
	for (_Atomic uint64_t *slot = launcher->downloads; slot < launcher->downloads + slots; slot++) {
		uint64_t holder = atomic_load(slot);

		while (holder == 0 || holder != holder_in((int) (holder >> 32)))
			if (atomic_compare_exchange_strong(slot, &holder, holder_in(my_slot_no)))
				return slot;
	}
	return NULL;
}

static Status
cmd_sync(RespClient *k, const RespRequest *r)
{
	uint64_t slots =
		min_u64(max_u64((uint64_t) config.max_backends / BACKENDS_PER_DOWNLOAD, 1), LAUNCHER_DOWNLOADS_MAX);
	_Atomic uint64_t *slot = take_download_slot(slots);
	int file = -1;
	Status st = slot == NULL
					? status_fail(ST_BAD_REQUEST,
								  "%" PRIu64 " clients are fetching a dump already: try again later", slots)
					: ask_for_file(&k->client, &file);

	(void) r;
	audit("copy all data", slice_str("SYNC"), st);
	if (st == ST_OK) {
		st = send_file(&k->client, file);
		net_close(file);
	} else if (st != ST_CLOSED) {
		st = resp_refuse(k, st);
	}
	if (slot != NULL)
		atomic_store(slot, 0);
	return st;
}

const RespCommand resp_launcher_commands[] = {
	{ "bgrewriteaof", cmd_bgrewriteaof, 1, RESP_ALONE | RESP_ADMIN | RESP_BORROWS | RESP_AFTER_LOADING,
	  ACCESS_ADMIN, RESP_NO_KEYS, PROTO_CHECKPOINT, "server", "",
	  "Begins to write the append-only files anew." },
	{ "config|rewrite", cmd_config_rewrite, -2, RESP_ALONE | RESP_ADMIN | RESP_NO_MULTI, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_PING, "server", "", "Is refused: change redis.conf yourself." },
	{ "replconf", cmd_replconf, -1,
	  RESP_GATEWAY_REFUSES | RESP_ALONE | RESP_ADMIN | RESP_NO_MULTI | RESP_OF_CONNECTION, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_PING, "server", "[option value [option value ...]]",
	  "Says that SYNC is to send one dump." },
	{ "sync", cmd_sync, 1,
	  RESP_GATEWAY_REFUSES | RESP_ALONE | RESP_ADMIN | RESP_NO_MULTI | RESP_BORROWS | RESP_AFTER_LOADING |
		  RESP_SENDS_DUMP,
	  ACCESS_BACKUP, RESP_NO_KEYS, PROTO_CHECKPOINT, "server", "", "Sends a dump of all keys." },
	{ 0 },
};
