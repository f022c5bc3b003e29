/*
 * borrowed.c - the main loop of a worker process that runs slow requests for a pool backend.
 *
 * A pool backend serves many connections in one event loop, so a request that blocks or takes long would stall them
 * all. It *borrows* an ordinary backend for such requests, and sends them over a local socket, the *link*. Each
 * message, a *frame*, has requests of one client and that client's identity. This file runs one frame at a time, and
 * may sleep.
 *
 * The link takes the place of the client's socket, and the pool backend closes it when the client has gone. So a
 * request notices a disconnection as in any backend. Each client of the pool gets a new Client here. Only the
 * connections to other nodes (relays) are reused.
 */
#include "backend/ops.h"
#include "backend/route.h"
#include "backend/slow_log.h"
#include "backend/work.h"
#include "backend_internal.h"
#include "client_life.h"
#include "first_bytes.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "linked.h"
#include "port/net.h"
#include "port/proc.h"

#define LOOK_MS 500
#define RECEIVE_BYTES 65536
#define KEEP_BYTES 262144
/* A frame ends after this many bytes of answers. With its last answer, they should fit the pool backend's window. */
#define FRAME_ANSWER_BYTES (LINK_WINDOW_BYTES / 2)

/* The link to the pool backend that has borrowed this process. */
static struct {
	Conn conn;
	Buf in, out;
	/* The id of the frame whose requests are running. */
	uint64_t id;
	/* The running frame's LocalSender.takes_part: its later requests may be left undone. */
	bool takes_part;
	/* The bytes of answers that were sent for the running frame so far. */
	size_t answer_bytes;
} lender;

/*
 * Sends the gathered frames, however long that takes. Only the pool backend sees whether the client reads, and it
 * closes the link if the client does not.
 */
static Status
send_frames(void)
{
	Status st = ST_OK;

	work_keep(identity()->user, lender.out.len);
	stopwatch_wait();
	for (size_t at = 0; at < lender.out.len && st == ST_OK;) {
		ssize_t n = conn_send(&lender.conn, lender.out.data + at, lender.out.len - at);

		child_end_if_orphaned();
		at += n > 0 ? (size_t) n : 0;
		if (n == CONN_BROKEN)
			st = status_fail(ST_CLOSED, "the client has gone");
	}
	stopwatch_waited(SPENT_ON_PURPOSE);
	work_keep(identity()->user, 0);
	buf_clear(&lender.out);
	/* A failed send has cut a frame off, so the link is unusable. */
	if (st != ST_OK)
		net_shutdown(lender.conn.fd);
	return st;
}

static Status
send_plain(FrameKind kind, uint64_t id)
{
	KV_TRY(frame_put(&lender.out, kind, id, slice_of(NULL, 0)));
	return send_frames();
}

/*
 * Sends a piece of the answers to the pool backend (Client.send()). The rest of a pipeline with large answers waits in
 * the pool, where a slow reader needs no process.
 */
static Status
send_piece(Client *c)
{
	lender.answer_bytes += c->out.len;
	if (lender.takes_part && lender.answer_bytes >= FRAME_ANSWER_BYTES && c->link.answered_in > 0) {
		KV_ASSERT(c->link.answered_in == c->in_at);
		secret_wipe(c->in.data + c->in_at, c->in.len - c->in_at);
		c->in.len = c->in_at;
	}
	KV_TRY(linked_put_piece(c, lender.id, &lender.out));
	return send_frames();
}

static Status
receive_frame(Frame *f)
{
	buf_clear(&lender.in);
	for (f->size = 0; f->size == 0;) {
		ssize_t n;

		if (child_stop) {
			KV_TRY(send_plain(FRAME_GOODBYE, 0));
			return ST_CLOSED;
		}
		KV_TRY(buf_reserve(&lender.in, RECEIVE_BYTES));
		n = conn_recv(&lender.conn, lender.in.data + lender.in.len, lender.in.cap - lender.in.len);
		child_end_if_orphaned();
		lender.in.len += n > 0 ? (size_t) n : 0;
		if (n == CONN_END || n == CONN_BROKEN || !frame_take(slice_buf(&lender.in), LINK_FRAME_MAX, f))
			return ST_CLOSED;
	}
	return ST_OK;
}

static void
end_client(void)
{
	if (my_client == &no_client)
		return;
	my_client->conn = (Conn) CONN_NONE;
	client_free(my_client);
}

static Status
stand_in(const Protocol *protocol, const LocalSender *sender)
{
	Client *c = my_client;

	if (c->protocol != protocol || c->number != sender->number) {
		end_client();
		c = client_new(protocol);
	}
	if (c == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for a request");
	c->conn = lender.conn;
	c->linked = true;
	c->send = send_piece;
	c->arrival.own_port = sender->own_port;
	c->arrival.shared_port = sender->shared_port;
	c->never_early = sender->never_early;
	c->link.hands_back = sender->takes_back;
	c->trace = sender->trace;
	c->follower = (FollowerReads){ .way = sender->grant.way, .batch.grant = sender->grant };
	client_stand_in(sender->seat, sender->number, sender->address);
	/* The client needs a seat here, so that SCRIPT KILL finds it. */
	if (sender->seat < 0)
		activity_begin(-1);
	identity_become(&sender->who);
	activity_set_user(&sender->who);
	request_time_take_over(&sender->spent);
	work_serve(lender.conn.fd);
	return ST_OK;
}

static Status
run_to_end(Client *c)
{
	Status st;

	while ((st = client_run(c)) == ST_PARKED) {
		KV_TRY(child_stop ? ST_CLOSED : client_send(c));
		KV_TRY(client_sleep_parked(c));
		(void) reload_if_asked();
	}
	return st;
}

static Status
serve_frame(void)
{
	LocalSender sender;
	RequestFrame q;
	Frame f;
	Status st;

	KV_TRY(receive_frame(&f));
	if (!frame_read_request(&f, &q) || q.sender.len != sizeof sender)
		return ST_CLOSED;
	memcpy(&sender, q.sender.data, sizeof sender);
	lender.id = f.id;
	lender.takes_part = sender.takes_part;
	lender.answer_bytes = 0;
	(void) reload_if_asked();
	KV_TRY(stand_in(protocol_by_setting(q.protocol), &sender));
	KV_TRY(linked_begin(&q, sender.from_node));
	secret_wipe(lender.in.data, lender.in.len);
	if (lender.in.cap > KEEP_BYTES)
		buf_free(&lender.in);
	st = run_to_end(my_client);
	op_end_read(my_client);
	KV_TRY(linked_put_end(my_client, st, lender.id, &lender.out));
	client_shrink(my_client, KEEP_BYTES);
	KV_TRY(send_frames());
	my_client->closing |= st != ST_OK;
	if (my_client->closing)
		end_client();
	if (lender.out.cap > KEEP_BYTES)
		buf_free(&lender.out);
	return ST_OK;
}

void
borrowed_serve(int fd)
{
	Status st;

	proc_title("borrowed");
	conn_open(&lender.conn, fd);
	net_set_timeouts(fd, LOOK_MS, LOOK_MS);
	slow_review_limit();
	for (st = send_plain(FRAME_CLOCK, clock_mono_ns() / MS_NS); st == ST_OK;)
		st = serve_frame();
	end_client();
	route_close_idle_relays();
	procslot_end_client();
	buf_free(&lender.in);
	buf_free(&lender.out);
	conn_close(&lender.conn);
}
