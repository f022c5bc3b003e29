/*
 * redis_rows.c - the table of redis_rows.h. kvctl.
 *
 * kvctl forwards Redis commands to the server, but some need care: FLUSHALL needs a confirmation, AUTH contains a
 * password, and the answer to HGETALL needs names for its columns. The server does not tell such things, so each of
 * these commands has a *row* here.
 */
#include "redis_rows.h"
#include "common/kv_assert.h"
#include "common/nearest.h"

#include <ctype.h>
#include <strings.h>

/* The Redis commands that need special care. The first row that lists a command or its subcommand applies. */
static const RedisRow rows[] = {
	{ "flushall", ROW_ALL_KEYS, .loss = "this deletes all keys of all databases" },
	{ "flushdb", ROW_ALL_KEYS | ROW_LOSES_DATABASE, .loss = "this deletes all keys of database" },
	{ "swapdb", .loss = "this exchanges all keys of two databases" },
	{ "keys dbsize randomkey", ROW_ALL_KEYS | ROW_REPEATS, .columns = "key" },
	{ "scan", ROW_ALL_KEYS | ROW_HAS_NAMESAKE | ROW_REPEATS, .record = "cursor keys" },
	{ "hscan sscan zscan", ROW_REPEATS, .record = "cursor elements" },
	{ "expire", .flags = ROW_HAS_NAMESAKE | ROW_TAKES_SECONDS },
	{ "ping cluster restore", .flags = ROW_HAS_NAMESAKE },
	{ "auth hello migrate acl|setuser", .flags = ROW_HAS_SECRET },
	{ "select", .flags = ROW_SELECTS },
	{ "multi", .flags = ROW_BEGINS | ROW_NEEDS_PREFIX },
	{ "exec", ROW_ENDS | ROW_EXECUTES | ROW_NEEDS_PREFIX, .columns = "answer" },
	{ "discard", .flags = ROW_ENDS | ROW_NEEDS_PREFIX },
	{ "watch", .flags = ROW_WATCHES | ROW_HAS_NAMESAKE },
	{ "unwatch", .flags = ROW_UNWATCHES },
	{ "subscribe psubscribe ssubscribe", ROW_STREAMS, .columns = "channel message" },
	{ "unsubscribe punsubscribe sunsubscribe", .flags = ROW_ENDS_STREAM },
	{ "setnx msetnx hsetnx renamenx copy move smove", .flags = ROW_DECLINES_WITH_ZERO },
	{ "set", .flags = ROW_DECLINES_WITH_NIL },
	{ "monitor", .flags = ROW_STREAMS | ROW_AT_NAMED_NODE },

	{ "hgetall hkeys", ROW_REPEATS, .columns = "field value" },
	{ "hrandfield", .columns = "field value" },
	{ "lrange", ROW_REPEATS, .columns = "element" },
	{ "lpop rpop", .columns = "element" },
	{ "blpop brpop blmove brpoplpush", ROW_BLOCKS, .record = "key element" },
	{ "lmpop zmpop", .record = "key elements" },
	{ "blmpop bzmpop", ROW_BLOCKS, .record = "key elements" },
	{ "smembers sinter sunion sdiff zrangebylex zrevrangebylex", ROW_REPEATS, .columns = "member" },
	{ "spop srandmember", .columns = "member" },
	{ "mget hmget hvals xinfo command geosearch", .flags = ROW_REPEATS },
	{ "zrange zrevrange zrangebyscore zrevrangebyscore", ROW_REPEATS, .columns = "member score" },
	{ "zinter zunion zdiff", ROW_REPEATS, .columns = "member score" },
	{ "zrandmember", .columns = "member score" },
	{ "zpopmin zpopmax", .columns = "member score", .record = "member score" },
	{ "bzpopmin bzpopmax", ROW_BLOCKS, .record = "key member score" },
	{ "zmscore", .columns = "score" },
	{ "zrank zrevrank", .record = "rank score" },
	{ "geopos", .columns = "longitude latitude" },
	{ "xrange xrevrange", ROW_REPEATS, .columns = "id fields" },
	{ "xclaim", .columns = "id fields" },
	{ "xread xreadgroup", ROW_MAY_BLOCK, .columns = "stream entries" },
	{ "xpending", .columns = "id consumer idle_ms deliveries", .record = "pending first last consumers" },
	{ "xautoclaim", .record = "cursor entries deleted" },

	{ "shutdown", .flags = ROW_AT_NAMED_NODE | ROW_NEEDS_PREFIX },
	{ "config|get", ROW_AT_NAMED_NODE | ROW_REPEATS, .columns = "name value" },
	{ "slowlog|get", ROW_AT_NAMED_NODE | ROW_REPEATS, .columns = "id time duration_us command client name" },
	{ "time", .record = "seconds microseconds" },
	{ "config", .flags = ROW_AT_NAMED_NODE | ROW_HAS_NAMESAKE },
	{ "client|kill client|unblock client|pause client|unpause", .flags = ROW_AT_NAMED_NODE },
	{ "slowlog|reset latency|reset save bgsave", .flags = ROW_AT_NAMED_NODE },
	{ "info role lastsave client slowlog latency kvd|clients kvd|hotkeys", .flags = ROW_AT_NAMED_NODE },
};

const RedisRow *
redis_row(const kv_bytes *words, int n)
{
	static const RedisRow none;
	char both[64], name[sizeof both];

	(void) snprintf(both, sizeof both, "%s|%s", (const char *) words[0].data,
					n > 1 ? (const char *) words[1].data : "");
	for (char *c = both; *c != '\0'; c++)
		*c = (char) tolower((unsigned char) *c);
	memcpy(name, both, sizeof name);
	name[strcspn(name, "|")] = '\0';
	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
		if (words_contain(rows[i].names, both) || words_contain(rows[i].names, name))
			return &rows[i];
	return &none;
}

/* Returns the index of the word that would name a Redis command. */
static int
command_index(const Words *w)
{
	const Command *c = command_find(w->word[0].data);
	int first = c != NULL && c->completes == TAB_REDIS && w->n > 1;

	KV_DEBUG_ASSERT(w->n > 0);
	/* Options and their numbers may follow the word redis. */
	while (first > 0 && (size_t) first + 1 < w->n && !isalpha(*(const unsigned char *) w->word[first].data))
		first++;
	return first;
}

const RedisRow *
redis_row_of_line(const Words *w)
{
	int first = command_index(w);

	KV_DEBUG_ASSERT(w->n > 0);
	return redis_row(w->word + first, (int) w->n - first);
}

/* Returns true if `word` is `name`, in any case and with at most two typing errors. */
static bool
resembles(const char *word, const char *name)
{
	char lower[64];
	Nearest n = { 0 };

	(void) snprintf(lower, sizeof lower, "%s", word);
	for (char *c = lower; *c != '\0'; c++)
		*c = (char) tolower((unsigned char) *c);
	nearest_consider(&n, lower, name);
	return n.name != NULL;
}

static bool
resembles_secret_setting(const char *word)
{
	static const char *const names[] = { "requirepass", "masterauth", "primaryauth", "tls-key-file-pass",
										 "tls-client-key-file-pass" };

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (resembles(word, names[i]))
			return true;
	return false;
}

/* Returns true if the line looks like a mistyped command with ROW_HAS_SECRET, or like another program's login. */
static bool
resembles_secret_command(const Words *w)
{
	size_t first = (size_t) command_index(w);
	const char *name = w->word[first].data;

	if (command_find(name) != NULL)
		return false;
	return strncasecmp(name, "auth", strlen("auth")) == 0 || resembles(name, "auth") ||
		   resembles(name, "hello") || resembles(name, "migrate") || resembles(name, "login") ||
		   (first + 2 < w->n && resembles(name, "acl") && resembles(w->word[first + 1].data, "setuser"));
}

bool
redis_line_has_secret(const char *line)
{
	Words w;
	bool is_whole = words_split(&w, line, strlen(line)) == ST_OK;
	bool has_secret =
		w.n > 0 && ((redis_row_of_line(&w)->flags & ROW_HAS_SECRET) != 0 || resembles_secret_command(&w));

	/* The name of a secret setting is followed by a password, perhaps with an unclosed quote. */
	for (size_t i = 0; i + is_whole < w.n; i++)
		has_secret |= resembles_secret_setting(w.word[i].data);
	words_free(&w);
	return has_secret;
}
