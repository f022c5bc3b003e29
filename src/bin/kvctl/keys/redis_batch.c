/*
 * redis_batch.c - writes keys of any type by Redis commands, many in one CALL.
 *
 * load, import and restore write many keys, and a round trip for each would be slow. CALL is the request of kvd's
 * protocol that carries Redis commands. A large collection goes in several *pieces*. A transaction that must not run
 * twice has a retry id. If its answer is lost, the server's *receipt* tells whether it has run.
 */
#include "redis_batch.h"

#include <time.h>

#include "common/integer.h"
#include "common/kv_assert.h"
#include "common/proto.h"
#include "common/redis_wire.h"
#include "kv_raw.h"
#include "kvctl.h"
#include "port/clock.h"
#include "port/proc.h"

#define BATCH_BYTES ((size_t) 256 << 10)
#define BATCH_COMMANDS 1000
/*
 * The most items in one piece of a collection. A piece has to fit into one log record, although each element of a
 * sorted set writes several parts.
 */
#define PIECE_ITEMS 2048
#define TRIES 20
#define PAUSE_NS 250000000
#define SHOWN_BYTES 100
#define FILL_WORDS 6
/* The server certainly remembers a retry id for this time. */
#define RECEIPT_MS 100000
#define MULTI "*1\r\n$5\r\nMULTI\r\n"
#define RETRY_ID "%016llx%016llx%016llx"
#define RETRY_ID_SIZE 48
#define ONCE "*3\r\n$3\r\nKVD\r\n$4\r\nONCE\r\n$48\r\n" RETRY_ID "\r\n"
#define EXEC "*1\r\n$4\r\nEXEC\r\n"

static Slice
number_text(uint64_t n, char room[INTEGER_TEXT_MAX])
{
	return slice_of(room, integer_format_u64(n, room));
}

Status
batch_add(RedisBatch *b, int database, const Slice *word, size_t n, bool repeatable)
{
	char digits[INTEGER_TEXT_MAX];

	if (database != b->database) {
		const Slice select[] = { slice_str("SELECT"), number_text((uint64_t) database, digits) };

		KV_TRY(redis_put_command(&b->commands, select, 2));
		b->database = database;
	}
	b->count++;
	b->once |= !repeatable;
	return redis_put_command(&b->commands, word, n);
}

bool
batch_is_full(const RedisBatch *b, size_t more)
{
	return b->count >= BATCH_COMMANDS || (b->count > 0 && b->commands.len + more > BATCH_BYTES);
}

Status
batch_write(RedisBatch *b, int database, const Slice *word, size_t n, bool repeatable)
{
	size_t bytes = 0;

	for (size_t i = 0; i < n; i++)
		bytes += word[i].len;
	if (batch_is_full(b, bytes))
		KV_TRY(batch_send(b));
	return batch_add(b, database, word, n, repeatable);
}

/* Puts the failed command and its key before the text in status_detail(), and returns `st`. */
static Status
name_command(Slice command, Status st)
{
	/* These are the command's array and its first words. */
	RedisValue word[4] = { { .kind = REDIS_NULL } };
	int n = 0;

	while (n < 4 && redis_take(&command, &word[n]) == ST_OK)
		n++;
	if (slice_eq(word[1].text, slice_str("KVD")) || slice_eq(word[1].text, slice_str("XGROUP")))
		return name_key(word[3].text, st);
	if (slice_eq(word[1].text, slice_str("SET")))
		return name_key(word[2].text, st);
	return status_prefix(st, "%.*s %.*s", (int) word[1].text.len, (const char *) word[1].text.data,
						 (int) (word[2].text.len < SHOWN_BYTES ? word[2].text.len : SHOWN_BYTES),
						 n > 2 ? (const char *) word[2].text.data : "");
}

/*
 * Fails with the first error in b->answers, including those inside an answer to EXEC. Also updates b->undone and
 * b->present.
 */
static Status
check_answers(RedisBatch *b)
{
	Slice commands = slice_buf(&b->commands), answers = slice_of(b->answers.data, b->answers.len);
	Slice command, answer, queued = { 0 };
	RedisValue v;

	while (redis_take_whole(&commands, &command) == ST_OK) {
		if (redis_take_whole(&answers, &answer) != ST_OK || redis_take(&answer, &v) != ST_OK)
			return status_fail(ST_PROTOCOL, "the server has not answered all commands of a call");
		if (v.kind == REDIS_ERROR) {
			Status st = redis_failure(v.text);

			b->undone = st == ST_CROSS_SHARD
							? queued.data != NULL
							: (st == ST_BAD_REQUEST || st == ST_DENIED) && slice_eq(command, slice_str(EXEC));
			return name_command(command, st);
		}
		b->present += b->if_absent && v.kind == REDIS_NULL;
		if (slice_eq(command, slice_str(MULTI)))
			queued = commands;
		if (!slice_eq(command, slice_str(EXEC)))
			continue;
		for (Slice one;
			 redis_take_whole(&answer, &one) == ST_OK && redis_take_whole(&queued, &command) == ST_OK;)
			if (redis_take(&one, &v) == ST_OK && v.kind == REDIS_ERROR)
				return name_command(command, redis_failure(v.text));
	}
	return ST_OK;
}

bool
batch_tries_again(Status st, int tries)
{
	bool passes = st == ST_OUTCOME_UNKNOWN || st == ST_NOT_LEADER || st == ST_BUSY || st == ST_STARTING;

	if (!passes || tries >= TRIES || ctl_interrupted)
		return false;
	(void) nanosleep(&(struct timespec){ .tv_nsec = PAUSE_NS }, NULL);
	return true;
}

Status
ask_each_shard(kv_client *client, const kv_bytes *word, size_t n, kv_answer **shards)
{
	*shards = NULL;
	KV_TRY((Status) kv_call(client, word, n, NULL, shards));
	for (size_t i = 0; i < (*shards)->count; i++)
		if ((*shards)->elements[i].kind == (int) REDIS_ERROR)
			return redis_failure(slice_kv((*shards)->elements[i].text));
	return ST_OK;
}

static void
forget_commands(RedisBatch *b)
{
	buf_clear(&b->commands);
	b->count = 0;
	b->database = 0;
	b->once = b->fills = false;
}

Status
batch_send(RedisBatch *b)
{
	Status st = ST_OK;

	b->undone = false;
	for (int tries = 1; b->count > 0; tries++) {
		st = (Status) kv_raw_commands(b->client, (kv_bytes){ b->commands.data, b->commands.len },
									  &(kv_call_options){ 0 }, &b->answers);
		if (st == ST_OK)
			st = check_answers(b);
		if (b->once || !batch_tries_again(st, tries))
			break;
	}
	forget_commands(b);
	return st;
}

/* Sends a MULTI ... EXEC block, and fails if the answer to EXEC is an error. The other answers are ignored. */
static Status
call_transaction(RedisBatch *b, const Buf *block)
{
	Slice answers, last = { 0 };
	RedisValue v;

	KV_TRY((Status) kv_raw_commands(b->client, (kv_bytes){ block->data, block->len }, &(kv_call_options){ 0 },
									&b->answers));
	for (answers = slice_of(b->answers.data, b->answers.len); answers.len > 0;)
		KV_TRY(redis_take_whole(&answers, &last));
	KV_TRY(redis_take(&last, &v));
	return v.kind == REDIS_ERROR ? redis_failure(v.text) : ST_OK;
}

static Status
make_transaction(RedisBatch *b, bool with_retry_id, Buf *block)
{
	if (b->serial == 0)
		KV_TRY(proc_random(b->id, sizeof b->id));
	KV_TRY(buf_set(block, slice_str(MULTI)));
	if (with_retry_id)
		KV_TRY(buf_printf(block, ONCE, b->id[0], b->id[1], ++b->serial));
	KV_TRY(buf_append_slice(block, slice_buf(&b->commands)));
	return buf_append_slice(block, slice_str(EXEC));
}

/*
 * Finds out after a lost answer whether the last transaction has run, and sets *done if so. If it has not, it never
 * will. Its keys may have moved, so each shard is asked. Returns OUTCOME_UNKNOWN if kvd cannot tell.
 */
static Status
settle(RedisBatch *b, uint64_t sent_ms, bool *done)
{
	char retry_id[RETRY_ID_SIZE + 1];
	int tries = 0;
	Status st;

	(void) snprintf(retry_id, sizeof retry_id, RETRY_ID, b->id[0], b->id[1], b->serial);
	do {
		kv_answer *shards;

		st = ask_each_shard(b->client, (kv_bytes[]){ kv_str("KVD"), kv_str("SETTLE"), kv_str(retry_id) }, 3,
							&shards);
		for (size_t i = 0; st == ST_OK && i < shards->count; i++)
			*done |= shards->elements[i].integer != 0;
		kv_answer_free(shards);
		if (!*done && clock_mono_ms() - sent_ms >= RECEIPT_MS)
			return status_fail(ST_OUTCOME_UNKNOWN, "kvd was away too long to tell whether a write was done");
	} while (batch_tries_again(st, ++tries));
	b->repeated |= !*done;
	return st == ST_OK ? ST_OK : status_prefix(ST_OUTCOME_UNKNOWN, "after a lost answer");
}

/* Sends the batch as a transaction, and repeats it only if it has certainly not run. Each try has a new retry id. */
static Status
send_with_retry_id(RedisBatch *b, Buf *block)
{
	for (int tries = 1;; tries++) {
		uint64_t sent_ms = clock_mono_ms();
		bool done = false;
		Status st;

		KV_TRY(make_transaction(b, true, block));
		st = call_transaction(b, block);
		if (st == ST_OUTCOME_UNKNOWN)
			KV_TRY(settle(b, sent_ms, &done));
		if (done || !batch_tries_again(st, tries))
			return done ? ST_OK : st;
	}
}

/* Sends the batch without a retry id. If a command is wrong, the failure names its key. */
static Status
send_without_retry_id(RedisBatch *b, Buf *block)
{
	if (b->count > 1) {
		KV_TRY(make_transaction(b, false, block));
		KV_TRY(buf_set(&b->commands, slice_buf(block)));
	}
	return batch_send(b);
}

Status
batch_send_once(RedisBatch *b)
{
	Buf block = { 0 };
	Status st = send_with_retry_id(b, &block);

	b->undone = false;
	if (st == ST_BAD_REQUEST || st == ST_DENIED || st == ST_NO_SPACE || st == ST_CROSS_SHARD)
		st = send_without_retry_id(b, &block);
	buf_free(&block);
	forget_commands(b);
	return st;
}

void
batch_free(RedisBatch *b)
{
	buf_free(&b->commands);
	kv_value_free(&b->answers);
}

Expiry
expiry_from_now(uint64_t ttl_ms)
{
	uint64_t now = clock_wall_ms();

	return (Expiry){ .ms = ttl_ms < INT64_MAX - now ? now + ttl_ms : INT64_MAX, .absolute = true };
}

/* Adds a command to the batch, followed by PX or PXAT if the key expires. REQUIRES n <= FILL_WORDS. */
static Status
write_with_expiry(RedisBatch *b, int database, const Slice *given, size_t n, Expiry expiry, bool repeatable)
{
	char digits[INTEGER_TEXT_MAX];
	Slice word[FILL_WORDS + 2];

	KV_DEBUG_ASSERT(n <= FILL_WORDS);
	if (!expiry.absolute && expiry.ms > PROTO_TTL_MAX)
		expiry = expiry_from_now(expiry.ms);
	memcpy(word, given, n * sizeof *word);
	word[n] = slice_str(expiry.absolute ? "PXAT" : "PX");
	word[n + 1] = number_text(expiry.ms, digits);
	return batch_write(b, database, word, expiry.ms != 0 ? n + 2 : n, repeatable);
}

/* Returns the argument of KVD FILL for a key's first piece: ABSENT keeps an existing key, and NEW replaces it. */
static Slice
first_word(const RedisBatch *b)
{
	return slice_str(b->if_absent ? "ABSENT" : "NEW");
}

/* Among collections a string is written with KVD FILL too, because a SET between two transactions would cost a sync. */
Status
batch_put_string(RedisBatch *b, int database, Slice key, Slice value, Expiry expiry)
{
	const Slice set[] = { slice_str("SET"), key, value };
	const Slice fill[] = {
		slice_str("KVD"), slice_str("FILL"), key, slice_str("string"), first_word(b), value
	};
	bool fills = b->fills || b->if_absent;

	return write_with_expiry(b, database, fills ? fill : set, fills ? FILL_WORDS : 3, expiry, !b->if_absent);
}

/*
 * Writes the gathered items as one piece of the collection. If there are several pieces, each is sent by itself,
 * because it must not run twice, nor after the next one.
 */
static Status
write_piece(Filling *f, Expiry expiry, bool more)
{
	char digits[INTEGER_TEXT_MAX];
	const Slice word[] = { slice_str("KVD"),
						   slice_str("FILL"),
						   f->key,
						   slice_str(kv_type_name(f->type)),
						   !f->begun                                           ? first_word(f->batch)
						   : f->type == KV_TYPE_HASH && f->batch->timed_fields ? slice_str("ANY")
																			   : number_text(f->sent, digits),
						   slice_buf(&f->items) };
	RedisBatch *b = f->batch;
	bool alone = f->begun || (more && !b->if_absent);
	Status st = alone ? batch_send(b) : ST_OK;

	if (st == ST_OK)
		st = write_with_expiry(b, f->database, word, FILL_WORDS, expiry, !alone && !b->if_absent);
	if (st == ST_OK && alone)
		st = batch_send_once(b);
	f->begun = f->batch->fills = true;
	f->sent += f->elements;
	f->count = f->elements = 0;
	buf_clear(&f->items);
	return st;
}

Status
filling_end(Filling *f, Expiry expiry)
{
	return write_piece(f, expiry, f->more);
}

/*
 * Writes a piece that is not the last. With if_absent, the answer to the first piece tells whether the others may
 * follow.
 */
static Status
end_piece(Filling *f)
{
	uint64_t present;

	if (f->begun || !f->batch->if_absent)
		return write_piece(f, (Expiry){ 0 }, true);
	KV_TRY(batch_send(f->batch));
	present = f->batch->present;
	KV_TRY(write_piece(f, (Expiry){ 0 }, true));
	KV_TRY(batch_send(f->batch));
	f->left = f->batch->present != present;
	return ST_OK;
}

bool
filling_is_full(const Filling *f, const Item *next)
{
	return f->count >= PIECE_ITEMS ||
		   (f->count > 0 && f->items.len + next->member.len + next->value.len > BATCH_BYTES);
}

Status
filling_add(void *filling, const Item *item)
{
	Filling *f = filling;

	if (filling_is_full(f, item))
		KV_TRY(end_piece(f));
	if (!f->begun && f->count == 0)
		f->batch->timed_fields = false;
	f->count++;
	f->batch->timed_fields |= item->kind == ITEM_TIMED_FIELD;
	f->elements += item_is_element(item);
	return item_encode(&f->items, item);
}

Status
batch_copy_collection(RedisBatch *b, kv_iter *it, const kv_item *item, int database, Slice key)
{
	Filling f = { .batch = b, .database = database, .key = key, .type = kv_iter_collection(it)->type };
	Expiry expiry = { 0 };
	kv_elements *elements;
	Item next;
	Status st = (Status) kv_iter_elements(it, item, &elements);

	KV_TRY(st);
	/* Copying takes time, so the TTL becomes an absolute deadline first. */
	if (kv_elements_about(elements)->ttl_ms != 0)
		expiry = expiry_from_now(kv_elements_about(elements)->ttl_ms);
	while (st == ST_OK && !f.left && (st = (Status) kv_raw_next_item(elements, &next)) == ST_OK)
		st = filling_add(&f, &next);
	if (st == ST_NOT_FOUND)
		st = filling_end(&f, expiry);
	/* A second run would take the part for a key that a client has written. */
	if (st != ST_OK && b->if_absent && f.begun && !f.left)
		st = name_key(key,
					  status_prefix(st, "it may be incomplete, so delete it before you repeat the command"));
	kv_elements_free(elements);
	buf_free(&f.items);
	return st;
}

Status
check_database(kv_client *client, int database)
{
	if (database >= DATABASES)
		return status_fail(ST_USAGE, "kvd has the databases 0 to %d", DATABASES - 1);
	if (database > 0 && !has_databases(client))
		return status_fail(ST_USAGE, "these shards have only database 0");
	return ST_OK;
}

bool
has_keys_in_other_databases(kv_client *client, const kv_bytes *prefix)
{
	const kv_scan_options o = { .range = range_from(prefix, NULL, NULL), .limit = 1, .keys_only = 1 };
	bool found = false;

	for (int database = 1; database < DATABASES && !found; database++) {
		kv_iter *it = NULL;
		kv_item item;

		kv_raw_set_database(client, database);
		found = kv_scan(client, &o, &it) == KV_OK && kv_iter_next(it, &item) == KV_OK;
		kv_iter_free(it);
	}
	kv_raw_set_database(client, 0);
	return found;
}
