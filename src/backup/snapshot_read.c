/*
 * snapshot_read.c - checks a snapshot, and unpacks it into a folder of backups (backup/snapshot_file.h).
 *
 * A *snapshot* is the file that "etcdctl snapshot save" gets from kvd: a tar archive of one backup, followed by its
 * SHA-256. kvd unpacks it before it starts as a server, so that the ordinary restore can read it. Size and checksum are
 * checked first. Only paths of the forms that a backup has are accepted, so nothing is written outside the folder.
 */
#include <inttypes.h>
#include <stdio.h>

#include "backup/snapshot_file.h"
#include "backup_internal.h"
#include "common/integer.h"
#include "common/sha256.h"
#include "common/slice_take.h"

#define PIECE 524288
#define NAME_SIZE 100
#define SIZE_AT 124
#define SIZE_DIGITS 11

static uint8_t piece[PIECE];

/* The label's name or its text is enough, so a snapshot with damage in one of them is reported as damaged. */
bool
snapshot_file_recognizes(Slice head)
{
	return slice_has_prefix(head, slice_of(SNAPSHOT_LABEL, sizeof SNAPSHOT_LABEL)) ||
		   (head.len > 0 && slice_has_prefix(slice_str(SNAPSHOT_LABEL), head)) ||
		   (head.len > TAR_BLOCK &&
			slice_has_prefix(slice_after(head, TAR_BLOCK), slice_str("format\t1\nbytes\t")));
}

static Status
read_exactly(int fd, uint64_t at, size_t len)
{
	size_t got;

	KV_TRY(fs_pread(fd, piece, len, at, &got));
	if (got < len)
		return status_fail(ST_CORRUPT, "it is cut short: it has only %" PRIu64 " bytes", at + got);
	return ST_OK;
}

static size_t
piece_size(uint64_t left)
{
	return left < PIECE ? (size_t) left : PIECE;
}

/* ---- checking */

/* Parses the number that follows `before` in the label's text. Returns false if there is none. */
static bool
find_number(const char *label, const char *before, uint64_t *value)
{
	const char *at = strstr(label, before);

	if (at == NULL)
		return false;
	at += strlen(before);
	return integer_parse_u64(slice_of(at, strcspn(at, "\n")), value);
}

static Status
compare_checksum(int fd, uint64_t size, bool *matches)
{
	uint64_t end = size - SHA256_SIZE;
	uint8_t sum[SHA256_SIZE];
	Sha256 h;

	sha256_begin(&h);
	for (uint64_t at = 0; at < end; at += PIECE) {
		KV_TRY(read_exactly(fd, at, piece_size(end - at)));
		sha256_add(&h, piece, piece_size(end - at));
	}
	sha256_end(&h, sum);
	KV_TRY(read_exactly(fd, end, sizeof sum));
	*matches = memcmp(piece, sum, sizeof sum) == 0;
	return ST_OK;
}

Status
snapshot_file_check(int fd)
{
	char label[TAR_BLOCK + 1] = "";
	uint64_t size, format = 0, announced = 0;
	bool has_size, matches = false;

	KV_TRY(fs_size(fd, &size));
	KV_TRY(read_exactly(fd, 0, SNAPSHOT_HEAD));
	memcpy(label, piece + TAR_BLOCK, TAR_BLOCK);
	has_size = find_number(label, "format\t", &format) && find_number(label, "\nbytes\t", &announced);
	if (has_size && size != announced)
		return status_fail(ST_CORRUPT, "%s: it has %" PRIu64 " bytes instead of %" PRIu64,
						   size < announced ? "it is cut short" : "something was appended to it", size,
						   announced);
	KV_TRY(compare_checksum(fd, size, &matches));
	if (!matches)
		return status_fail(ST_CORRUPT, "it is damaged: the SHA-256 at its end does not match its contents");
	if (format != SNAPSHOT_FORMAT)
		return status_fail(ST_FOREIGN, "it has format %" PRIu64 ", this kvd knows %d: use a newer kvd",
						   format, SNAPSHOT_FORMAT);
	return ST_OK;
}

/* ---- unpacking */

typedef struct Member {
	char name[NAME_SIZE + 1];
	uint64_t at, bytes; /* The offset and the size of the file's contents in the archive. */
} Member;

static bool
is_plain(Slice name)
{
	for (size_t i = 0; i < name.len; i++) {
		uint8_t c = name.data[i], lower = c | 0x20;

		if ((lower < 'a' || lower > 'z') && (c < '0' || c > '9') && (c != '.' || i == 0))
			return false;
	}
	return name.len > 0;
}

/* Returns whether `path` has the form files/NAME or backups/ID/NAME. */
static bool
is_in_backup(Slice path)
{
	Slice folder = slice_take_until(&path, '/');

	if (slice_eq(folder, slice_str(REPO_BACKUPS)))
		return is_plain(slice_take_until(&path, '/')) && is_plain(path);
	return slice_eq(folder, slice_str(REPO_FILES)) && is_plain(path);
}

/*
 * Reads the tar header at the offset `at`. m->name is empty at the end of the archive. Returns CORRUPT for a file that
 * no backup has.
 */
static Status
read_member(int fd, uint64_t at, Member *m)
{
	bool valid = true;

	KV_TRY(read_exactly(fd, at, TAR_BLOCK));
	*m = (Member){ .at = at + TAR_BLOCK };
	memcpy(m->name, piece, NAME_SIZE);
	if (m->name[0] == '\0')
		return ST_OK;
	for (const uint8_t *digit = piece + SIZE_AT; digit < piece + SIZE_AT + SIZE_DIGITS; digit++) {
		valid &= *digit >= '0' && *digit <= '7';
		m->bytes = m->bytes << 3 | (*digit & 7);
	}
	if (!valid || !is_in_backup(slice_str(m->name)))
		return status_fail(ST_CORRUPT, "it is damaged: at byte %" PRIu64 " begins no file of a backup", at);
	return ST_OK;
}

static Status
copy_member(int fd, const Member *m, int to)
{
	for (uint64_t done = 0; done < m->bytes; done += PIECE) {
		KV_TRY(read_exactly(fd, m->at + done, piece_size(m->bytes - done)));
		KV_TRY(fs_pwrite(to, piece, piece_size(m->bytes - done), done));
	}
	return ST_OK;
}

static Status
unpack_member(int fd, const Member *m, const char *folder)
{
	char path[FS_PATH_MAX];
	Status st, closed;
	int to;

	snprintf(path, sizeof path, "%s/%.*s", folder, (int) (strrchr(m->name, '/') - m->name), m->name);
	KV_TRY(fs_mkdir(path));
	snprintf(path, sizeof path, "%s/%s", folder, m->name);
	KV_TRY(fs_open(path, FS_CREATE_NEW, &to));
	st = copy_member(fd, m, to);
	closed = fs_close(to);
	return st != ST_OK ? st : closed;
}

Status
snapshot_file_unpack(int fd, const char *folder)
{
	char path[FS_PATH_MAX];
	Member m;

	snprintf(path, sizeof path, "%s/" REPO_BACKUPS, folder);
	KV_TRY(fs_mkdir(folder));
	KV_TRY(fs_mkdir(path));
	for (uint64_t at = SNAPSHOT_HEAD;; at = m.at + (m.bytes + TAR_BLOCK - 1) / TAR_BLOCK * TAR_BLOCK) {
		KV_TRY(read_member(fd, at, &m));
		if (m.name[0] == '\0')
			return ST_OK;
		KV_TRY(unpack_member(fd, &m, folder));
	}
}
