/*
 * frozen.c - the one rule by which calls, pipelines and sessions stop waiting for a frozen host.
 *
 * A process that is stopped, or a machine that loses power, closes no connection. But silence alone proves nothing,
 * because a scan or a script may need all of its time. So after each second of silence, the handle greets the host on
 * a new connection. A busy host answers that. One that does not is *frozen*, and the wait ends early so that another
 * host can be tried.
 *
 * This needs the option retry and a second host. A pipeline keeps waiting if it has a write without a *stamp*, the
 * number by which a server recognises a repeated write.
 *
 * kvctl also uses the signs of life the other way round: a Redis command may outlast its time limit while they come.
 *
 * Runs in the client's threads, with the handle's lock held.
 */
#include "common/integer.h"
#include "kv_raw.h"
#include "libkv_internal.h"
#include "route.h"

#define SIGN_OF_LIFE_MS 1000 /* a host is asked for one after this silence, and has as long to give it */

/* Does the connected host answer on a new connection? A refusal is an answer, too. */
static bool
host_is_alive(kv_client *c, uint64_t deadline_ns)
{
	uint64_t until_ns = deadline_in(SIGN_OF_LIFE_MS);
	kv_client *probe;
	bool is_alive;

	if (until_ns >= deadline_ns || route_open(c, slice_str("localhost"), &probe) != ST_OK)
		return true;
	probe->options.hosts[0] = c->at;
	probe->address = c->address;
	is_alive = connect_ensure(probe, until_ns) == ST_OK || deadline_left_ms(until_ns) > 0;
	kv_close(probe);
	return is_alive;
}

/* A stricter test: the host itself has to answer a request, if only with a refusal. The probe does not log in. */
static bool
host_answers(const kv_client *c, const Host *host, int ms)
{
	kv_client *probe;
	int code;

	if (route_open(c, slice_str("localhost"), &probe) != ST_OK)
		return false;
	probe->options.hosts[0] = *host;
	probe->options.timeout_ms = ms;
	probe->options.login.who.user[0] = '\0';
	probe->address = c->address;
	code = kv_ping(probe, NULL);
	kv_close(probe);
	return code != KV_CANNOT_CONNECT && code != KV_TIMEOUT && code != KV_CLOSED;
}

int
kv_raw_host_answers(kv_client *like, const kv_info *node, int timeout_ms)
{
	Host host = { .port = (uint16_t) node->port };

	memcpy(host.name, node->host, sizeof host.name);
	return host_answers(like, &host, timeout_ms);
}

/* A write without a stamp is never sent twice, so only this host can still answer it. */
static bool
pipeline_is_repeatable(const kv_client *c)
{
	for (size_t i = 0; i < c->pending_count; i++) {
		const Pending *p = &c->pending[(c->pending_head + i) % KV_OUTSTANDING_MAX];

		if (p->write && !p->stamped && !p->gone)
			return false;
	}
	return true;
}

static Status
step_while_alive(kv_client *c, uint64_t deadline_ns)
{
	for (;;) {
		uint64_t look_ns = deadline_in(SIGN_OF_LIFE_MS);
		Status st;

		if (look_ns >= deadline_ns)
			return io_step(c, deadline_ns);
		st = io_try_step(c, look_ns);
		if (st != ST_TIMEOUT)
			return st;
		if (pipeline_is_repeatable(c) && !host_is_alive(c, deadline_ns))
			return io_step(c, deadline_in(1)); /* the answer may have come meanwhile */
	}
}

Status
frozen_step(kv_client *c, uint64_t deadline_ns)
{
	Status st;

	if (!c->options.retry || !connect_has_other_host(c))
		return io_step(c, deadline_ns);
	st = step_while_alive(c, deadline_ns);
	if (st == ST_TIMEOUT)
		connect_note_silence(c);
	return st;
}

Status
frozen_step_patiently(kv_client *c, bool may_leave, uint64_t *deadline_ns, uint64_t last_ns)
{
	bool has_other_host = may_leave && c->options.retry && connect_has_other_host(c);

	for (;;) {
		uint64_t look_ns = deadline_in(SIGN_OF_LIFE_MS);
		Status st;

		if (look_ns >= *deadline_ns)
			return io_step(c, *deadline_ns);
		st = io_try_step(c, look_ns);
		if (st != ST_TIMEOUT)
			return st;
		/* The only host gets more time for its sign of life, because nothing is gained by leaving it. */
		if (host_answers(c, &c->at,
						 has_other_host ? SIGN_OF_LIFE_MS : deadline_left_ms(*deadline_ns) / 2 + 1)) {
			*deadline_ns = min_u64(deadline_in(c->options.timeout_ms), last_ns);
		} else if (has_other_host) {
			st = io_step(c, deadline_in(1)); /* the answer may have come meanwhile */
			if (st == ST_TIMEOUT)
				connect_note_silence(c);
			return st;
		}
	}
}
