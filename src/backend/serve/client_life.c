/*
 * client_life.c - makes, runs and frees clients (client_life.h).
 */
#include "client_life.h"

#include <stdlib.h>

#include "backend/activity.h"
#include "backend/counters.h"
#include "backend/first_auth.h"
#include "backend/login.h"
#include "backend/ops.h"
#include "backend/park.h"
#include "backend/seat.h"
#include "backend/shards.h"
#include "backend/work.h"
#include "common/config.h"
#include "ipc/cutoff.h"
#include "port/net.h"
#include "storage/wait.h"

void
client_switch(Client *c)
{
	my_client = c;
}

Client *
client_new(const Protocol *protocol)
{
	Client *c = protocol->begin();

	if (c == NULL)
		return NULL;
	c->protocol = protocol;
	c->conn = (Conn) CONN_NONE;
	client_switch(c);
	return c;
}

void
client_connect(int fd)
{
	Client *c = my_client;

	count_connection();
	net_set_keepalive(fd, (int) ((config.tcp_keepalive + 999) / 1000));
	conn_open(&c->conn, fd);
	identity_begin(&c->conn);
	activity_begin(fd);
}

Client *
client_become(const Protocol *protocol)
{
	Client *before = my_client, *now = protocol->begin();

	if (now == NULL)
		return NULL;
	*now = *before;
	now->protocol = protocol;
	now->request_since_ns = 0;
	client_switch(now);
	free(before);
	return now;
}

Status
client_run(Client *c)
{
	bool has_all_answers = !client_is_parked(c) || c->park.on == PARK_CHANGE;

	c->resumes = client_is_parked(c);
	c->park = (Park){ 0 };
	shards_look();
	if (first_auth_waits)
		first_auth_found();
	if (c->subscribed && has_all_answers)
		KV_TRY(c->protocol->put_due(c));
	return c->protocol->handle(c);
}

void
client_shrink(Client *c, size_t keep)
{
	if (client_is_parked(c))
		return;
	if (c->out.cap > keep && !c->copies)
		buf_free(&c->out);
	if (c->in.cap > keep && c->in_at == c->in.len) {
		buf_free(&c->in);
		c->in_at = 0;
	}
	if (c->run.body.cap > keep || c->run.requests.cap > keep)
		write_run_free(&c->run);
	if (c->key.cap > keep)
		buf_free(&c->key);
	c->protocol->shrink(c, keep);
}

/* Rule P6: nothing of a client is left for the next one. t/process/next_client.t meets a process again and again. */
void
client_free(Client *c)
{
	client_switch(c);
	op_end_read(c);
	audit_keys_send();
	audit_libraries = false;
	c->protocol->end(c);
	write_run_free(&c->run);
	op_held_free(c);
	secret_wipe(c->ahead.data, c->ahead.len);
	buf_free(&c->ahead);
	buf_free(&c->in);
	buf_free(&c->out);
	buf_free(&c->key);
	cutoff_forget();
	wait_clear();
	hot_keys_forget_client();
	activity_leave();
	if (my_seat >= 0)
		seat_free(my_seat);
	my_seat = -1;
	login_forget();
	login_leave();
	identity_forget();
	(void) status_fail(ST_OK, "%s", "");
	client_switch(&no_client);
	conn_close(&c->conn); /* last, so a client that sees the end knows that nothing is held any more */
	free(c);
}
