/*
 * script.h - runs Lua scripts (EVAL) and libraries of functions (FUNCTION LOAD) as Redis does.
 *
 * This is clients' code inside a server process, so it has to be confined and bounded. The module knows no keys or
 * clients. A script runs commands through the callbacks of its ScriptHost, which also decides when its time is over. If
 * a callback fails, or the script takes too much memory, the script is *stopped*. It cannot catch that, and the
 * function that ran it returns the host's Status, or BATCH_TOO_LARGE.
 *
 * A process has a few interpreters, so that users need not share one. Each is made at first use, and caches what it has
 * compiled under the SHA-1 of the text, the *digest*.
 */
#ifndef SCRIPT_SCRIPT_H
#define SCRIPT_SCRIPT_H

#include "common/bytes.h"
#include "common/sha1.h"

#define SCRIPT_TEXT_MAX ((size_t) 1 << 20)
/* The longest name of a library or a function, in bytes. */
#define SCRIPT_NAME_MAX 255

/* ---- text.c: these need no Lua */

/* The flags that a script or function declares. They are stored with functions, so never renumber them. */
typedef enum ScriptFlag {
	SCRIPT_NO_WRITES = 1,
	SCRIPT_ALLOW_OOM = 2,
	SCRIPT_ALLOW_STALE = 4,
	SCRIPT_NO_CLUSTER = 8,
	SCRIPT_CROSS_SLOT = 16,
	/* The code is a function, or a script with a line "#!lua". So it has declared whether it writes. */
	SCRIPT_HAS_FLAGS = 32
} ScriptFlag;
/* Returns the name of a flag, such as "no-writes", or NULL for SCRIPT_HAS_FLAGS. */
const char *script_flag_name(unsigned flag);
/* Returns the ScriptFlag with this name, or 0 if there is none. */
unsigned script_flag_of(Slice name);
/*
 * Splits a script into its code and the flags of a first line "#!lua flags=...", if it has one. Returns BAD_REQUEST if
 * that line is invalid.
 */
KV_CHECK Status script_first_line(Slice text, unsigned *flags, Slice *code);
/*
 * Splits a library into its code and the name in its first line "#!lua name=...". Returns BAD_REQUEST if that line is
 * missing or invalid.
 */
KV_CHECK Status script_library_line(Slice text, Slice *name, Slice *code);
bool script_is_name(Slice name);

#define SCRIPT_DIGITS (2 * (size_t) SHA1_SIZE)
typedef struct ScriptDigest {
	uint8_t bytes[SHA1_SIZE];
} ScriptDigest;
ScriptDigest script_digest(Slice text);
/* Parses a SHA-1 digest. Returns false unless the text is 40 hexadecimal digits. */
bool script_digest_parse(Slice digits, ScriptDigest *out);
void script_digest_text(const ScriptDigest *d, char out[SCRIPT_DIGITS + 1]);

/* ---- the interpreter */

typedef struct ScriptHost {
	/* Run a command. *answer is in this version of the Redis protocol, and lives until the next call of the host. */
	Status (*call)(void *arg, const Slice *word, int n, int version, Slice *answer);
	/* Sets *allowed if the client's permissions allow the command. Returns NOT_FOUND if there is no such command. */
	Status (*may_call)(void *arg, const Slice *word, int n, bool *allowed);
	/* Returns OK if the script may continue. It is called every few microseconds. */
	Status (*check)(void *arg);
	void *arg;
	/* The bytes of memory that one run of a script may take. */
	size_t memory;
	/* The bytes of garbage that a run may leave uncollected. */
	size_t garbage;
	/* Further bytes that the run may take beyond `memory`. The host may raise this during the run. */
	size_t extra_memory;
	/* The host sets this when the run has turned out to work through many keys. */
	bool has_many_keys;
	/* The seed for math.random. It is used when the interpreter is made. */
	uint64_t seed;
	/* The present second of a monotonic clock, for the rate limit of redis.log(). check() may advance it. */
	uint64_t second;
	/* The values of redis.REDIS_VERSION and REDIS_VERSION_NUM. They are used when the interpreter is made. */
	const char *version;
	int version_number;
	/* Numbers and errors are formatted as in Redis 7.0. */
	bool as_7_0;
} ScriptHost;

/* Was this program built with Lua? The functions that compile, load or run scripts REQUIRE that. */
bool script_built(void);
#define SCRIPT_INTERPRETERS 8
/* Selects the interpreter that the other functions use. At first that is number 0. REQUIRES that no script runs. */
void script_select(int which);
/* Closes the selected interpreter before another user gets it, and resets its rate limit of redis.log(). */
void script_change_user(void);
/* Closes the selected interpreter, which forgets all that it has compiled and frees its memory. */
void script_close(void);
/* Returns the bytes of memory that the present run has added to the interpreter. */
size_t script_bytes(void);

/*
 * Is the script or library ready for script_run()? Ask before each compilation or run, because this call closes an
 * interpreter that keeps too much memory.
 */
bool script_is_compiled(const ScriptDigest *d, bool library, unsigned *flags);
/* Compiles a script, and keeps it under its digest. Returns BAD_REQUEST if the text has a mistake. */
KV_CHECK Status script_compile(const ScriptHost *host, const ScriptDigest *d, Slice text, unsigned *flags);

typedef struct ScriptFunction {
	Slice name;
	/* The function's description. Its data is NULL if there is none. */
	Slice description;
	unsigned flags;
} ScriptFunction;
typedef Status (*ScriptVisit)(void *arg, const ScriptFunction *f);
/*
 * Runs a library's text, which registers its functions, and calls `visit` for each unless that is NULL. Returns
 * BAD_REQUEST if the text has a mistake.
 */
KV_CHECK Status script_load(const ScriptHost *host, const ScriptDigest *d, Slice text, ScriptVisit visit,
							void *arg);

typedef struct ScriptCall {
	ScriptDigest digest;
	/* The function to call in the library with this digest. Its data is NULL if the digest names a script. */
	Slice function;
	const Slice *key, *arg;
	int keys, args;
	/* The version of the Redis protocol for the answer. */
	int version;
	/* The output buffer may grow to this many bytes. */
	size_t answer_max;
} ScriptCall;
/*
 * Runs a compiled script or function, and appends its result or its error to `out`. A status other than OK means that
 * it was stopped, and `out` may then have a part of the answer.
 */
KV_CHECK Status script_run(const ScriptHost *host, const ScriptCall *call, Buf *out);

#endif
