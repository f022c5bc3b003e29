/*
 * http_recall.c - rebuilds the answer to a forwarded HTTP write after that answer was lost.
 *
 * After a failover the forwarding node does not know whether the write was done, and repeating it might do it twice. So
 * each such write is logged with an outcome record that has its request id (backend/outcome_log.h). The node asks the
 * present leader to *recall* the request, and a backend there makes the HTTP answer from that record.
 */
#include "backend/outcome_log.h"
#include "http_client.h"

/*
 * An OutcomeVisit that rebuilds the HTTP answer from a logged outcome. The recalled frame has one request, which writes
 * a key or is a transaction.
 */
static Status
take_entry(void *client, const OutcomeEntry *e, const WriteOutcome *outcome)
{
	HttpClient *k = client;

	buf_clear(&k->client.out);
	if (e->kind == OUTCOME_ENTRY_WRITE)
		return http_kv_answer(&k->client, outcome);
	if (e->kind == OUTCOME_ENTRY_TRANSACTION)
		return http_txn_answer_recalled(k, e->answers, outcome->version);
	return http_refuse(k, &k->request.head, outcome_log_lacks_answer(e->kind), 0);
}

Status
http_recall(Client *c)
{
	HttpClient *k = http_client(c);
	Status st;

	if (c->pooled)
		return route_recall_borrowed(&k->router);
	k->request = (HttpRequest){ 0 };
	KV_TRY(http_frame_take(k, slice_buf(&c->in), &k->request.head));
	st = http_is_call(k, &k->request.head) ? http_call(k, &k->request.head)
										   : outcome_log_recall(take_entry, k);
	if (st != ST_OK)
		buf_clear(&c->out);
	if (st == ST_OUTCOME_UNKNOWN)
		st = http_refuse(k, &k->request.head, st, 0);
	k->has_value = false;
	c->in.len = c->in_at = c->out.len > 0 ? c->in.len : 0;
	return st;
}
