/*
 * resp_protocol.c - the Redis protocol as a backend sees it: a client comes, is served (resp_dispatch.c), and leaves.
 */
#include "common/process_local.h"
#include "common/config.h"
#include "resp_answer.h"
#include "resp_multi.h"
#include "resp_forward.h"
#include "resp_roster.h"
#include "resp_slot_guess.h"
#include "resp_subscribe.h"

static Client *
begin(void)
{
	static CLIENT_STATE RespClient k; /* a process has one client at a time */

	k = (RespClient){ .version = 2, .router = { .kind = &resp_route_kind, .client = &k.client } };
	return &k.client;
}

/* Whatever else begins so is looked for first. In a frame of the binary protocol bytes 2 and 3 are zero. */
static Beginning
begins(Slice came, bool all)
{
	uint8_t first = came.data[0], letter = first | 0x20;

	(void) all;
	if (came.data[2] == 0 && came.data[3] == 0)
		return BEGINS_OTHERWISE;
	return first == '*' || first == ' ' || (first >= '\t' && first <= '\r') ||
				   (letter >= 'a' && letter <= 'z')
			   ? BEGINS_SO
			   : BEGINS_OTHERWISE;
}

/* It begins with KVD PASSED. */
static bool
from_node(Slice came)
{
	return slice_has_prefix(came, slice_str("*2\r\n$3\r\nKVD\r\n$6\r\nPASSED\r\n"));
}

static Status
refuse(Buf *out, Slice came, Status code, const char *text)
{
	(void) came;
	return resp_put_error(out, code, text);
}

static void
shrink(Client *c, size_t keep)
{
	RespClient *k = resp_client(c);

	route_shrink(&k->router, keep);
	if (k->held.cap > keep)
		buf_free(&k->held);
	if (k->parser.args.cap > keep && !resp_coming(&k->parser))
		buf_free(&k->parser.args);
	if (k->parser.copies.cap > keep)
		buf_free(&k->parser.copies);
}

static void
end(Client *c)
{
	RespClient *k = resp_client(c);

	resp_multi_end(k);
	resp_unsubscribe_all(k);
	route_end(&k->router);
	resp_roster_leave();
	resp_slot_guess_end();
	buf_free(&k->parser.args);
	buf_free(&k->parser.copies);
	buf_free(&k->held);
	buf_free(&k->name);
}

const Protocol resp_protocol = {
	.name = "the Redis protocol",
	.setting = PROTOCOLS_REDIS,
	.idle_timeout = &config.idle_timeout,
	.comes_back = true,
	.begin = begin,
	.begins = begins,
	.from_node = from_node,
	.handle = resp_handle,
	.put_due = resp_put_messages,
	.answer_write = resp_answer_write,
	.write_answer_max = RESP_WRITE_ANSWER_MAX,
	.refuse = refuse,
	.shrink = shrink,
	.end = end,
};
