/*
 * fuzz_redis.c - what Redis clients send, to a backend over the whole engine, in this process.
 *
 * Answers are whole, and no more than requests; a connection that ends may have one more. Seeds are lines of words:
 * they stay requests when some of their bytes change.
 */
#include <stdio.h>

#include "../../backend/resp/resp_commands.h"
#include "../../backend/resp/cluster/resp_length.h"
#include "fuzz.h"
#include "here.h"

static void
check_answers(Slice out)
{
	while (out.len > 0) {
		size_t len;

		FUZZ_CHECK(resp_answer_length(out, &len) && len > 0);
		out = slice_of(out.data + len, out.len - len);
	}
}

/* A message or an invalidation answers no request. */
static bool
is_unasked(Slice out)
{
	static const char *const starts[] = { "3\r\n$7\r\nmessage", "4\r\n$8\r\npmessage", "3\r\n$8\r\nsmessage",
										  "2\r\n$10\r\ninvalidate" };

	for (size_t i = 0; i < sizeof starts / sizeof *starts; i++)
		if (slice_has_prefix(slice_of(out.data + 1, out.len - 1), slice_str(starts[i])))
			return true;
	return false;
}

/* Each channel has an answer of its own, and another one when UNSUBSCRIBE without arguments ends it. */
static int
answers_at_most(const RespParser *p)
{
	int n;
	const RespCommand *c = resp_find(resp_args(p, &n)[0]);

	return c != NULL && strstr(c->name, "subscribe") != NULL && n > 1 ? 2 * (n - 1) : 1;
}

/* The number of answers that the requests may have. */
static int
requests(const uint8_t *data, size_t size)
{
	RespParser p = { .max_value = 1000000, .max_request = 1000000 };
	uint8_t *copy = malloc(size + 1);
	RespFound found;
	size_t at = 0, used;
	int n = 0;

	FUZZ_CHECK(copy != NULL);
	memcpy(copy, data, size);
	while ((found = resp_parse(&p, slice_of(copy + at, size - at), &used)) != RESP_MORE &&
		   found != RESP_BROKEN) {
		at += used;
		n += found == RESP_REQUEST ? answers_at_most(&p) : found != RESP_NOTHING;
	}
	buf_free(&p.args.buf);
	buf_free(&p.copies);
	free(copy);
	return n;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Client *c;

	here_start();
	c = resp_protocol.begin();
	c->protocol = &resp_protocol;
	c->conn = (Conn) CONN_NONE;
	FUZZ_MUST(buf_append(&c->in, data, size));
	if (c->protocol->handle(c) == ST_OK && !c->closing && resp_client(c)->reply == REPLY_ON) {
		Slice out = slice_buf(&c->out);
		size_t len;
		int n = requests(data, size);

		for (; out.len > 0; out = slice_of(out.data + len, out.len - len)) {
			FUZZ_CHECK(resp_answer_length(out, &len) && len > 0);
			n -= !is_unasked(out);
		}
		FUZZ_CHECK(n >= 0); /* CLIENT REPLY SKIP leaves some out */
	}
	check_answers(slice_buf(&c->out));
	FUZZ_CHECK(!c->read.is_open && !op_writes_wait(c) && resp_client(c)->txn == NULL);
	c->protocol->end(c);
	buf_free(&c->in);
	buf_free(&c->out);
	buf_free(&c->key);
	buf_free(&c->run.body);
	buf_free(&c->run.requests.buf);
	here_idle();
	return 0;
}

void
fuzz_seeds(FuzzAdd add)
{
	static const char *const more[] = {
		"SET k v EX 100 NX GET\nGETEX k PX 5000\nTTL k\nAPPEND k 00\nSETRANGE k 3 x\nGETRANGE k 0 -1\n",
		"MULTI\nINCR n\nSELECT 1\nGET k\nEXEC\nWATCH k\nSET k 1\nMULTI\nGET k\nEXEC\nDISCARD\n",
		"SCAN 0 MATCH k* COUNT 5 TYPE string\nKEYS *[a-z]?\nRANDOMKEY\nDBSIZE\nHELLO 3\nINFO\nCOMMAND DOCS "
		"set\n",
		"MSET a 1 b 2\nMGET a b c\nDEL a b\nBITOP AND d a b\nBITFIELD k SET u8 0 255 INCRBY i5 2 1\nLCS a b "
		"IDX\n",
		"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2\r\nvw\r\n*2\r\n$3\r\nGET\r\n$1\r\nk\r\n*2\r\n$3\r\nGET\r\n$"
		"1\r\nk\r\n",
		"HELLO 3\nCLIENT TRACKING ON OPTIN NOLOOP\nCLIENT CACHING YES\nMGET a b\nSET a 1\nCLIENT "
		"TRACKINGINFO\n",
		"HELLO 3\nPSUBSCRIBE __keyspace@0__:a* c?\nMULTI\nPUBLISH c1 m\nINCR a\nDEL a\nEXEC\nPUBSUB "
		"CHANNELS\n",
		"RPUSH l a b c\nLINSERT l AFTER a d\nLREM l -1 b\nBLMOVE l q LEFT RIGHT 1\nLTRIM l 1 0\nBLMPOP 0 1 l "
		"LEFT\n",
		"XADD s MAXLEN ~ 9 * f v\nXGROUP CREATE s g 0\nXREADGROUP GROUP g c STREAMS s >\nXAUTOCLAIM s g d 0 "
		"-\n",
		"XPENDING s g - + 5\nXINFO STREAM s FULL\nXREAD BLOCK 0 STREAMS s $\n",
		"KVD TRY FIRST BLPOP e 0\nKVD AWAIT 5 BZPOPMIN e 0\n",
		"RPUSH r a\nKVD TRY AGAIN000000000000000000000000000000000000000000000001 BLPOP r 0\n",
		"KVD RECALL 000000000000000000000000000000000000000000000001 BLPOP e 0\n",
		"PEXPIREAT k 99999999999999 GT\nPERSIST k\nCOPY k l REPLACE\nRENAME l m\nMOVE m 2\nCLIENT REPLY "
		"SKIP\nPING\n",
	};
	char line[256];

	for (const RespCommand *c = resp_next(NULL); c != NULL; c = resp_next(c)) {
		int n = snprintf(line, sizeof line, "%s", c->name), args = c->arity < 0 ? -c->arity + 1 : c->arity;
		char *bar = strchr(line, '|');

		if (bar != NULL)
			*bar = ' ';
		for (int i = bar != NULL ? 2 : 1; i < args; i++)
			n += snprintf(line + n, sizeof line - (size_t) n, i % 2 ? " k%d" : " %d", i);
		n += snprintf(line + n, sizeof line - (size_t) n, "\n");
		add(line, (size_t) n);
	}
	for (size_t i = 0; i < sizeof more / sizeof *more; i++)
		add(more[i], strlen(more[i]));
}
