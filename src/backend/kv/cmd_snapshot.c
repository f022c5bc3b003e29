/*
 * cmd_snapshot.c - SNAPSHOT_OPEN and SNAPSHOT_READ give a full copy of the data to a follower or a backup.
 *
 * A follower cannot catch up from the log if this node has recycled the records that it needs (rule C5). So, like a
 * backup, it copies the files of the LSM tree (*tables*) piece by piece with these commands of the binary protocol.
 * Compaction may delete them meanwhile, so the backend reads hard links of its own (replication/catchup/snapshot.c). A
 * backup is slowed down while other clients are active.
 */
#include "backend/audit.h"
#include "cmd_cluster_data.h"
#include "ipc/logclock.h"
#include "ipc/procslot.h"
#include "replication/snapshot.h"
#include "storage/level.h"

/* The offset of the node's incarnation in the request, after the cluster's id. */
#define AT_NODE 16
#define ANSWER_SIZE 48
/* The further bytes in the answer to a backup, which has no control file of this cluster. */
#define ANSWER_MORE 16
/* The size of a SNAPSHOT_READ request: the file's number, the offset, the length, and what to do with the file. */
#define READ_SIZE 24
enum { ACTION_READ, ACTION_CHECK, ACTION_RELEASE };
/* The most bytes in one answer. */
#define READ_BYTES_MAX 4194304u
/* The longest pause of a backup for each megabyte that it reads. */
#define YIELD_US 9000
/* A piece that is slowed down is read in parts of at most about this size. */
#define PART_BYTES 196608
/* A piece that is read within this time has come from the page cache, and so is no sign of a busy disk. */
#define CALM_US 1000
/* Clients count as writing for this time after the last flush of the log. */
#define WRITERS_NS 100000000

/* The snapshot is for a backup, which is slowed down for other clients. */
static bool patient;
/* How long the last piece took to read. */
static uint64_t read_us;

/*
 * Returns the microseconds by which a backup's next piece is delayed. A backup can wait, and clients cannot: they share
 * the disk that is read here, and often the one that the backup is written to. So each piece is delayed while clients
 * write. It is also delayed if other clients were served and the last piece took long to read, because disk or
 * processors are then busy. Without clients there is no delay.
 */
static uint64_t
rest_for_clients(uint32_t length)
{
	static uint64_t flushes, served, writers_until_ns;
	uint64_t now = bytes_of_others(), now_ns = clock_mono_ns();
	uint64_t rest_us = (uint64_t) YIELD_US * length / 1048576;
	WalStats log;

	wal_stats(&log);
	if (log.flushes != flushes)
		writers_until_ns = now_ns + WRITERS_NS;
	if (now_ns >= writers_until_ns) {
		uint64_t busy_us = now != served && read_us > CALM_US ? read_us : 0;

		rest_us = busy_us < rest_us ? busy_us : rest_us;
	}
	flushes = log.flushes;
	served = now;
	return rest_us;
}

/*
 * Appends a piece of a file. A piece that is delayed is read in parts, each after its share of the delay, so that a
 * client which wakes up waits for one part at most.
 */
static Status
read_piece(uint64_t number, uint64_t offset, uint32_t length, Buf *out)
{
	uint64_t rest_us = patient ? rest_for_clients(length) : 0;
	uint32_t parts = rest_us > 0 ? length / PART_BYTES + 1 : 1;

	read_us = 0;
	KV_TRY(buf_reserve(out, length));
	for (uint64_t i = 0; i < parts; i++) {
		uint64_t from = length * i / parts, to = length * (i + 1) / parts, begun_ns;
		size_t before = out->len;

		if (rest_us > 0)
			procslot_sleep(procslot_prepare_sleep(), rest_us / parts);
		begun_ns = clock_mono_ns();
		KV_TRY(snapshot_read(number, offset + from, (size_t) (to - from), out));
		read_us += (clock_mono_ns() - begun_ns) / 1000;
		if (out->len - before < to - from)
			/* A short read means the end of the file. */
			break;
	}
	return ST_OK;
}

Status
cmd_snapshot_open(Client *c, const Request *r)
{
	Reader reader = reader_of(r->payload, r->header.length);
	uint8_t p[ANSWER_SIZE + ANSWER_MORE + sizeof(int64_t)];
	const Control *control = kvstore_control();
	uint32_t level = kvstore_level();
	TransferSum sum = { 0 };
	bool node;
	Status st = check_member(c, &reader, &node);

	if (st == ST_OK && node && reader_left(&reader) == sizeof(Lsn))
		st = snapshot_resume(get_u64(r->payload + AT_NODE), read_u64(&reader), &sum);
	else if (st == ST_OK && (node || read_u8(&reader) != 1 || reader_left(&reader) != 0))
		st = status_fail(ST_BAD_REQUEST, "SNAPSHOT_OPEN has %d bytes, and then a position or the byte 1",
						 MEMBER_ID_SIZE);
	else if (st == ST_OK)
		st = snapshot_open(get_u64(r->payload + AT_NODE), &sum);
	audit("copy all data", slice_of(NULL, 0), st);
	if (st != ST_OK)
		return answer_error(c, r, st, 0);
	patient = !node;
	put_u64(p, sum.flushed);
	put_u64(p + 8, sum.term);
	put_u64(p + 16, sum.log_time);
	put_u64(p + 24, sum.files);
	put_u64(p + 32, sum.file_bytes);
	put_u64(p + 40, sum.list_bytes);
	put_u64(p + 48, control->crc_seed);
	put_u32(p + 56, control->wal_segment_size);
	put_u32(p + 60, level > control->format ? level : control->format);
	put_u64(p + 64, (uint64_t) logclock_offset());
	return answer_bytes(c, r, p, node ? ANSWER_SIZE : sizeof p);
}

Status
cmd_snapshot_read(Client *c, const Request *r)
{
	uint64_t number, offset;
	uint32_t length;
	size_t at;
	Status st;

	if (r->header.length != READ_SIZE || get_u32(r->payload + 20) > ACTION_RELEASE) {
		(void) status_fail(ST_BAD_REQUEST, "SNAPSHOT_READ has %d bytes, the last four 0, 1 or 2", READ_SIZE);
		return answer_error(c, r, ST_BAD_REQUEST, 0);
	}
	st = patient ? check_may_back_up(c) : check_proved(c);
	if (st != ST_OK)
		return answer_error(c, r, st, 0);
	number = get_u64(r->payload);
	if (get_u32(r->payload + 20) != ACTION_READ) {
		KV_TRY(answer_begin(c, &at));
		st = get_u32(r->payload + 20) == ACTION_CHECK ? snapshot_check_file(number)
													  : snapshot_release_through(number);
		return answer_done(c, r, at, st);
	}
	offset = get_u64(r->payload + 8);
	length = get_u32(r->payload + 16);
	if (length > READ_BYTES_MAX)
		length = READ_BYTES_MAX;
	KV_TRY(answer_begin(c, &at));
	st = offset > INT64_MAX - READ_BYTES_MAX
			 ? status_fail(ST_BAD_REQUEST, "the offset is too large for a file")
			 : read_piece(number, offset, length, &c->out);
	return answer_done(c, r, at, st);
}
