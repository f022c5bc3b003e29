/*
 * fuzz_etcd_snapshot.c - etcd's database file: refused, or read within its bounds, with users that kvd can store.
 *
 * kvd writes no such files, so the seeds come from a small encoder here.
 */
#include "backend/etcd_snapshot.h"
#include "common/sha256.h"
#include "common/user.h"
#include "fuzz.h"

#define PAGE ((size_t) 512)
#define PAGES 7
#define META_SUM_AT 72
#define BYTES(text) { (const uint8_t *) (text), sizeof(text) - 1 }

static Status
read_memory(void *arg, uint64_t offset, size_t len, uint8_t *to)
{
	const Slice *file = arg;

	FUZZ_CHECK(offset <= file->len && len <= file->len - offset);
	memcpy(to, file->data + offset, len);
	return ST_OK;
}

static Status
count_key(void *arg, const KeyValue *kv)
{
	FUZZ_CHECK(kv->key.len > 0 && kv->create_revision <= kv->mod_revision);
	fuzz_touch(kv->key);
	fuzz_touch(kv->value);
	++*(size_t *) arg;
	return ST_OK;
}

static Status
take_lease(int64_t id, int64_t ttl)
{
	(void) ttl;
	FUZZ_CHECK(id != 0);
	return ST_OK;
}

static void
check_users(const EtcdUsers *users)
{
	static User u;

	for (size_t i = 0; i < users->all.n; i++) {
		const ImportedUser *imported = key_table_at(&users->all, i);

		FUZZ_CHECK(user_name_ok(imported->key));
		FUZZ_MUST(user_decode(slice_buf(&imported->stored), &u));
		FUZZ_CHECK(u.passwords == 0 &&
				   (!imported->is_group || (u.flags == 0 && user_cluster_permissions(&u) == 0)));
	}
}

/* Returns how many keys, users and groups there are; 0 if the file is refused. */
static size_t
read_file(Slice file)
{
	EtcdSnapshot s = { .file = { .size = file.len, .read = read_memory, .arg = &file } };
	EtcdUsers users = { 0 };
	size_t found = 0;
	Status st = etcd_snapshot_open(&s);

	if (st == ST_OK) {
		FUZZ_MUST(etcd_snapshot_keys(&s, count_key, &found));
		st = etcd_snapshot_leases(&s, take_lease);
	}
	if (st == ST_OK)
		st = etcd_snapshot_users(&s, &users);
	if (st == ST_OK)
		check_users(&users);
	FUZZ_CHECK(st == ST_OK || st == ST_CORRUPT || st == ST_FOREIGN);
	found += users.all.n;
	etcd_users_free(&users);
	etcd_snapshot_free(&s);
	return st == ST_OK ? found : 0;
}

static void
correct_checksums(uint8_t *file, size_t size)
{
	Sha256 h;

	for (size_t at = 0; at <= PAGE && at + META_SUM_AT + 8 <= size; at += PAGE) {
		uint64_t hash = UINT64_C(14695981039346656037);

		for (size_t i = 16; i < META_SUM_AT; i++)
			hash = (hash ^ file[at + i]) * UINT64_C(1099511628211);
		put_u64(file + at + META_SUM_AT, hash);
	}
	if (size % PAGE != SHA256_SIZE)
		return;
	sha256_begin(&h);
	sha256_add(&h, file, size - SHA256_SIZE);
	sha256_end(&h, file + size - SHA256_SIZE);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Buf copy = { 0 };

	(void) read_file(slice_of(data, size));
	FUZZ_MUST(buf_set(&copy, slice_of(data, size)));
	correct_checksums(copy.data, copy.len);
	if (!slice_eq(slice_buf(&copy), slice_of(data, size)))
		(void) read_file(slice_buf(&copy));
	buf_free(&copy);
	return 0;
}

/* ---- seeds */

typedef struct Pair {
	Slice key, value;
} Pair;

/* Returns its size. */
static size_t
put_leaf(uint8_t *page, uint64_t id, uint32_t flags, const Pair *pairs, size_t n)
{
	size_t at = 16 + 16 * n;

	put_u64(page, id);
	put_u16(page + 8, 2);
	put_u16(page + 10, (uint16_t) n);
	for (size_t i = 0; i < n; i++) {
		uint8_t *e = page + 16 + 16 * i;

		put_u32(e, flags);
		put_u32(e + 4, (uint32_t) (page + at - e));
		put_u32(e + 8, (uint32_t) pairs[i].key.len);
		put_u32(e + 12, (uint32_t) pairs[i].value.len);
		memcpy(page + at, pairs[i].key.data, pairs[i].key.len);
		memcpy(page + at + pairs[i].key.len, pairs[i].value.data, pairs[i].value.len);
		at += pairs[i].key.len + pairs[i].value.len;
	}
	return at;
}

#define REVISION(n) "\0\0\0\0\0\0\0" n "_\0\0\0\0\0\0\0\0"

/* Page 4 is a branch above the leaves 5 and 6. Key a is put twice, b is deleted, and c has a lease. */
static void
put_keys(uint8_t *file)
{
	static const Pair changes[] = {
		{ BYTES(REVISION("\2")), BYTES("\n\1a\20\2\30\2 \1*\1x") },
		{ BYTES(REVISION("\3")), BYTES("\n\1b\20\3\30\3 \1*\1y") },
		{ BYTES(REVISION("\4")), BYTES("\n\1a\20\2\30\4 \2*\1z") },
		{ BYTES(REVISION("\5") "t"), BYTES("\n\1b") },
		{ BYTES(REVISION("\6")), BYTES("\n\1c\20\6\30\6 \1\60\7") },
		{ BYTES(REVISION("\77")), BYTES("") },
	};
	uint8_t *branch = file + 4 * PAGE;

	put_u64(branch, 4);
	put_u16(branch + 8, 1);
	put_u16(branch + 10, 2);
	for (size_t i = 0; i < 2; i++) {
		put_u64(branch + 16 + 16 * i + 8, 5 + i);
		(void) put_leaf(file + (5 + i) * PAGE, 5 + i, 0, changes + 3 * i, 3);
	}
}

/* The root has the pages 2 and 3. All buckets but "key" are inside it. */
static void
put_root(uint8_t *file)
{
	static const struct {
		const char *name;
		Pair pairs[2];
		size_t n;
	} buckets[] = {
		{ "auth", { { BYTES("authEnabled"), BYTES("\1") } }, 1 },
		{ "authRoles",
		  { { BYTES("r"), BYTES("\n\1r\22\10\10\2\22\1a\32\1b\22\3\22\1k") },
			{ BYTES("u"), BYTES("\n\1u\22\10\22\2ab\32\2ac") } },
		  2 },
		{ "authUsers",
		  { { BYTES("root"), BYTES("\n\4root\32\4root") }, { BYTES("u"), BYTES("\n\1u\22\1p\32\1r\32\1u") } },
		  2 },
		{ "key", { { BYTES(""), BYTES("") } }, 0 },
		{ "lease", { { BYTES("\0\0\0\0\0\0\0\7"), BYTES("\10\7\20\77") } }, 1 },
		{ "meta", { { BYTES("finishedCompactRev"), BYTES(REVISION("\1")) } }, 1 },
	};
	enum { N = sizeof buckets / sizeof *buckets };
	uint8_t values[N][PAGE] = { { 0 } };
	Pair pairs[N];

	for (size_t i = 0; i < N; i++) {
		size_t inside = buckets[i].n > 0 ? put_leaf(values[i] + 16, 0, 0, buckets[i].pairs, buckets[i].n) : 0;

		put_u64(values[i], inside > 0 ? 0 : 4);
		pairs[i] = (Pair){ slice_str(buckets[i].name), slice_of(values[i], 16 + inside) };
	}
	FUZZ_CHECK(put_leaf(file + 2 * PAGE, 2, 1, pairs, N) <= 2 * PAGE);
	put_u32(file + 2 * PAGE + 12, 1);
}

void
fuzz_seeds(FuzzAdd add)
{
	static uint8_t file[PAGES * PAGE + SHA256_SIZE];

	for (size_t i = 0; i < 2; i++) {
		uint8_t *meta = file + i * PAGE + 16;

		put_u32(meta, 0xed0cdaed);
		put_u32(meta + 4, 2);
		put_u32(meta + 8, PAGE);
		put_u64(meta + 16, 2);
		put_u64(meta + 40, PAGES);
		put_u64(meta + 48, 9 - i);
	}
	put_root(file);
	put_keys(file);
	correct_checksums(file, sizeof file);
	FUZZ_CHECK(read_file(slice_of(file, sizeof file)) == 5);
	add(file, sizeof file);
	add(file, sizeof file - SHA256_SIZE);
}
