/*
 * set_file.c - the files in sets/: one set each (doc/dev/formats-backup.md).
 *
 * Each shard is backed up by itself, while keys can move between shards. A *set* records which backups or stretches of
 * log fit together, with a *member* for each shard (backup/set.h). This file encodes and decodes it. Each shard's
 * folder gets a copy, so that the shard can be restored without the other folders.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup_internal.h"
#include "common/coding.h"
#include "common/crc32c.h"

#define MAGIC "KVDBKSET"
#define FORMAT 1U
#define HEAD 48
#define MEMBER_HEAD 34
#define BYTES_MAX (64U << 20)
#define OF_BACKUP ".kvb"
#define OF_ARCHIVE ".kva"

const SetMember *
set_member(const BackupSet *s, const uint8_t cluster_id[16])
{
	size_t n;
	const SetMember *m = set_members(s, &n);

	for (size_t i = 0; i < n; i++)
		if (memcmp(m[i].cluster_id, cluster_id, sizeof m[i].cluster_id) == 0)
			return &m[i];
	return NULL;
}

bool
set_has_members_of(const BackupSet *s, const BackupSet *other)
{
	size_t n;
	const SetMember *m = set_members(other, &n);

	for (size_t i = 0; i < n; i++)
		if (set_member(s, m[i].cluster_id) == NULL)
			return false;
	return true;
}

void
set_free(BackupSet *s)
{
	holdings_free(&s->map);
	buf_free(&s->members.buf);
}

void
set_file_name(const BackupSet *s, char out[SET_NAME_MAX])
{
	size_t n;

	snprintf(out, SET_NAME_MAX, "%016" PRIx64 "%s", s->since_ms,
			 set_members(s, &n)->backup[0] != '\0' ? OF_BACKUP : OF_ARCHIVE);
}

bool
set_is_file_name(const char *name)
{
	return repo_is_numbered(name, OF_BACKUP) || repo_is_numbered(name, OF_ARCHIVE);
}

/* ---- writing */

static Status
put_short(Buf *out, Slice bytes)
{
	uint8_t len = (uint8_t) bytes.len;

	KV_TRY(buf_append(out, &len, 1));
	return buf_append_slice(out, bytes);
}

static Status
put_member(Buf *out, const SetMember *m)
{
	uint8_t head[MEMBER_HEAD];

	put_u16(head, m->shard);
	memcpy(head + 2, m->cluster_id, 16);
	put_u64(head + 18, m->from);
	put_u64(head + 26, m->to);
	KV_TRY(buf_append(out, head, sizeof head));
	KV_TRY(put_short(out, slice_str(m->name)));
	return put_short(out, slice_str(m->backup));
}

static Status
put_range(Buf *out, const HeldRange *r)
{
	uint8_t shard[2];

	put_u16(shard, r->shard);
	KV_TRY(buf_append(out, shard, sizeof shard));
	KV_TRY(put_short(out, slice_of(r->start.bytes, r->start.len)));
	return put_short(out, slice_of(r->end.bytes, r->end.len));
}

Status
set_encode(const BackupSet *s, Buf *out)
{
	uint8_t head[HEAD] = { 0 }, crc[4];
	size_t members, ranges;
	const SetMember *m = set_members(s, &members);
	const HeldRange *r = holdings_ranges(&s->map, &ranges);

	memcpy(head, MAGIC, sizeof MAGIC - 1);
	put_u32(head + 8, FORMAT);
	put_u64(head + 16, s->since_ms);
	put_u64(head + 24, s->until_ms);
	put_u64(head + 32, s->map.departed);
	put_u32(head + 40, (uint32_t) members);
	put_u32(head + 44, (uint32_t) ranges);
	KV_TRY(buf_set(out, slice_of(head, sizeof head)));
	for (size_t i = 0; i < members; i++)
		KV_TRY(put_member(out, &m[i]));
	for (size_t i = 0; i < ranges; i++)
		KV_TRY(put_range(out, &r[i]));
	put_u32(crc, crc32c(0, out->data, out->len));
	return buf_append(out, crc, sizeof crc);
}

static Status
write_into(const char *root, const SetMember *m, const char *name, Slice bytes)
{
	char path[FS_PATH_MAX];
	Repo r;

	snprintf(path, sizeof path, "%.400s/%s", root, m->name);
	KV_TRY(repo_open(&r, path));
	repo_path(&r, REPO_SETS, "", path);
	KV_TRY(r.store->mkdir(path));
	KV_TRY(r.store->sync(r.root));
	repo_path(&r, REPO_SETS, name, path);
	return r.store->replace(path, bytes.data, bytes.len);
}

Status
set_write(const char *root, const BackupSet *s)
{
	char name[SET_NAME_MAX];
	Buf bytes = { 0 };
	size_t n;
	const SetMember *m = set_members(s, &n);
	Status st = set_encode(s, &bytes);

	fs_allow_unsynced_dirs();
	set_file_name(s, name);
	for (size_t i = 0; st == ST_OK && i < n; i++)
		st = write_into(root, &m[i], name, slice_buf(&bytes));
	buf_free(&bytes);
	return st;
}

/* ---- reading */

static bool
read_text(Reader *r, char *out, size_t size)
{
	Slice text = read_bytes(r, read_u8(r));

	if (!reader_ok(r) || text.len >= size)
		return false;
	if (text.len > 0)
		memcpy(out, text.data, text.len);
	out[text.len] = '\0';
	return true;
}

static Status
read_member(Reader *r, BackupSet *s)
{
	const uint8_t *head = reader_take(r, MEMBER_HEAD);
	SetMember m = { .shard = 0 };

	if (head == NULL || !read_text(r, m.name, sizeof m.name) || !read_text(r, m.backup, sizeof m.backup))
		return ST_CORRUPT;
	m.shard = get_u16(head);
	memcpy(m.cluster_id, head + 2, sizeof m.cluster_id);
	m.from = get_u64(head + 18);
	m.to = get_u64(head + 26);
	return buf_append(&s->members.buf, &m, sizeof m);
}

static Status
read_range(Reader *r, BackupSet *s)
{
	uint16_t shard = read_u16(r);
	Slice start = read_bytes(r, read_u8(r));
	Slice end = read_bytes(r, read_u8(r));

	return reader_ok(r) ? holdings_add(&s->map, shard, start, end) : ST_CORRUPT;
}

static Status
decode(const uint8_t *p, size_t len, BackupSet *s)
{
	Reader r;

	if (len < HEAD + 4 || memcmp(p, MAGIC, sizeof MAGIC - 1) != 0 ||
		get_u32(p + len - 4) != crc32c(0, p, len - 4))
		return ST_CORRUPT;
	if (get_u32(p + 8) != FORMAT)
		return ST_FOREIGN;
	s->since_ms = get_u64(p + 16);
	s->until_ms = get_u64(p + 24);
	s->map.departed = get_u64(p + 32);
	r = reader_of(p + HEAD, len - HEAD - 4);
	for (uint32_t i = 0; i < get_u32(p + 40); i++)
		KV_TRY(read_member(&r, s));
	for (uint32_t i = 0; i < get_u32(p + 44); i++)
		KV_TRY(read_range(&r, s));
	return s->members.buf.len > 0 && reader_left(&r) == 0 ? ST_OK : ST_CORRUPT;
}

Status
set_read(const Repo *r, const char *name, BackupSet *out)
{
	char path[FS_PATH_MAX], *bytes;
	size_t len;
	Status st;

	*out = (BackupSet){ .since_ms = 0 };
	repo_path(r, REPO_SETS, name, path);
	KV_TRY(store_read_file(path, BYTES_MAX, &bytes, &len));
	st = decode((const uint8_t *) bytes, len, out);
	free(bytes);
	if (st != ST_OK)
		set_free(out);
	if (st == ST_FOREIGN)
		return status_fail(st, "\"%s\" has a format that this program does not know: use a newer one", path);
	if (st == ST_CORRUPT)
		return status_fail(st,
						   "\"%s\" is damaged: replace it with the file of that name in another shard's "
						   "folder, or remove it",
						   path);
	return st;
}
