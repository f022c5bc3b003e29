/*
 * kv_protocol.c - the binary protocol as a backend sees it: a client comes, is served (dispatch.c), and leaves.
 *
 * One port serves several protocols, so the process that serves a client (its *backend*) drives each through a table
 * of functions (backend/client.h). This is the table for kvctl and libkv. A backend serves further clients afterwards,
 * so kv_end_client() releases what this one had open. The *launcher* is kvd-redis-server.
 */
#include "backend/resp.h"
#include "cmd_cluster_data.h"
#include "common/config.h"
#include "backend/key_use.h"
#include "kv_client.h"
#include "port/launcher_shared.h"
#include "storage/limit_reads.h"
#include "common/process_local.h"
#include "port/tls.h"
#include <stdlib.h>

static Client *
kv_begin_client(void)
{
	KvClient *k = calloc(1, sizeof *k);

	if (k == NULL)
		return NULL;
	k->router = (Router){ .kind = &kv_route_kind, .client = &k->client };
	return &k->client;
}

static Status
put_error(Buf *out, Status code, const char *text)
{
	return proto_error(out, 0, PROTO_ANSWER, code, 0, text);
}

static Status
kv_refuse_connection(Buf *out, Slice came, Status code, const char *text)
{
	(void) came;
	return put_error(out, code, text);
}

static void
kv_shrink_client(Client *c, size_t keep)
{
	route_shrink(&kv_client(c)->router, keep);
}

static void
kv_end_client(Client *c)
{
	route_end(&kv_client(c)->router);
	cluster_data_end();
	resp_embedded_end();
}

/*
 * The launcher's kvctl reads all data once, which must neither fill the block cache nor count as a use of the keys.
 * The programs of such a server speak Redis' protocol.
 */
static Status
handle_input(Client *c)
{
	bool ignored;
	Status st;

	if (launcher == NULL || !atomic_load(&launcher->is_exporting))
		return kv_handle(c);
	limit_reads_pass_by(true);
	ignored = key_use_ignore(true);
	st = kv_handle(c);
	(void) key_use_ignore(ignored);
	limit_reads_pass_by(false);
	return st;
}

const Protocol kv_protocol = {
	.name = "kvd's own protocol",
	.alpn = TLS_ALPN_KVD,
	.idle_timeout = &config.idle_timeout,
	.begin = kv_begin_client,
	.handle = handle_input,
	.answer_write = write_answer,
	.write_answer_max = WRITE_ANSWER_MAX,
	.put_error = put_error,
	.refuse = kv_refuse_connection,
	.shrink = kv_shrink_client,
	.end = kv_end_client,
};
