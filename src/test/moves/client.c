/*
 * client.c - somebody who puts, deletes, compares and sets, deletes ranges, writes several keys, reads, and scans in
 * two pages. Requests are sent again when there is no answer, stamped ones with the same stamp.
 */
#include "moves.h"

#define REQUESTS 7

static void
send_copy(Client *c)
{
	bool read = c->request.read;
	Process *p = spawn(read ? PROCESS_READ : PROCESS_WRITE, 0);
	int keys = read ? 1 << c->key : c->write.keys;

	if (p == NULL)
		return;
	p->message = (Message){ .s = &W.shard[keys == 4 ? 1 : c->to],
							.box = &c->box,
							.request = c->box.request,
							.write = c->write,
							.stamp = c->stamp,
							.key = c->key,
							.snapshot = c->request.snapshot };
	if (read && c->request.snapshot != 0 && !HOST_BUG(SNAP))
		p->message.s = &W.shard[c->page];
}

static void
new_request(Client *c)
{
	c->box = (Box){ .request = ++W.requests };
	if (c->stamp.serial != 0) /* the last stamp is certainly not done, and never will be */
		c->stamp.serial = ++c->serial;
}

/* The other shard has the range, it is said. Where to ask next, and after how many pauses. */
static void
follow(Client *c)
{
	const OwnedRange *r = &c->box.range;
	uint64_t move = r->state == RANGE_GONE ? r->move : r->move - 1;

	c->naps = 0;
	/* A stored refusal, and the range has come back since. The server then names no shard: shard_was_wrong(). */
	if (r->state == RANGE_OWNED || r->state == RANGE_LEAVING)
		return;
	if (r->state == RANGE_NONE && W.map.move > c->move) { /* the shard does not know any more: the map does */
		c->to = W.map.owner;
		c->move = W.map.move;
		return;
	}
	if ((int64_t) move > (int64_t) c->move || HOST_BUG(NEWER)) {
		c->to = r->other != 0 ? r->other - 1 : 1 - c->to;
		c->move = move;
		if (++c->hops > 12)
			broken("a client is sent to and fro");
	} else
		c->naps = 4;
}

/* A write that may be sent again until it is answered, or an unstamped one that may not. */
static void
begin_write(Client *c, WriteKind kind, int keys)
{
	c->write = (Write){ .id = ++W.ids, .kind = kind, .keys = keys };
	if (kind == WRITE_PUT && keys != 7 && keys != MOVING && chance() < 0.34)
		c->write.ttl = chance() < 0.5 ? 9 : 25;
	c->stamp = (Stamp){ .client = c->me, .serial = chance() < 0.7 };
	c->request.read = false;
	c->request.again = c->stamp.serial != 0;
	for (int k = 0; k < KEYS; k++)
		c->told[k] = W.told[k];
	if (W.ids >= VERSIONS_MAX * 4 - 1)
		broken("too many writes for the simulator");
}

static void
end_write(const Client *c)
{
	if (!c->box.full || c->box.fate != FATE_HELD)
		return;
	for (int k = 0; k < KEYS; k++) {
		if (!(c->write.keys & 1 << k))
			continue;
		if (c->box.version <= c->told[k])
			broken("a version fell");
		if (c->box.version > W.told[k])
			W.told[k] = c->box.version;
	}
}

static void
begin_read(Client *c, int key)
{
	c->key = key;
	c->low = W.n_truth[key] - 1;
	c->told[key] = W.told[key];
	c->began = W.now;
	c->stamp.serial = 0;
	c->request.read = c->request.again = true;
	c->request.snapshot = 0;
}

/* Wait for an answer that is not "another shard". A write over all keys is refused for good when they have parted. */
static Run
request(Client *c)
{
	CO_BEGIN(&c->request);
	for (;;) {
		new_request(c);
		while (!c->box.full) {
			send_copy(c);
			do
				CO_YIELD(&c->request);
			while (!c->box.full && chance() > 0.03);
			if (!c->box.full && !c->request.again)
				break; /* in doubt for good */
		}
		if (!c->box.full || c->box.fate != FATE_REFUSED || (!c->request.read && c->write.keys == 7))
			break;
		for (follow(c); c->naps > 0; c->naps--)
			CO_YIELD(&c->request);
	}
	CO_END(&c->request);
}

static const int often[5] = { 0, 0, 1, 1, 2 };

/* What the first page and the second one have shown together is one moment. */
static void
see(Client *c, bool second)
{
	const Box *b = &c->box;

	if (second)
		saw(c->key, b->value, b->version, c->told_at - 1, c->told_at, 0, 0);
	else
		saw(c->key, b->value, b->version, c->low, W.n_truth[c->key], c->told[c->key], c->began);
}

Run
client_run(Client *c)
{
	CO_BEGIN(c);
	for (c->requests = 0; c->requests < REQUESTS; c->requests++) {
		c->choice = below(100);
		c->key = often[below(5)];
		if (c->choice < 54) {
			if (c->choice < 46)
				begin_write(c, c->choice < 36 ? WRITE_PUT : WRITE_DELETE, 1 << c->key);
			else /* all at once where one shard has all; otherwise whoever asks cuts it */
				begin_write(c, chance() < 0.5 ? WRITE_RANGE : WRITE_PUT, c->to == 1 ? 7 : MOVING);
			CO_UNTIL(c, request(c) == RUN_DONE);
			end_write(c);
			if (c->write.kind != WRITE_RANGE || c->write.keys != MOVING)
				continue;
			begin_write(c, WRITE_RANGE, 4);
			CO_UNTIL(c, request(c) == RUN_DONE);
			end_write(c);
			continue;
		}
		begin_read(c, c->choice < 80 ? c->key : 0);
		CO_UNTIL(c, request(c) == RUN_DONE);
		see(c, false);
		if (c->choice >= 80) {
			c->told_at = c->box.told;
			c->page = c->box.told_by;
			c->key = 1;
			c->request.snapshot = c->box.snapshot;
			CO_UNTIL(c, request(c) == RUN_DONE);
			see(c, true);
		} else if (c->box.value != 0 && c->choice < 64) {
			c->value = c->box.value;
			c->version = c->box.version;
			begin_write(c, WRITE_CAS, 1 << c->key);
			c->write.want = c->version;
			c->write.of = c->value;
			CO_UNTIL(c, request(c) == RUN_DONE);
			end_write(c);
		}
	}
	W.busy--;
	CO_END(c);
}
