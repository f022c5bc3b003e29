/*
 * connect.c - the handle, the hosts it knows, and the hello.
 *
 * Runs in the client's threads. Every connection attempt gets a fair part of the time that is left, so that
 * one host that swallows packets leaves time for the others.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "kv_raw.h"
#include "libkv_internal.h"
#include "common/release.h"
#include "port/child.h"
#include "port/clock.h"
#include "port/core.h"
#include "port/net.h"
#include "route.h"
#include "port/net_unix.h"

#define PAUSE_FIRST_MS 5   /* between two rounds over the hosts, doubled each time */
#define PAUSE_MAX_MS 200
#define SOON_DOUBLINGS 3   /* a request is repeated at least every 40 ms ... */
#define SOON_TRIES 15      /* ... for half a second, in which a leader that died is replaced */
#define PAUSE_SLICE_MS 20  /* how soon a cancelled pause ends */
#define LEADER_LOOK_MS 2000 /* for each host that may be the leader */
#define HELLO_CUTS_MAX 3   /* on the first connection: a server whose processes start over cuts it off once or twice */

/* The answer to HELLO, doc/dev/protocol.md. */
static Status
read_hello(kv_client *c, Slice answer)
{
	Reader r = reader_of(answer.data, answer.len);
	kv_info *i = &c->info;
	uint16_t version, m;
	uint8_t flags;
	Slice id, text;

	version = read_u16(&r);
	(void) read_u16(&r);
	i->key_max = read_u32(&r);
	i->value_max = read_u32(&r);
	i->frame_max = read_u32(&r);
	i->batch_ops_max = read_u32(&r);
	i->role = read_u8(&r);
	flags = read_u8(&r);
	c->mapped = (flags & PROTO_HELLO_MAPPED) != 0;
	(void) read_u16(&r);
	i->term = read_u64(&r);
	id = read_bytes(&r, sizeof i->cluster_id);
	i->incarnation = read_u64(&r);
	m = read_u16(&r);
	text = read_bytes(&r, m);
	if (!reader_ok(&r) || version != PROTO_VERSION)
		return status_fail(ST_PROTOCOL, "%s:%u does not answer HELLO as kvd does: is it another server?", c->at.name,
			c->at.port);
	if (release_check(text) != ST_OK)
		return status_prefix(ST_BAD_VERSION, "%s:%u needs the kvctl or libkv of its own release", c->at.name,
			c->at.port);
	memcpy(i->cluster_id, id.data, id.len);
	snprintf(i->server_version, sizeof i->server_version, "%.*s", (int) text.len, (const char *) text.data);
	return ST_OK;
}

static Status
put_hello(const kv_client *c, Buf *out)
{
	uint8_t head[10];
	size_t n = strlen(c->options.name), at;

	memcpy(head, PROTO_MAGIC, 4);
	put_u16(head + 4, PROTO_VERSION);
	put_u16(head + 6, (uint16_t) (PROTO_HELLO_SHARDS | PROTO_HELLO_LIBKV | PROTO_HELLO_DATABASES |
								  (c->options.admin ? PROTO_HELLO_ADMIN : 0)));
	put_u16(head + 8, (uint16_t) n);
	KV_TRY(proto_begin(out, &at));
	KV_TRY(buf_append(out, head, sizeof head));
	KV_TRY(buf_append(out, c->options.name, n));
	proto_finish(out, at, 0, PROTO_HELLO, 0);
	return ST_OK;
}

static bool
same_host(const Host *a, const Host *b)
{
	return a->port == b->port && strcmp(a->name, b->name) == 0;
}

/* Returns the position of the host in the handle's list, or -1. */
static int
find_host(const Options *o, const Host *host)
{
	for (int i = 0; i < o->host_count; i++)
		if (same_host(&o->hosts[i], host))
			return i;
	return -1;
}

/* Another server may have taken the address of a member, and the user has never named that address. */
static Status
check_learned_host(const kv_client *c)
{
	const Options *o = &c->options;

	if (find_host(o, &c->at) < o->host_count - o->learned_count ||
		memcmp(c->info.cluster_id, o->learned_cluster, sizeof o->learned_cluster) == 0)
		return ST_OK;
	return status_fail(ST_CANNOT_CONNECT, "%s:%u runs, but belongs to another cluster", c->at.name, c->at.port);
}

bool
connect_logs_in(const kv_client *c)
{
	const Login *l = &c->options.login;

	if (l->who.user[0] == '\0')
		return false;
	if (l->who.password[0] == '\0' && c->options.encryption.cert[0] != '\0') /* a certificate says it */
		return false;
	return l->only.name[0] == '\0' || same_host(&l->only, &c->at);
}

/* The hello, and behind it at once the first step of a login: two round trips in all. */
static Status
greet(kv_client *c, ScramClient *s, Buf *out, uint64_t deadline_ns)
{
	bool login = connect_logs_in(c);
	ProtoHeader h;
	Slice answer;
	Status st;

	if (login && c->options.login.who.password[0] == '\0')
		return status_fail(ST_LOGIN_NEEDED,
			"there is no password for user %s: set KVD_PASSWORD_FILE, or write it to ~/.kvpass",
			c->options.login.who.user);
	KV_TRY(put_hello(c, out));
	if (login)
		KV_TRY(login_ask(c, s, out));
	st = io_ask(c, out->data, out->len, deadline_ns, &h, &answer);
	if (st == ST_TIMEOUT)
		return status_fail(ST_CANNOT_CONNECT,
			"%s:%u accepts connections but does not answer: it is not kvd, or its process is stopped",
			c->at.name, c->at.port);
	KV_TRY(st);
	if (h.status != ST_OK)
		return call_error(h.status, answer, NULL, NULL);
	KV_TRY(read_hello(c, answer));
	KV_TRY(check_learned_host(c));
	/* An empty server at the address of a shard would know no key, and take writes that nobody finds again. */
	if (c->member && !c->mapped)
		return status_fail(ST_CANNOT_CONNECT,
			"%s:%u runs, but is not the shard that belongs there: start it with the shard's data directory",
			c->at.name, c->at.port);
	return login ? login_prove(c, s, deadline_ns) : ST_OK;
}

static Status
say_hello(kv_client *c, uint64_t deadline_ns)
{
	ScramClient s = { 0 };
	Buf out = { 0 };
	Status st = greet(c, &s, &out, deadline_ns);

	scram_client_end(&s);
	buf_free(&out);
	return st;
}

/* Connect to one host within ms. ST_CLOSED: it took the connection, and cut it off before its answer. */
static Status
connect_one(kv_client *c, const Host *host, int ms)
{
	uint64_t deadline = deadline_in(ms);
	int fd;
	Status st;

	c->at = *host;
	st = host->port == 0 ? net_unix_connect(host->name, &fd)
		: net_connect_from(host->name, host->port, c->address, ms, &fd);
	if (st != ST_OK)
		return st == ST_TIMEOUT ? ST_CANNOT_CONNECT : st;
	io_attach(c, fd);
	st = host->port == 0 ? ST_OK : encrypt_connection(c, deadline);
	if (st == ST_OK)
		st = say_hello(c, deadline);
	if (st != ST_OK)
		io_close(c);
	return st;
}

static void
next_host(kv_client *c)
{
	c->host = (c->host + 1) % c->options.host_count;
	c->address += c->host == 0;
}

void
connect_skip(kv_client *c)
{
	if (c->cancelled && c->options.learned_count > 0) /* the host has not failed, so no member has to stand in */
		return;
	next_host(c);
	if (same_host(&c->at, &c->options.hosts[c->named]))
		c->named = c->host < c->options.host_count - c->options.learned_count ? c->host : 0;
}

void
connect_note_silence(kv_client *c)
{
	const Host *hosts = c->options.hosts;

	if (!same_host(&c->at, &hosts[c->host]) && same_host(&c->at, &hosts[(c->host + 1) % c->options.host_count]))
		next_host(c);
}

bool
connect_has_other_host(const kv_client *c)
{
	return c->options.host_count > 1 || !same_host(&c->at, &c->options.hosts[0]);
}

/* What one round over the hosts met, whichever was the last. */
typedef struct Round {
	bool starting; /* one is going to be ready, or to have time */
	bool cut;      /* one cut the hello off */
} Round;

static Status
try_host(kv_client *c, const Host *host, int ms, Round *r)
{
	Status st = connect_one(c, host, ms);

	r->starting |= st == ST_STARTING || st == ST_BUSY;
	r->cut |= st == ST_CLOSED;
	return st;
}

/* The leader may advertise a name that is useless here, and be among the handle's hosts under another one. */
static Status
try_leader(kv_client *c, int ms, Round *r)
{
	Host leader = c->leader;
	bool follower_is_next = same_host(&c->at, &c->options.hosts[c->host]);
	Status st;

	c->leader.name[0] = '\0';
	st = try_host(c, &leader, ms, r);
	if (st == ST_OK) {
		c->missed.name[0] = '\0';
		return ST_OK;
	}
	/* The first reason stands, because the last try before a deadline may be too short to tell. */
	if (st == ST_TOO_MANY_CONNECTIONS || !same_host(&leader, &c->missed)) {
		c->missed = leader;
		c->missed_status = st;
		snprintf(c->missed_why, sizeof c->missed_why, "%s", status_detail());
	}
	if (follower_is_next)
		connect_skip(c);
	return st;
}

/*
 * Every host once, the leader that was pointed to first, then the one after the last tried. Not OK: how the last one
 * failed.
 */
static Status
connect_round(kv_client *c, uint64_t deadline_ns, Round *r)
{
	int n = c->options.host_count;
	Status st = ST_CANNOT_CONNECT;

	if (c->leader.name[0] != '\0') {
		st = try_leader(c, deadline_left_ms(deadline_ns) / (n + 1) + 1, r);
		if (st == ST_TLS_NEEDED) /* a follower on this machine did not ask for it, and waiting does not help */
			return status_prefix(st, "%s:%u is the leader", c->at.name, c->at.port);
		if (st == ST_OK || st == ST_LOGIN_FAILED || st == ST_LOGIN_NEEDED)
			return st;
	}
	for (int i = 0; i < n && !c->cancelled; i++) {
		int left = deadline_left_ms(deadline_ns);

		if (left == 0)
			return st != ST_OK ? st : status_fail(ST_CANNOT_CONNECT, "no time left to connect");
		st = try_host(c, &c->options.hosts[c->host], left / (n - i) + 1, r);
		if (st == ST_OK || st == ST_LOGIN_FAILED || st == ST_LOGIN_NEEDED) /* the others know the same users */
			return st;
		connect_skip(c);
	}
	if (c->cancelled)
		return status_fail(ST_CLOSED, "cancelled");
	return st;
}

int
connect_retry_ms(int tries)
{
	if (tries >= SOON_TRIES)
		return PAUSE_MAX_MS;
	return PAUSE_FIRST_MS << (tries < SOON_DOUBLINGS ? tries : SOON_DOUBLINGS);
}

bool
connect_pause(kv_client *c, int ms, uint64_t deadline_ns)
{
	if (deadline_left_ms(deadline_ns) <= ms)
		return false;
	while (ms > 0 && !c->cancelled) {
		int slice = ms < PAUSE_SLICE_MS ? ms : PAUSE_SLICE_MS;
		struct timespec t = { 0, slice * 1000000L };

		nanosleep(&t, NULL);
		ms -= slice;
	}
	return !c->cancelled;
}

/*
 * Another round can help while a server starts; and when the servers of a handle that was connected are
 * away for a moment. On the first connection a refusal is final: the address is likely wrong. Who cuts the hello off
 * is a server that just starts over, or a stranger, which the last of HELLO_CUTS_MAX tries tells.
 */
static bool
worth_another_round(const kv_client *c, Status st, const Round *r, int cuts)
{
	if (c->cancelled || (c->give_up != NULL && c->give_up(c->give_up_arg)))
		return false;
	if (r->starting || (r->cut && cuts < HELLO_CUTS_MAX))
		return true;
	return c->was_connected && (st == ST_CANNOT_CONNECT || st == ST_CLOSED || st == ST_SHUTTING_DOWN ||
		st == ST_TOO_MANY_CONNECTIONS);
}

Status
connect_ensure(kv_client *c, uint64_t deadline_ns)
{
	int pause_ms = PAUSE_FIRST_MS;
	int cuts = 0;

	if (c->fd >= 0 && !c->eof)
		return ST_OK;
	io_close(c);
	for (;;) {
		Round r = { 0 };
		Status st = connect_round(c, deadline_ns, &r);

		if (st == ST_OK) {
			c->was_connected = true;
			return ST_OK;
		}
		cuts += r.cut;
		if (!worth_another_round(c, st, &r, cuts) || !connect_pause(c, pause_ms, deadline_ns))
			return st == ST_CLOSED && !c->cancelled ? ST_CANNOT_CONNECT : st;
		pause_ms = pause_ms * 2 < PAUSE_MAX_MS ? pause_ms * 2 : PAUSE_MAX_MS;
	}
}

void
connect_follow(kv_client *c, Slice text)
{
	Host leader;

	c->leaderless_ns = text.len == 0 ? clock_mono_ns() : 0;
	if (text.len > 0 && host_parse((const char *) text.data, text.len, KV_DEFAULT_PORT, &leader) == ST_OK)
		c->leader = leader;
	else
		next_host(c);
}

int
kv_open(kv_client **out, const char *uri, const char *name)
{
	kv_client *c = core_map_hidden(sizeof *c); /* it has a password, and other people's programs leave cores */
	Status st;

	*out = NULL;
	if (c == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for a handle");
	st = options_parse(uri, &c->options);
	if (st == ST_OK)
		st = encrypt_settle(&c->options.encryption);
	if (st == ST_OK && name != NULL && c->options.name[0] == '\0') {
		if (strlen(name) > PROTO_NAME_MAX)
			st = status_fail(ST_USAGE, "the client's name is longer than %d bytes", PROTO_NAME_MAX);
		else
			memcpy(c->options.name, name, strlen(name) + 1);
	}
	if (st == ST_OK && pthread_mutex_init(&c->lock, NULL) != 0)
		st = status_fail(ST_OUT_OF_MEMORY, "cannot make a mutex");
	if (st == ST_OK && pthread_mutex_init(&c->lease_lock, NULL) != 0) {
		pthread_mutex_destroy(&c->lock);
		st = status_fail(ST_OUT_OF_MEMORY, "cannot make a mutex");
	}
	if (st != ST_OK) {
		core_unmap_hidden(c, sizeof *c);
		return st;
	}
	c->process = child_self();
	c->fd = -1;
	c->conn = (Conn) CONN_NONE;
	*out = c;
	return KV_OK;
}

Status
connect_open_copy(const kv_client *c, kv_client **out)
{
	KV_TRY((Status) kv_open(out, "kv://localhost", NULL));
	(*out)->options = c->options;
	(*out)->host = c->host;
	(*out)->named = c->named;
	(*out)->was_connected = c->was_connected;
	return ST_OK;
}

void
connect_copy_options(kv_client *twin, const kv_client *c)
{
	const Credentials *had = &twin->options.login.who, *has = &c->options.login.who;

	if (strcmp(had->user, has->user) != 0 || strcmp(had->password, has->password) != 0) {
		io_close(twin);
		route_free(twin);
	}
	twin->options = c->options;
}

int
kv_reconnect(kv_client *c)
{
	Status st;

	handle_lock(c);
	c->cancelled = false;
	if (c->pending_count > 0)
		st = status_fail(ST_USAGE, "replies are outstanding on this handle: take them with kv_get_reply() first");
	else {
		if (c->fd >= 0 && io_is_stale(c))
			io_close(c);
		st = connect_ensure(c, deadline_in(c->options.timeout_ms));
	}
	pthread_mutex_unlock(&c->lock);
	return st;
}

/* The hosts may belong to several shards, and one of them may not know yet that it was deposed. */
static void
find_leader(kv_client *c)
{
	const kv_info first = c->info;
	int n = c->options.host_count, share_ms = c->options.timeout_ms / n + 1;

	io_close(c);
	for (int i = 1; i < n && !c->cancelled; i++) {
		int host = (c->host + i) % n;

		if (connect_one(c, &c->options.hosts[host], share_ms < LEADER_LOOK_MS ? share_ms : LEADER_LOOK_MS) != ST_OK)
			continue;
		if (c->info.role == KV_ROLE_LEADER && c->info.term >= first.term &&
			memcmp(c->info.cluster_id, first.cluster_id, sizeof first.cluster_id) == 0)
			return;
		io_close(c);
	}
	c->info = first;
}

void
kv_raw_prefer_leader(kv_client *c)
{
	if (c->options.host_count < 2 || kv_reconnect(c) != KV_OK) /* the next call reports that failure */
		return;
	handle_lock(c);
	if (c->info.role != KV_ROLE_LEADER)
		find_leader(c);
	pthread_mutex_unlock(&c->lock);
}

int
kv_connect(kv_client **out, const char *uri, const char *name)
{
	int code = kv_open(out, uri, name);

	if (code == KV_OK)
		code = kv_reconnect(*out);
	if (code != KV_OK) {
		kv_close(*out);
		*out = NULL;
	}
	return code;
}

void
kv_close(kv_client *c)
{
	if (c == NULL)
		return;
	handle_adopt(c);
	leases_free(c);
	io_close(c);
	route_free(c);
	kv_close(c->aside);
	buf_free(&c->in);
	buf_free(&c->out);
	free(c->pending);
	pthread_mutex_destroy(&c->lease_lock);
	pthread_mutex_destroy(&c->lock);
	core_unmap_hidden(c, sizeof *c);
}

int
kv_set_login(kv_client *c, const char *user, const char *password)
{
	Status st;

	handle_lock(c);
	if (c->pending_count > 0) {
		st = status_fail(ST_USAGE, "replies are outstanding on this handle: take them with kv_get_reply() first");
	} else {
		st = login_set(&c->options.login, user, password);
		if (st == ST_OK && user[0] == '#')
			c->options.login.only = c->options.hosts[0];
		io_close(c);
		route_free(c); /* with its handles */
		kv_close(c->aside);
		c->aside = NULL;
	}
	pthread_mutex_unlock(&c->lock);
	return st;
}

void
kv_set_timeout(kv_client *c, int timeout_ms)
{
	handle_lock(c);
	c->options.timeout_ms = timeout_ms > 0 ? timeout_ms : KV_TIMEOUT_DEFAULT_MS;
	pthread_mutex_unlock(&c->lock);
}

void
kv_set_allowed(kv_client *c, int allowed_only)
{
	handle_lock(c);
	c->options.allowed = allowed_only != 0;
	pthread_mutex_unlock(&c->lock);
}

void
kv_set_admin(kv_client *c, int admin)
{
	handle_lock(c);
	c->options.admin = admin != 0;
	pthread_mutex_unlock(&c->lock);
}

void
kv_set_retry(kv_client *c, int retry)
{
	handle_lock(c);
	c->options.retry = retry != 0;
	pthread_mutex_unlock(&c->lock);
}

void
kv_cancel(kv_client *c)
{
	int saved_errno = errno;
	int fd;

	if (handle_is_inherited(c)) /* the socket is the parent's, and no call of this process is under way */
		return;
	c->cancelled = true;
	for (const LockWaiter *w = c->waiters; w != NULL; w = w->next)
		if (w->busy)
			kv_cancel(w->twin);
	for (kv_client *m = c->asking; m != NULL; m = c->asking) {
		c = m;
		c->cancelled = true;
	}
	fd = c->fd;
	/* Wakes the poll(), also when the signal came just before it. */
	if (fd >= 0)
		net_shutdown(fd);
	errno = saved_errno;
}

void
kv_get_info(kv_client *c, kv_info *info)
{
	const Host *next;

	handle_lock(c);
	if (c->pending_count == 0 && c->fd >= 0 && io_is_stale(c))
		io_close(c);
	*info = c->info;
	info->connected = c->fd >= 0 && !c->eof;
	next = c->leader.name[0] != '\0' ? &c->leader : &c->options.hosts[c->host];
	if (info->connected)
		next = &c->at;
	memcpy(info->host, next->name, sizeof info->host);
	info->port = next->port;
	info->timeout_ms = c->options.timeout_ms;
	pthread_mutex_unlock(&c->lock);
}

void
kv_raw_add_member(kv_client *c, const char *name, uint16_t port)
{
	Options *o = &c->options;
	Host member = { .port = port };

	snprintf(member.name, sizeof member.name, "%s", name);
	pthread_mutex_lock(&c->lock);
	if (memcmp(o->learned_cluster, c->info.cluster_id, sizeof o->learned_cluster) != 0) {
		o->host_count -= o->learned_count;
		o->learned_count = 0;
		c->host = c->host < o->host_count ? c->host : c->named;
		memcpy(o->learned_cluster, c->info.cluster_id, sizeof o->learned_cluster);
	}
	if (find_host(o, &member) < 0 && o->host_count < KV_HOSTS_MAX) {
		o->hosts[o->host_count++] = member;
		o->learned_count++;
	}
	pthread_mutex_unlock(&c->lock);
}

void
kv_raw_return_to_named(kv_client *c)
{
	pthread_mutex_lock(&c->lock);
	io_close(c);
	c->host = c->named;
	pthread_mutex_unlock(&c->lock);
}

int
kv_raw_named_host(kv_client *c, kv_info *info)
{
	const Host *named;
	bool is_elsewhere;

	kv_get_info(c, info);
	handle_lock(c);
	named = &c->options.hosts[c->named];
	is_elsewhere = info->port != named->port || strcmp(info->host, named->name) != 0;
	memcpy(info->host, named->name, sizeof info->host);
	info->port = named->port;
	pthread_mutex_unlock(&c->lock);
	return is_elsewhere;
}
