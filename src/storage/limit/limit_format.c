/*
 * limit_format.c - the table of size limits, and its bytes (doc/dev/formats-ops.md). Pure.
 *
 * A *size limit* bounds the bytes under a key prefix: a cache evicts keys, and a quota refuses writes. All limits are
 * the value of one system key, so they are replicated like data. The table is sorted by database and prefix, so a
 * limit's index may change. Its slot (SizeLimit.slot) is a number that stays, and selects its counters in shared
 * memory.
 */
#include <stdio.h>

#include "limit_internal.h"
#include "storage/databases.h"

#define FORMAT 1
/* The stored kind of a cache with no_sync. */
#define KIND_NO_SYNC 3

static int
compare(const SizeLimit *a, const SizeLimit *b)
{
	return a->space != b->space ? a->space - b->space : slice_cmp(size_limit_prefix(a), size_limit_prefix(b));
}

Status
size_limits_encode(const SizeLimits *t, Buf *out)
{
	KV_TRY(buf_append(out, &(uint8_t){ FORMAT }, 1));
	for (const SizeLimit *l = t->limit; l < t->limit + t->n; l++) {
		uint8_t header[LIMIT_HEADER_SIZE] = { l->no_sync ? KIND_NO_SYNC : (uint8_t) l->kind, l->slot,
											  l->space, l->len };

		put_u64(header + 4, l->bytes);
		KV_TRY(buf_append(out, header, sizeof header));
		KV_TRY(buf_append_slice(out, size_limit_prefix(l)));
	}
	return ST_OK;
}

static bool
take_limit(Reader *r, SizeLimit *l)
{
	const uint8_t *p = reader_take(r, LIMIT_HEADER_SIZE), *prefix;

	if (p == NULL || p[0] < LIMIT_QUOTA || p[0] > KIND_NO_SYNC || p[1] >= SIZE_LIMITS_MAX ||
		p[3] > SIZE_LIMIT_PREFIX_MAX)
		return false;
	if (p[2] == SIZE_LIMIT_ALL_SPACES ? p[0] == LIMIT_QUOTA || p[3] > 0 : !is_database_space(p[2]))
		return false;
	*l = (SizeLimit){ .bytes = get_u64(p + 4), .slot = p[1], .space = p[2], .len = p[3] };
	l->kind = p[0] == LIMIT_QUOTA ? LIMIT_QUOTA : LIMIT_CACHE;
	l->no_sync = p[0] == KIND_NO_SYNC;
	prefix = reader_take(r, l->len);
	if (prefix != NULL)
		memcpy(l->prefix, prefix, l->len);
	return prefix != NULL && l->bytes >= SIZE_LIMIT_LEAST && l->bytes <= SIZE_LIMIT_MOST;
}

Status
size_limits_decode(Slice bytes, SizeLimits *out)
{
	Reader r = reader_of(bytes.data, bytes.len);
	bool valid = bytes.len == 0 || *reader_take(&r, 1) == FORMAT;
	uint64_t slots = 0;

	for (out->n = 0; valid && reader_left(&r) > 0; out->n++) {
		SizeLimit *l = &out->limit[out->n];

		valid = out->n < SIZE_LIMITS_MAX && take_limit(&r, l) && (slots >> l->slot & 1) == 0 &&
				(out->n == 0 || compare(l - 1, l) < 0);
		slots |= valid ? UINT64_C(1) << l->slot : 0;
	}
	if (valid)
		return ST_OK;
	out->n = 0;
	return status_fail(ST_CORRUPT, "the table of size limits is damaged, or of a newer release");
}

/* Returns the index of the first limit in the table that does not sort before `l`. */
static int
index_of(const SizeLimits *t, const SizeLimit *l)
{
	int i = 0;

	while (i < t->n && compare(&t->limit[i], l) < 0)
		i++;
	return i;
}

static uint8_t
free_slot(const SizeLimits *t)
{
	uint64_t taken = 0;
	uint8_t slot = 0;

	for (int i = 0; i < t->n; i++)
		taken |= UINT64_C(1) << t->limit[i].slot;
	for (; (taken & 1) != 0; taken >>= 1)
		slot++;
	return slot;
}

Status
size_limits_put(SizeLimits *t, const SizeLimit *l)
{
	int i = index_of(t, l);
	bool exists = i < t->n && compare(&t->limit[i], l) == 0;
	uint8_t slot = exists ? t->limit[i].slot : free_slot(t);

	if (!exists && t->n == SIZE_LIMITS_MAX)
		return status_fail(ST_BAD_REQUEST, "there are %d size limits already: remove one first",
						   SIZE_LIMITS_MAX);
	if (!exists)
		memmove(&t->limit[i + 1], &t->limit[i], (size_t) (t->n++ - i) * sizeof *l);
	t->limit[i] = *l;
	t->limit[i].slot = slot;
	return ST_OK;
}

bool
size_limits_remove(SizeLimits *t, const SizeLimit *l)
{
	int i = index_of(t, l);

	if (i == t->n || compare(&t->limit[i], l) != 0)
		return false;
	memmove(&t->limit[i], &t->limit[i + 1], (size_t) (--t->n - i) * sizeof *l);
	return true;
}

/* The search goes backwards, because of two prefixes of one key, the longer one sorts later. */
const SizeLimit *
size_limits_find(const SizeLimits *t, uint8_t space, Slice key)
{
	for (int i = t->n - 1; i >= 0; i--)
		if (t->limit[i].space == space && slice_has_prefix(key, size_limit_prefix(&t->limit[i])))
			return &t->limit[i];
	return is_database_space(space) ? size_limits_spanning(t) : NULL;
}

const char *
size_limit_name(const SizeLimit *l, char out[SIZE_LIMIT_NAME_MAX])
{
	size_t at = (size_t) (size_limit_spans_databases(l)
							  ? snprintf(out, SIZE_LIMIT_NAME_MAX, "all:")
							  : snprintf(out, SIZE_LIMIT_NAME_MAX, "%d:", l->space - KEYSPACE_USER));

	for (const uint8_t *p = l->prefix; p < l->prefix + l->len; p++) {
		bool plain = *p > ' ' && *p <= '~' && strchr("%\"\\=", *p) == NULL;

		at += (size_t) snprintf(out + at, SIZE_LIMIT_NAME_MAX - at, plain ? "%c" : "%%%02X", *p);
	}
	return out;
}
