/*
 * dump_head.c - what the first bytes of a dump say: who has written it, and for which server. It only reads.
 *
 * kvd-redis-server has to tell its own RDB dumps from those of Redis, to decide what a start imports. It also has to
 * write dumps that the server which it has replaced can load, and formats differ among versions of Redis and Valkey.
 * The auxiliary fields at the start of an RDB file, such as redis-ver and kvd-ver, tell both.
 *
 * kvd's dumps may also have a field kvd-note, with lines "NAME VALUE". They name the target version and the data
 * directory (*store*) that wrote the dump, so that these are known even if only the dump was copied.
 */
#include <stdlib.h>

#include "common/coding.h"
#include "launcher.h"

#define HEAD_BYTES 1024
#define MAGIC_BYTES 9
#define OPCODE_PROPERTY 250
#define FOR_REDIS_7 "redis-7,redis-7.4"

static bool is_called_valkey;

/*
 * Returns the first HEAD_BYTES of a file, followed by a zero byte. The result is empty if the file cannot be read,
 * which the import reports.
 */
static Slice
head_of(const char *path)
{
	char *head = room_of(HEAD_BYTES + 1);
	FILE *in = fopen(path, "r");
	size_t len = 0;

	if (in != NULL) {
		len = fread(head, 1, HEAD_BYTES, in);
		(void) fclose(in);
	}
	return slice_of(head, len);
}

/* Reads an RDB string of less than 16 kB, or the raw bytes of an encoded integer. Other encodings make `in` fail. */
static Slice
take_string(Reader *in)
{
	size_t first = read_u8(in), low = first & 0x3f;

	if (first >> 6 == 1)
		return read_bytes(in, low << 8 | read_u8(in));
	return read_bytes(in, first == low ? low : first >> 6 == 3 && low < 3 ? (size_t) 1 << low : HEAD_BYTES);
}

/* Returns the value of an auxiliary field at the start of an RDB file, or "" if the file has no such field. */
static const char *
property_of(const char *path, const char *name)
{
	Slice head = head_of(path);
	Reader in = reader_of(head.data, head.len);

	(void) read_bytes(&in, MAGIC_BYTES);
	while (read_u8(&in) == OPCODE_PROPERTY) {
		Slice own = take_string(&in), value = take_string(&in);

		if (reader_ok(&in) && slice_eq(own, slice_str(name)))
			return text_of("%.*s", (int) value.len, (const char *) value.data);
	}
	return "";
}

bool
dump_head_is_kvds(const char *path)
{
	return property_of(path, "kvd-ver")[0] != '\0';
}

const char *
dump_head_note_value(const char *path, const char *name, const char *otherwise)
{
	const char *line = strstr(text_of("\n%s", property_of(path, "kvd-note")), text_of("\n%s ", name));

	if (line == NULL)
		return otherwise;
	line += strlen(name) + 2;
	return text_of("%.*s", (int) strcspn(line, "\n"), line);
}

const char *
dump_head_note(const char *store, const char *servers, const char *beside)
{
	return text_of("%s%s%s", strcmp(servers, FOR_REDIS_7) != 0 ? text_of(NOTE_FOR " %s\n", servers) : "",
				   strcmp(store, STORE_PREFIX) != 0 ? text_of(NOTE_STORE " %s\n", store) : "",
				   beside != NULL ? text_of(NOTE_BESIDE " %s\n", beside) : "");
}

/* ---- the server for which dumps are written */

void
dump_head_remember_program(const char *argv0)
{
	const char *slash = strrchr(argv0, '/');

	is_called_valkey = strstr(slash != NULL ? slash : argv0, "valkey") != NULL;
}

/* Returns 100 times the major version plus the minor version, such as 702 for "7.2.4". */
static unsigned long
version_in(const char *text)
{
	char *end;
	unsigned long major = strtoul(text, &end, 10);

	return major * 100 + (*end == '.' ? strtoul(end + 1, NULL, 10) % 100 : 0);
}

/*
 * Appends a server that can store the TTLs of hash fields, which Redis and Valkey do differently. kvctl uses the last
 * server of the list only for such data.
 */
static const char *
ending_with_deadlines(const char *servers, bool is_valkey)
{
	return text_of("%s,%s", servers, is_valkey ? "valkey-9" : "redis-7.4");
}

/*
 * Returns the value of --for that suits the server that wrote this file, or NULL if the default suits it or the file
 * does not tell. Only Redis 6 and older have an append-only file outside of a folder.
 */
static const char *
servers_of(const char *path)
{
	const char *head = (const char *) head_of(path).data, *own;
	unsigned long valkey = version_in(property_of(path, "valkey-ver"));
	unsigned long version = valkey != 0 ? valkey : version_in(property_of(path, "redis-ver"));
	bool is_valkey = valkey != 0 || is_called_valkey;

	if (begins_with(head, "REDIS000") || (head[0] == '*' && strcmp(path, options.append_name.text) == 0))
		return ending_with_deadlines(FOR_REDIS_5 ",redis-7", is_valkey);
	if (version < 702)
		return dump_head_note_value(path, NOTE_FOR, begins_with(head, "VALKEY") ? "valkey-9" : NULL);
	/* Valkey cannot read the files of a later Redis. */
	if (valkey == 0 && is_called_valkey)
		return NULL;
	own = text_of("%s-%lu.%lu", is_valkey ? "valkey" : "redis", version / 100, version % 100);
	return version >= (is_valkey ? 900 : 704) ? own : ending_with_deadlines(own, is_valkey);
}

static unsigned long
first_version_in(const char *servers)
{
	return version_in(servers + strcspn(servers, "0123456789"));
}

/* The newest server wins, because a file of an earlier server may still be among the files of the last one. */
const char *
dump_head_servers(const char *list)
{
	const char *newest = NULL;

	for (const char *sum, *name; redis_files_next(&list, &sum, &name);) {
		const char *servers = servers_of(name);

		if (servers != NULL && (newest == NULL || first_version_in(servers) > first_version_in(newest)))
			newest = servers;
	}
	return newest != NULL ? newest : ending_with_deadlines("redis-7", is_called_valkey);
}

/* The versions in this test are the first ones for which rdb_server_has_short_sizes() is true. */
bool
dump_head_needs_own_format(const char *servers)
{
	return first_version_in(servers) >= (begins_with(servers, "valkey") ? 901 : 808);
}
