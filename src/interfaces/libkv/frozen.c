/*
 * frozen.c - the one rule by which calls, pipelines and sessions stop waiting for a frozen host.
 *
 * A process that is stopped, or a machine that loses power, closes no connection. But silence alone proves nothing,
 * because a scan or a script may need all of its time. So after each second of silence, the handle greets the host on
 * a new connection. A busy host answers that. One that does not is *frozen*, and the wait ends early so that another
 * host can be tried.
 *
 * This needs the option retry and a second host. A pipeline keeps waiting if it has a write without the serial number
 * by which a server recognises a repeated write.
 *
 * kvctl also lets a Redis command outlast its time limit. A sign of life is not enough for that, because the host may
 * have no leader, or may never have got the command. The host's list of connections has to show that it works on it.
 *
 * Runs in the client's threads, with the handle's lock held.
 */
#include <stdio.h>

#include "common/integer.h"
#include "kv_raw.h"
#include "libkv_internal.h"
#include "port/clock.h"
#include "route.h"

/* After this much silence, a host is asked for a sign of life, and it has as long again to give one. */
#define SIGN_OF_LIFE_MS 1000
/* The host and the client may disagree by this much on the age of a call. */
#define SAME_CALL_MS 1000
/* The host is asked about a call only after a silence of SIGN_OF_LIFE_MS. So a younger request is another client's. */
#define OWN_CALL_MIN_MS (SIGN_OF_LIFE_MS / 2)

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

/* Returns a handle for this host alone, which has not connected yet, or NULL. */
static kv_client *
open_probe(const kv_client *c, const Host *host)
{
	kv_client *probe;

	if (route_open(c, slice_str("localhost"), &probe) != ST_OK)
		return NULL;
	probe->options.hosts[0] = *host;
	probe->address = c->address;
	return probe;
}

/*
 * Does the host itself answer a request, if only with a refusal? This is stricter than host_is_alive(). The probe does
 * not log in.
 */
static bool
host_answers(const kv_client *c, const Host *host, int ms)
{
	kv_client *probe = open_probe(c, host);
	int code;

	if (probe == NULL)
		return false;
	probe->options.timeout_ms = ms;
	probe->options.login.who.user[0] = '\0';
	code = kv_ping(probe, NULL);
	kv_close(probe);
	return code != KV_CANNOT_CONNECT && code != KV_TIMEOUT && code != KV_CLOSED;
}

/*
 * Does this entry of KVD CLIENTS show the server working on the client's call? A client does not know its connection's
 * id, and a proxy hides its address, so the call is recognized by the client's name and its age. A call that waits for
 * a leader shows "server", which does not count as work.
 */
static bool
shows_work(const kv_answer *connection, const char *name, uint64_t call_ms)
{
	static const char *const working[] = { "nothing", "log", "node", "key", "client", "backend" };
	bool has_name = false, has_age = false, is_working = false;

	for (size_t i = 0; connection->kind == KV_ANSWER_MAP && i + 1 < connection->count; i += 2) {
		const kv_answer *key = &connection->elements[i], *value = key + 1;
		Slice field = slice_of(key->text.data, key->text.len);
		Slice text = slice_of(value->text.data, value->text.len);

		if (slice_eq(field, slice_str("name")))
			has_name = slice_eq(text, slice_str(name));
		if (slice_eq(field, slice_str("idle_ms")))
			has_age =
				value->integer >= OWN_CALL_MIN_MS && (uint64_t) value->integer <= call_ms + SAME_CALL_MS;
		if (slice_eq(field, slice_str("waits_for")))
			for (size_t k = 0; k < sizeof working / sizeof *working; k++)
				is_working |= slice_eq(text, slice_str(working[k]));
	}
	return has_name && has_age && is_working;
}

/* Does the host work on the call that was sent at sent_ns? *probe may be NULL at first, and the caller closes it. */
static bool
host_works(const kv_client *c, const Host *host, uint64_t sent_ns, int ms, kv_client **probe)
{
	const kv_bytes words[] = { kv_str("KVD"), kv_str("CLIENTS") };
	bool works = false;
	kv_answer *list;

	if (*probe == NULL && (*probe = open_probe(c, host)) == NULL)
		return false;
	/* With another name, the probe does not take its own request for the call. */
	(void) snprintf((*probe)->options.name, sizeof(*probe)->options.name, "%.40s-probe", c->options.name);
	login_copy(&(*probe)->options.login, &c->options.login);
	(*probe)->options.timeout_ms = ms;
	if (kv_call(*probe, words, 2, NULL, &list) != KV_OK)
		return false;
	for (size_t i = 0; i < list->count && !works; i++)
		works = shows_work(&list->elements[i], c->options.name, (clock_mono_ns() - sent_ns) / MS_NS);
	kv_answer_free(list);
	return works;
}

static Host
host_of(const kv_info *node)
{
	Host host = { .port = (uint16_t) node->port };

	memcpy(host.name, node->host, sizeof host.name);
	return host;
}

int
kv_raw_host_answers(kv_client *like, const kv_info *node, int timeout_ms)
{
	const Host host = host_of(node);

	return host_answers(like, &host, timeout_ms);
}

int
kv_raw_host_works(kv_client *like, const kv_info *node, uint64_t sent_ns, int timeout_ms)
{
	const Host host = host_of(node);
	kv_client *probe = NULL;
	bool works = host_works(like, &host, sent_ns, timeout_ms, &probe);

	kv_close(probe);
	return works;
}

/*
 * Can all outstanding requests be sent to another host? A write without a serial number is never sent twice, so only
 * this host can still answer it.
 */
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
			/* The answer may have come meanwhile. */
			return io_step(c, deadline_in(1));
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

static Status
step_while_working(kv_client *c, bool has_other_host, uint64_t *deadline_ns, uint64_t began_ns,
				   kv_client **probe)
{
	/* Set an upper bound, because a backend may hang in the middle of its work. */
	uint64_t last_ns = began_ns + PROTO_DEADLINE_MAX_MS * MS_NS;

	for (;;) {
		uint64_t look_ns = deadline_in(SIGN_OF_LIFE_MS);
		Status st;

		if (look_ns >= *deadline_ns)
			return io_step(c, *deadline_ns);
		st = io_try_step(c, look_ns);
		if (st != ST_TIMEOUT)
			return st;
		if (has_other_host && !host_answers(c, &c->at, SIGN_OF_LIFE_MS)) {
			/* The answer may have come meanwhile. */
			st = io_step(c, deadline_in(1));
			if (st == ST_TIMEOUT)
				connect_note_silence(c);
			return st;
		}
		/* In the first moments of an outage, a call still waits for the old leader. That must not gain it time. */
		if (deadline_left_ms(*deadline_ns) <= c->options.timeout_ms * 2 / 3 &&
			host_works(c, &c->at, began_ns, deadline_left_ms(*deadline_ns) * 2 / 3 + 1, probe))
			*deadline_ns = min_u64(deadline_in(c->options.timeout_ms), last_ns);
	}
}

Status
frozen_step_patiently(kv_client *c, bool may_leave, uint64_t *deadline_ns, uint64_t began_ns)
{
	kv_client *probe = NULL;
	Status st = step_while_working(c, may_leave && c->options.retry && connect_has_other_host(c), deadline_ns,
								   began_ns, &probe);

	kv_close(probe);
	return st;
}
