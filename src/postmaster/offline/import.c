/*
 * import.c - kvd --import-etcd: a snapshot or an export of etcd becomes a new data directory.
 *
 * It lets a user of etcd move to kvd with keys, leases and users. Clients remember etcd's *revisions*, the numbers of
 * its writes, so kvd's versions must continue above them.
 *
 * Offline. The file is read twice: first to check it and to learn its leases, then to write the keys and leases into
 * the log. As in a restore, the log is then replayed into tables, and the versions jump beyond etcd's revision
 * (jump.c). So history begins after the import, and watchers of old revisions list again. kvd.control is written last.
 */
#include <inttypes.h>
#include <stdio.h>

#include "backend/etcd_snapshot.h"
#include "backend/first_auth.h"
#include "backup/snapshot_file.h"
#include "common/config.h"
#include "common/escape.h"
#include "common/key_table.h"
#include "ipc/logclock.h"
#include "ipc/procslot.h"
#include "common/text.h"
#include "port/clock.h"
#include "port/config_files.h"
#include "port/fs.h"
#include "postmaster_internal.h"
#include "replication/votefile.h"
#include "storage/history.h"
#include "storage/lease.h"
#include "storage/level.h"
#include "storage/transfer.h"

/* The number of bytes that are read from the file at once, and the usual limit for one log record. */
#define PIECE 1048576
/* An error message shows at most this many bytes of a key. */
#define KEY_SHOWN 60
#define RECORD_OPS 4096
#define WRITE_MS 600000
/* The line with which contrib/etcd-export ends a complete export. */
#define LAST_LINE "{\"kvd-export\":\"complete\"}"
#define LOGINS_LINE "{\"kvd-export\":\"logins\"}"
#define REVISION_MAX (INT64_C(1) << 50)

typedef struct KnownLease {
	/* The bytes of `id`, as the key in the hash table. */
	Slice key;
	int64_t id, ttl;
} KnownLease;

static struct {
	const char *path;
	int fd;
	bool is_snapshot;
	EtcdSnapshot snapshot;
	EtcdUsers users;
	Control control;
	/* The leases that have not ended, as KnownLease entries. */
	KeyTable leases;
	uint64_t revision, announced;
	Lsn jump;
} job = { .leases.entry_size = sizeof(KnownLease) };

/* ---- reading the file */

typedef struct Pass {
	/* Is called for each key. It is NULL in the first pass, which only checks the file. */
	Status (*key)(struct Pass *p, const KeyValue *kv);
	uint64_t line, keys, left_out;
	Buf text, memory;
	/* The last key that was read. */
	Buf last;
	/* The operations of the next log record. */
	Buf body;
	uint32_t ops;
	/* The line LAST_LINE has been read. */
	bool complete;
} Pass;

static Status
record_lease(int64_t id, int64_t ttl)
{
	KnownLease *lease;

	if (ttl <= 0 || ttl > (int64_t) (LEASE_TTL_MAX_MS / 1000))
		return status_fail(ST_BAD_REQUEST, "lease %" PRIx64 " has an impossible TTL", (uint64_t) id);
	lease = key_table_entry(&job.leases, slice_of(&id, sizeof id));
	if (lease == NULL)
		return ST_OUT_OF_MEMORY;
	lease->id = id;
	lease->ttl = ttl;
	return ST_OK;
}

static Status
refuse_key(const KeyValue *kv)
{
	Buf shown = { 0 };
	Status st =
		escape_text(&shown, slice_of(kv->key.data, kv->key.len < KEY_SHOWN ? kv->key.len : KEY_SHOWN));

	if (st == ST_OK)
		st = status_fail(
			ST_BAD_REQUEST,
			"a key of %zu bytes with a value of %zu bytes is too large for kvd: delete it in etcd "
			"first. It begins with \"%.*s\"",
			kv->key.len, kv->value.len, (int) shown.len, (const char *) shown.data);
	buf_free(&shown);
	return st;
}

/* Checks the size of a key and its value, counts the key, and hands it to the Pass in `arg`. */
static Status
take_key(void *arg, const KeyValue *kv)
{
	Pass *p = arg;

	if (kv->key.len > (kv->lease != 0 ? LEASE_KEY_MAX : KV_KEY_MAX) || kv->value.len > KV_VALUE_MAX)
		return refuse_key(kv);
	p->keys++;
	return p->key != NULL ? p->key(p, kv) : ST_OK;
}

/* ---- a snapshot */

static Status
read_bytes_at(void *arg, uint64_t offset, size_t len, uint8_t *to)
{
	size_t got;

	(void) arg;
	KV_TRY(fs_pread(job.fd, to, len, offset, &got));
	return got == len ? ST_OK : status_fail(ST_CORRUPT, "it has become shorter while it was read");
}

static Status
check_snapshot(void)
{
	EtcdSnapshot *s = &job.snapshot;
	Pass p = { 0 };

	s->file.read = read_bytes_at;
	KV_TRY(fs_size(job.fd, &s->file.size));
	KV_TRY(etcd_snapshot_open(s));
	job.revision = s->revision;
	if (job.revision > REVISION_MAX)
		return status_fail(ST_BAD_REQUEST, "the revision is too high for kvd");
	KV_TRY(etcd_snapshot_leases(s, record_lease));
	KV_TRY(etcd_snapshot_users(s, &job.users));
	return etcd_snapshot_keys(s, take_key, &p);
}

/* ---- an export */

static Status
record_page(const ExportLine *page)
{
	if (page->revision > REVISION_MAX)
		return status_fail(ST_BAD_REQUEST, "the revision is too high for kvd");
	if (job.revision == 0)
		job.announced = (uint64_t) page->count;
	if ((uint64_t) page->revision > job.revision)
		job.revision = (uint64_t) page->revision;
	return ST_OK;
}

/* Reads the keys of one page of an export. It skips keys that the previous page already had. */
static Status
read_keys(Pass *p, ExportLine *page)
{
	KeyValue kv;
	Status st;

	while ((st = export_next_key(page, &kv)) == ST_OK) {
		if (slice_cmp(kv.key, slice_buf(&p->last)) <= 0)
			continue;
		KV_TRY(buf_set(&p->last, kv.key));
		KV_TRY(take_key(p, &kv));
	}
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static Status
read_line(Pass *p)
{
	ExportLine line;
	bool logins;

	p->line++;
	while (p->text.len > 0 && strchr(" \t\r", p->text.data[p->text.len - 1]) != NULL)
		p->text.len--;
	if (p->text.len == 0)
		return ST_OK;
	if (p->complete)
		return status_fail(ST_BAD_REQUEST, "more text follows the end of the export");
	p->complete = slice_eq(slice_buf(&p->text), slice_str(LAST_LINE));
	logins = slice_eq(slice_buf(&p->text), slice_str(LOGINS_LINE));
	job.users.logins |= logins;
	if (p->complete || logins) {
		buf_clear(&p->text);
		return ST_OK;
	}
	KV_TRY(export_read_line(slice_buf(&p->text), &p->memory, &line));
	buf_clear(&p->text);
	if (p->key == NULL && line.header.data != NULL)
		KV_TRY(record_page(&line));
	else if (p->key == NULL && line.ttl >= 0)
		KV_TRY(record_lease(line.lease, line.granted_ttl));
	return read_keys(p, &line);
}

/* Splits a piece of the file's text into lines, continuing the line in p->text. */
static Status
read_piece(Pass *p, Slice piece)
{
	for (const uint8_t *end; (end = memchr(piece.data, '\n', piece.len)) != NULL;) {
		size_t len = (size_t) (end - piece.data);

		KV_TRY(buf_append(&p->text, piece.data, len));
		KV_TRY(read_line(p));
		piece = slice_of(end + 1, piece.len - len - 1);
	}
	return buf_append_slice(&p->text, piece);
}

static Status
read_file(Pass *p)
{
	TextDecoder decoder = { 0 };
	Buf piece = { 0 }, text = { 0 };
	Status st = buf_reserve(&piece, PIECE);
	bool last = false;

	if (st == ST_OK)
		st = buf_reserve(&text, TEXT_ROOM(PIECE));
	for (uint64_t at = 0; st == ST_OK && !last;) {
		Slice rest;

		st = fs_pread(job.fd, piece.data, PIECE, at, &piece.len);
		rest = slice_buf(&piece);
		last = piece.len < PIECE;
		if (st == ST_OK)
			st = text_decode(&decoder, &rest, last, (char *) text.data, &text.len) == ST_OK
					 ? read_piece(p, slice_buf(&text))
					 : text_fail(&decoder, job.path);
		at += piece.len - rest.len;
	}
	if (st == ST_OK)
		st = read_line(p);
	text_end(&decoder);
	buf_free(&piece);
	buf_free(&text);
	buf_free(&p->text);
	buf_free(&p->memory);
	buf_free(&p->last);
	return st == ST_BAD_REQUEST ? status_prefix(st, "%s, line %" PRIu64, job.path, p->line) : st;
}

/* ---- checking a snapshot or an export */

/* Returns true if the text of the file's first bytes begins like JSON. read_file() reports bytes that do not fit. */
static bool
begins_like_json(Slice head)
{
	char text[TEXT_ROOM(SNAPSHOT_HEAD)];
	size_t len;

	(void) !text_decode_file(head, job.path, text, &len);
	return text[strspn(text, " \t\r\n")] == '{';
}

static Status
check_start(void)
{
	char head[SNAPSHOT_HEAD + 1] = "";
	size_t len;
	Status st = fs_pread(job.fd, head, SNAPSHOT_HEAD, 0, &len);

	if (st != ST_OK)
		return status_prefix(st, "%s is read twice, so it has to be a file, and not a pipe or a folder",
							 job.path);
	if (len == 0)
		return status_fail(ST_BAD_REQUEST, "%s is empty", job.path);
	if (snapshot_file_recognizes(slice_of(head, len)))
		return status_fail(ST_USAGE,
						   "%s is a snapshot of kvd, not of etcd: use --restore instead of --import-etcd",
						   job.path);
	job.is_snapshot = bolt_recognizes(slice_of(head, len));
	if (job.is_snapshot || begins_like_json(slice_of(head, len)))
		return ST_OK;
	return status_fail(ST_BAD_REQUEST,
					   "%s is neither a snapshot of etcd nor an output of contrib/etcd-export, or its "
					   "beginning is damaged. If it is compressed, unpack it first",
					   job.path);
}

Status
import_check(const char *path)
{
	Pass p = { 0 };
	Status st;

	job.path = path;
	KV_TRY(fs_open(path, FS_READ, &job.fd));
	KV_TRY(check_start());
	if (job.is_snapshot) {
		st = check_snapshot();
		return st == ST_OK ? ST_OK : status_prefix(st, "nothing was imported from %s", path);
	}
	KV_TRY(read_file(&p));
	if (job.revision == 0)
		return status_fail(ST_BAD_REQUEST,
						   "%s has no output of \"etcdctl get\": make it with contrib/etcd-export", path);
	if (!p.complete)
		return status_fail(ST_BAD_REQUEST,
						   "%s is cut short, or contrib/etcd-export did not make it: export "
						   "again with that script",
						   path);
	if (p.keys != job.announced)
		return status_fail(ST_BAD_REQUEST,
						   "%s has %" PRIu64 " keys, but its first page counts %" PRIu64
						   ": export again, with all pages at one revision",
						   path, p.keys, job.announced);
	return ST_OK;
}

/* ---- writing the log */

static Status
write_record(Pass *p)
{
	Lsn version;

	if (p->ops > 0)
		KV_TRY(kvstore_write(wal_generation(), &p->body, p->ops, ACK_QUORUM, WRITE_MS, false, &version));
	buf_clear(&p->body);
	p->ops = 0;
	return ST_OK;
}

static Status
make_room(Pass *p, size_t bytes)
{
	return p->ops == RECORD_OPS || p->body.len + bytes > PIECE ? write_record(p) : ST_OK;
}

/*
 * Adds a key with etcd's revisions to the next record. This process is the only writer, so it knows the entry's
 * version, and can store the distance to etcd's revision, modulo 2^64.
 */
static Status
write_key(Pass *p, const KeyValue *kv)
{
	static const uint8_t space = KEYSPACE_USER;
	static Buf key;
	uint8_t given[OP_GIVEN_SIZE];
	Op op = { .kind = OP_PUT, .value = kv->value };

	if (kv->lease != 0 && key_table_find(&job.leases, slice_of(&kv->lease, sizeof kv->lease)) == NULL) {
		p->left_out++;
		return ST_OK;
	}
	KV_TRY(make_room(p, kv->key.len + kv->value.len));
	KV_TRY(buf_set(&key, slice_of(&space, 1)));
	KV_TRY(buf_append_slice(&key, kv->key));
	op.key = slice_buf(&key);
	op_give_attributes(&op,
					   &(Attributes){ .distance = wal_inserted() + p->ops - (uint64_t) kv->mod_revision,
									  .created = (uint64_t) kv->create_revision,
									  .counter = (uint64_t) kv->version,
									  .lease = (uint64_t) kv->lease },
					   given);
	p->ops++;
	return op_encode(&p->body, &op);
}

/* Adds an operation to the next record of the Pass in `arg`. */
static Status
write_op(void *arg, const Op *op)
{
	Pass *p = arg;

	KV_TRY(make_room(p, op->key.len + op->value.len));
	p->ops++;
	return op_encode(&p->body, op);
}

static Status
write_leases(Pass *p)
{
	for (size_t i = 0; i < job.leases.n; i++) {
		const KnownLease *lease = key_table_at(&job.leases, i);
		LeaseChange grant = { .action = LEASE_GRANT,
							  .id = (uint64_t) lease->id,
							  .ttl_ms = (uint64_t) lease->ttl * 1000 };

		KV_TRY(make_room(p, 0));
		KV_TRY(lease_encode_change(&p->body, &grant, 0));
		p->ops++;
	}
	return write_record(p);
}

static Status
open_log(void)
{
	Lsn start, end;
	Vote vote;

	KV_TRY(votefile_read(job.control.node_incarnation, &vote));
	vote.term++;
	KV_TRY(votefile_write(&vote));
	kvstore_set_level(LEVEL_NEWEST);
	wal_set_alone_limit(UINT64_MAX);
	logclock_begin_term(0, clock_wall_ms());
	KV_TRY(wal_begin_term(vote.term, logclock_now(), &start, &end));
	wal_open_gate();
	return history_insert_beginning(wal_generation(), &end);
}

static Status
write_all(void)
{
	Pass p = { .key = write_key };
	Status st;

	KV_TRY(open_log());
	st = job.is_snapshot ? etcd_snapshot_keys(&job.snapshot, take_key, &p) : read_file(&p);
	if (st == ST_OK)
		st = import_logins_write(&job.users, write_op, &p);
	/* The leases come last, so that the import uses up none of their TTL. */
	if (st == ST_OK)
		st = write_leases(&p);
	buf_free(&p.body);
	KV_TRY(st);
	printf("imported %" PRIu64 " keys and %zu leases, as of revision %" PRIu64 "\n", p.keys - p.left_out,
		   job.leases.n, job.revision);
	if (p.left_out > 0)
		printf("left out %" PRIu64 " keys whose leases have ended\n", p.left_out);
	fflush(stdout);
	return ST_OK;
}

/* ---- the whole import */

static Status
begin_again(void *arg)
{
	(void) arg;
	KV_TRY(shmem_create(&job.control));
	procslot_attach(PROC_REPLAY, PROC_REPLAY);
	return wal_restart_without(job.jump);
}

static Status
raise_versions(void)
{
	TransferSum tables;

	KV_TRY(transfer_tables_end(&tables));
	KV_TRY(jump_target(&job.control, tables.flushed > job.revision ? tables.flushed : job.revision, 0,
					   &job.jump));
	KV_TRY(jump_tables(&job.control, job.jump));
	return jump_stage("beginning a new log", begin_again, NULL);
}

static Status
import_all(void)
{
	KV_TRY(first_auth_check(false));
	KV_TRY(import_logins_prepare(&job.users));
	KV_TRY(control_make(&job.control, (uint32_t) config.wal_segment_size));
	KV_TRY(initdir_make_marker(RESTORE_MARKER));
	KV_TRY(initdir_sweep());
	KV_TRY(config_write_sample_file("."));
	KV_TRY(first_auth_keep());
	KV_TRY(votefile_create(job.control.node_incarnation));
	KV_TRY(kvstore_create(&job.control));
	KV_TRY(jump_replay(&job.control, write_all));
	KV_TRY(raise_versions());
	KV_TRY(fs_sync_dir("."));
	KV_TRY(fs_give_to_owner("."));
	KV_TRY(control_write(&job.control));
	return fs_give_to_owner(".");
}

Status
import_do(const char *shown)
{
	Status st = import_all();

	if (st != ST_OK)
		return status_prefix(
			st,
			"%s is incomplete, and no server starts there; once the cause is gone, run the same "
			"command again. The cause",
			shown);
	KV_TRY(initdir_tidy());
	if (job.is_snapshot && !job.snapshot.file.has_checksum)
		printf("the file has no checksum, so damage in a value would go unnoticed. If it is member/snap/db, "
			   "it has "
			   "all writes only if that etcd was stopped cleanly\n");
	if (!job.is_snapshot && job.users.logins)
		printf("an export has no users: add them with kvctl user add, or import a snapshot instead\n");
	import_logins_tell(&job.users, shown);
	printf("made %s, as a new cluster of one node.\n"
		   "  start it:    kvctl start -D %s%s\n"
		   "  other nodes: they join with empty directories: kvctl cluster add (doc/cluster.md)\n",
		   shown, shown, restore_start_options());
	return ST_OK;
}
