/*
 * resp_protocol.c - the Redis protocol as a backend sees it: a client comes, is served (resp_dispatch.c), and leaves.
 *
 * One port serves several protocols, so the code for connections knows each only as a table of functions (Protocol in
 * backend/client.h). This file has that table for Redis: it recognizes the first bytes, and makes and frees a client.
 * It also lays out the shared memory of pub/sub and some other tables, for a given number of process slots.
 */
#include <stdlib.h>

#include "backend/link_frames.h"
#include "blocking/resp_block.h"
#include "cluster/resp_span.h"
#include "cluster/resp_split.h"
#include "common/process_local.h"
#include "common/config.h"
#include "resp_answer.h"
#include "pubsub/resp_channels.h"
#include "pubsub/resp_feed.h"
#include "pubsub/resp_mailbox.h"
#include "resp_multi.h"
#include "cluster/resp_forward.h"
#include "commands/resp_programs.h"
#include "resp_outage.h"
#include "resp_rerun.h"
#include "scripts/resp_script.h"
#include "scripts/resp_script_room.h"

static size_t
channels_room(int slots)
{
	return (resp_channels_shmem_size(slots) + 63) / 64 * 64;
}

size_t
resp_pubsub_shmem_size(int slots)
{
	return script_room_shmem_size() + resp_block_shmem_size() + resp_outage_shmem_size() +
		   channels_room(slots) + resp_mailbox_shmem_size(slots);
}

void
resp_pubsub_shmem_init(void *mem, int slots)
{
	uint8_t *next = (uint8_t *) mem + script_room_shmem_size();

	script_room_shmem_init(mem);
	resp_block_shmem_init(next);
	next += resp_block_shmem_size();
	resp_outage_shmem_init(next);
	next += resp_outage_shmem_size();
	resp_channels_shmem_init(next, slots);
	resp_mailbox_shmem_init(next + channels_room(slots), slots);
}

static Client *
resp_begin_client(void)
{
	RespClient *k = calloc(1, sizeof *k);

	if (k == NULL)
		return NULL;
	k->version = 2;
	k->router = (Router){ .kind = &resp_route_kind, .client = &k->client };
	return &k->client;
}

/*
 * Recognizes the first bytes of a Redis connection. Other protocols that begin with a letter are tested earlier. In a
 * frame of the binary protocol, bytes 2 and 3 are zero.
 */
static Beginning
resp_recognize(Slice came, bool all)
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

/* Returns true if the connection begins with KVD PASSED, which only another node sends. */
static bool
from_node(Slice came)
{
	return slice_has_prefix(came, slice_str("*2\r\n$3\r\nKVD\r\n$6\r\nPASSED\r\n"));
}

/*
 * Writes the error for a connection that is refused. While the node starts or stops, clients usually get none: a Redis
 * that stops gives none either, and libraries take an error to AUTH for final. The postmaster holds such a client.
 * Other nodes always get the error, because it tells them whether to try again.
 */
static Status
resp_refuse_connection(Buf *out, Slice came, Status code, const char *text)
{
	bool is_node = from_node(came) || slice_has_prefix(came, slice_str(LINK_GREETING));

	if ((code == ST_STARTING || code == ST_SHUTTING_DOWN) && !is_node && resp_outage_may_close())
		return ST_OK;
	return resp_put_error(out, code, text);
}

static void
resp_shrink_client(Client *c, size_t keep)
{
	RespClient *k = resp_client(c);

	route_shrink(&k->router, keep);
	if (k->for_shards.cap > keep)
		buf_free(&k->for_shards);
	if (k->held.cap > keep)
		buf_free(&k->held);
	if (k->parser.args.buf.cap > keep && !resp_coming(&k->parser))
		buf_free(&k->parser.args.buf);
	if (k->parser.copies.cap > keep)
		buf_free(&k->parser.copies);
}

static void
resp_end_client(Client *c)
{
	RespClient *k = resp_client(c);

	resp_block_end(k);
	resp_span_end(k);
	resp_split_end(k);
	resp_multi_end(k);
	resp_rerun_forget(k);
	resp_feed_end(k);
	resp_programs_end(k);
	resp_script_end();
	route_end(&k->router);
	buf_free(&k->parser.args.buf);
	buf_free(&k->parser.copies);
	free(c->own.recent);
	buf_free(&k->held);
	buf_free(&k->name);
	buf_free(&k->pipeline.unrefused);
	buf_free(&k->for_shards);
}

const Protocol resp_protocol = {
	.name = "the Redis protocol",
	.setting = PROTOCOLS_REDIS,
	.idle_timeout = &config.idle_timeout,
	.comes_back = true,
	.begin = resp_begin_client,
	.begins = resp_recognize,
	.from_node = from_node,
	.handle = resp_handle,
	.put_due = resp_feed_put_due,
	.stall = resp_block_stall,
	.answers_early = true,
	.answer_write = resp_answer_write,
	.write_answer_max = RESP_WRITE_ANSWER_MAX,
	.refuse = resp_refuse_connection,
	.shrink = resp_shrink_client,
	.end = resp_end_client,
	.pool = &resp_pool_kind,
};
