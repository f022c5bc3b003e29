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
#define SCRIPT_NAME_MAX 255 /* bytes, of a library's or a function's name */

/* ---- text.c: these need no Lua */

/* Stored with functions: never renumber. */
typedef enum ScriptFlag {
	SCRIPT_NO_WRITES = 1,
	SCRIPT_ALLOW_OOM = 2,
	SCRIPT_ALLOW_STALE = 4,
	SCRIPT_NO_CLUSTER = 8,
	SCRIPT_CROSS_SLOT = 16,
	SCRIPT_HAS_FLAGS = 32 /* it is a function, or has a line "#!lua": so it has said whether it writes */
} ScriptFlag;
/* NULL for SCRIPT_HAS_FLAGS. */
const char *script_flag_name(unsigned flag);
/* 0: there is none of this name. */
unsigned script_flag_of(Slice name);
/* Take the first line "#!lua flags=..." apart, if there is one. BAD_REQUEST. */
KV_CHECK Status script_first_line(Slice text, unsigned *flags, Slice *code);
/* The same for "#!lua name=...", which a library must have. */
KV_CHECK Status script_library_line(Slice text, Slice *name, Slice *code);
bool script_is_name(Slice name);

#define SCRIPT_DIGITS (2 * (size_t) SHA1_SIZE)
typedef struct ScriptDigest {
	uint8_t bytes[SHA1_SIZE];
} ScriptDigest;
ScriptDigest script_digest(Slice text);
/* False: these are not 40 hexadecimal digits. */
bool script_digest_parse(Slice digits, ScriptDigest *out);
void script_digest_text(const ScriptDigest *d, char out[SCRIPT_DIGITS + 1]);

/* ---- the interpreter */

typedef struct ScriptHost {
	/* Run a command. *answer is in this version of the Redis protocol, and lives until the next call of the host. */
	Status (*call)(void *arg, const Slice *word, int n, int version, Slice *answer);
	/* Could the command be run, as far as permissions go? NOT_FOUND: there is no such command. */
	Status (*may_call)(void *arg, const Slice *word, int n, bool *allowed);
	/* May the script go on? It is called every few microseconds. */
	Status (*check)(void *arg);
	void *arg;
	size_t memory;       /* bytes that one run may take */
	size_t extra_memory; /* and so many more. The host may raise this during the run */
	bool has_many_keys;  /* the host sets it when the run has turned out to work through many */
	uint64_t seed;       /* for math.random, when the interpreter is made */
	uint64_t second;     /* of a monotonic clock, for the limit of redis.log(). check() may advance it */
	/* For redis.REDIS_VERSION and REDIS_VERSION_NUM, when the interpreter is made. */
	const char *version;
	int version_number;
	bool as_7_0; /* numbers and errors have the texts of Redis 7.0 */
} ScriptHost;

/* Was this program built with Lua? The functions below, except the next two, REQUIRE that. */
bool script_built(void);
#define SCRIPT_INTERPRETERS 8
/* The functions below use the interpreter with this number; at first 0. REQUIRES that no script runs. */
void script_select(int which);
/* Another user gets the interpreter. It is closed, and its limit of redis.log() begins anew. */
void script_change_user(void);
/* Forget all that was compiled, and give the memory back. */
void script_close(void);
/* The memory that the present run has added to the interpreter. */
size_t script_bytes(void);

/* Ask before each compilation or run: is the script or library ready for script_run()? */
bool script_is_compiled(const ScriptDigest *d, bool library, unsigned *flags);
/* BAD_REQUEST: the text has a mistake. */
KV_CHECK Status script_compile(const ScriptHost *host, const ScriptDigest *d, Slice text, unsigned *flags);

typedef struct ScriptFunction {
	Slice name;
	Slice description; /* data NULL: it has none */
	unsigned flags;
} ScriptFunction;
typedef Status (*ScriptVisit)(void *arg, const ScriptFunction *f);
/* Run a library's text, which registers its functions. visit may be NULL. BAD_REQUEST: the text has a mistake. */
KV_CHECK Status script_load(const ScriptHost *host, const ScriptDigest *d, Slice text, ScriptVisit visit,
							void *arg);

typedef struct ScriptCall {
	ScriptDigest digest;
	Slice function; /* of the library with this digest; data NULL: it is a script */
	const Slice *key, *arg;
	int keys, args;
	int version;       /* of the Redis protocol, for the answer */
	size_t answer_max; /* `out` may grow to so many bytes */
} ScriptCall;
/* Append what it returns, or its error. Not OK: it was stopped, and `out` may have a part of the answer. */
KV_CHECK Status script_run(const ScriptHost *host, const ScriptCall *call, Buf *out);

#endif
