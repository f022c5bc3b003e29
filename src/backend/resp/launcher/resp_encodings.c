/*
 * resp_encodings.c - Redis' parameters for compact encodings, such as hash-max-listpack-entries.
 *
 * kvd stores collections in its own way, but deployment scripts set these parameters, so CONFIG accepts them. They are
 * in shared memory, so that a CONFIG SET in any backend applies to the whole node. Most only decide what OBJECT
 * ENCODING answers. Those for stream nodes also round XTRIM ~, hll-sparse-max-bytes decides when a HyperLogLog becomes
 * dense, and tracking-table-max-keys limits CLIENT TRACKING.
 */
#include "resp_encodings.h"

#include <stdatomic.h>
#include <stdio.h>

#include "common/integer.h"
#include "common/size.h"
#include "common/elog.h"
#include "port/launcher_shared.h"
#include "resp_collection.h"
#include "resp_version.h"
#include "syntax/resp_word.h"

enum {
	HASH_ENTRIES,
	HASH_VALUE,
	SET_ENTRIES,
	SET_PACKED_ENTRIES,
	SET_PACKED_VALUE,
	ZSET_ENTRIES,
	ZSET_VALUE,
	LIST_SIZE,
	LIST_DEPTH,
	STREAM_ENTRIES,
	STREAM_BYTES,
	HLL_BYTES,
	SANITIZE,
	/* The limit on the tracked keys of each connection. */
	TRACKED_KEYS,
	VALUES
};

typedef enum Form { FORM_NUMBER, FORM_BYTES, FORM_WORD } Form;

static const struct {
	Form form;
	int64_t initial, least, most;
} values[VALUES] = {
	[HASH_ENTRIES] = { FORM_NUMBER, 512, 0, INT64_MAX },
	[HASH_VALUE] = { FORM_BYTES, 64, 0, INT64_MAX },
	[SET_ENTRIES] = { FORM_NUMBER, 512, 0, INT64_MAX },
	[SET_PACKED_ENTRIES] = { FORM_NUMBER, 128, 0, INT64_MAX },
	[SET_PACKED_VALUE] = { FORM_NUMBER, 64, 0, INT64_MAX },
	[ZSET_ENTRIES] = { FORM_NUMBER, 128, 0, INT64_MAX },
	[ZSET_VALUE] = { FORM_BYTES, 64, 0, INT64_MAX },
	[LIST_SIZE] = { FORM_NUMBER, -2, INT32_MIN, INT32_MAX },
	[LIST_DEPTH] = { FORM_NUMBER, 0, 0, INT32_MAX },
	[STREAM_ENTRIES] = { FORM_NUMBER, 100, 0, INT64_MAX },
	[STREAM_BYTES] = { FORM_BYTES, 4096, 0, INT64_MAX },
	[HLL_BYTES] = { FORM_BYTES, 3000, 0, INT64_MAX },
	[SANITIZE] = { FORM_WORD, 0, 0, 2 },
	[TRACKED_KEYS] = { FORM_NUMBER, 1000000, 0, INT64_MAX },
};

/* The values of sanitize-dump-payload. RESTORE checks every payload, whatever the value is. */
static const char *const words[] = { "no", "yes", "clients" };

static const struct {
	const char *name;
	int value;
} names[] = {
	{ "hash-max-listpack-entries", HASH_ENTRIES },
	{ "hash-max-listpack-value", HASH_VALUE },
	{ "hash-max-ziplist-entries", HASH_ENTRIES },
	{ "hash-max-ziplist-value", HASH_VALUE },
	{ "hll-sparse-max-bytes", HLL_BYTES },
	{ "list-compress-depth", LIST_DEPTH },
	{ "list-max-listpack-size", LIST_SIZE },
	{ "list-max-ziplist-size", LIST_SIZE },
	{ "sanitize-dump-payload", SANITIZE },
	{ "set-max-intset-entries", SET_ENTRIES },
	{ "set-max-listpack-entries", SET_PACKED_ENTRIES },
	{ "set-max-listpack-value", SET_PACKED_VALUE },
	{ "stream-node-max-bytes", STREAM_BYTES },
	{ "stream-node-max-entries", STREAM_ENTRIES },
	{ "tracking-table-max-keys", TRACKED_KEYS },
	{ "zset-max-listpack-entries", ZSET_ENTRIES },
	{ "zset-max-listpack-value", ZSET_VALUE },
	{ "zset-max-ziplist-entries", ZSET_ENTRIES },
	{ "zset-max-ziplist-value", ZSET_VALUE },
};

static _Atomic int64_t *current;

size_t
resp_encodings_shmem_size(void)
{
	return (VALUES * sizeof *current + 63) / 64 * 64;
}

static void
take_directives(void)
{
	LauncherPairs directives;

	launcher_directives(&directives);
	for (size_t i = 0; resp_encoding_name(i) != NULL; i++) {
		const char *value = launcher_pairs_find(&directives, slice_str(names[i].name));

		if (value != NULL && resp_encoding_set(i, slice_str(value), false) != ST_OK)
			elog(LOG_LEVEL_WARNING, "%s keeps its default: %s", names[i].name, status_detail());
	}
}

void
resp_encodings_shmem_init(void *mem)
{
	current = mem;
	for (int i = 0; i < VALUES; i++)
		atomic_init(&current[i], values[i].initial);
	take_directives();
}

EncodingLimits
resp_encoding_limits(void)
{
	return (EncodingLimits){ .hash_max_listpack_entries = current[HASH_ENTRIES],
							 .hash_max_listpack_value = current[HASH_VALUE],
							 .set_max_intset_entries = current[SET_ENTRIES],
							 .set_max_listpack_entries = current[SET_PACKED_ENTRIES],
							 .set_max_listpack_value = current[SET_PACKED_VALUE],
							 .list_max_listpack_size = current[LIST_SIZE],
							 .packs_sets_and_lists = !resp_as_7_0(),
							 .zset_max_listpack_entries = current[ZSET_ENTRIES],
							 .zset_max_listpack_value = current[ZSET_VALUE],
							 .stream_node_max_entries = current[STREAM_ENTRIES],
							 .stream_node_max_bytes = current[STREAM_BYTES],
							 .hll_sparse_max_bytes = current[HLL_BYTES] };
}

uint64_t
resp_tracked_keys_max(void)
{
	int64_t n = current[TRACKED_KEYS];

	return n > 0 ? (uint64_t) n : UINT64_MAX;
}

const char *
resp_encoding_name(size_t i)
{
	return i < sizeof names / sizeof *names ? names[i].name : NULL;
}

const char *
resp_encoding_value(size_t i, char room[ENCODING_TEXT_MAX])
{
	int64_t n = current[names[i].value];

	if (values[names[i].value].form == FORM_WORD)
		return words[n];
	snprintf(room, ENCODING_TEXT_MAX, "%lld", (long long) n);
	return room;
}

Status
resp_parameter_bytes(Slice text, int64_t *n)
{
	uint64_t bytes = 0;
	Status st = size_parse(text, &bytes);

	*n = (int64_t) bytes;
	return st == ST_OK ? ST_OK : status_fail(ST_BAD_REQUEST, "argument must be a memory value");
}

static Status
parse_value(Form form, Slice text, int64_t *n)
{
	if (form == FORM_BYTES)
		return resp_parameter_bytes(text, n);
	if (form == FORM_NUMBER)
		return integer_parse(text, n)
				   ? ST_OK
				   : status_fail(ST_BAD_REQUEST, "argument couldn't be parsed into an integer");
	for (*n = 0; *n < (int64_t) (sizeof words / sizeof *words); ++*n)
		if (resp_is_word(text, words[*n]))
			return ST_OK;
	return status_fail(ST_BAD_REQUEST, "argument(s) must be one of the following: no, yes, clients");
}

Status
resp_encoding_set(size_t i, Slice value, bool only_check)
{
	int which = names[i].value;
	int64_t n = 0;

	KV_TRY(parse_value(values[which].form, value, &n));
	if (n < values[which].least || n > values[which].most)
		return status_fail(ST_BAD_REQUEST, "argument must be between %lld and %lld inclusive",
						   (long long) values[which].least, (long long) values[which].most);
	if (!only_check)
		current[which] = n;
	return ST_OK;
}
