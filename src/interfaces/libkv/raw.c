/*
 * raw.c - requests as bytes, by a connection that is logged in and encrypted as every other (kv_raw.h).
 *
 * kvctl needs requests, such as those that copy files for a backup, which should not become part of the public
 * interface. It encodes them itself, and sends them through here. It also opens handles for other nodes with the login
 * of an existing one.
 */
#include "kv_raw.h"
#include "libkv_internal.h"
#include "common/kv_assert.h"
#include "port/net.h"
#include "port/net_unix.h"
#include "route.h"

/* The time limit of kv_raw_call(). It is long, because the server's disk may be busy. */
#define ANSWER_MS 60000

int
kv_raw_call(kv_client *c, int command, const void *payload, size_t len, kv_value *out)
{
	return kv_raw_call_within(c, ANSWER_MS, command, payload, len, out);
}

int
kv_raw_call_within(kv_client *c, int timeout_ms, int command, const void *payload, size_t len, kv_value *out)
{
	Call call = { .command = (ProtoCommand) command, .deadline_at = -1, .timeout_ms = timeout_ms };
	Status st;

	KV_TRY(call_begin(c));
	st = buf_append(&c->out, payload, len);
	if (st == ST_OK)
		st = call_run(c, &call);
	if (st == ST_OK)
		st = value_set(out, call.answer);
	return call_end(c, st);
}

int
kv_raw_open(kv_client **out, kv_client *like, const char *addresses)
{
	Status st;

	handle_lock(like);
	st = route_open(like, slice_str(addresses), out);
	if (st == ST_OK) {
		(*out)->options.timeout_ms = like->options.timeout_ms;
		login_copy(&(*out)->options.login, &like->options.login);
	}
	pthread_mutex_unlock(&like->lock);
	return st;
}

int
kv_raw_open_copy(kv_client **out, kv_client *like)
{
	Status st;

	handle_lock(like);
	st = connect_open_copy(like, out);
	pthread_mutex_unlock(&like->lock);
	return st;
}

int
kv_raw_shard_of(kv_client *c, kv_bytes key)
{
	int shard = 0;

	handle_lock(c);
	if (c->router != NULL)
		shard = route_owner_in(c->router, c->database, slice_of(key.data, key.len)).shard;
	pthread_mutex_unlock(&c->lock);
	return shard;
}

int
kv_raw_set_hosts(kv_client *copy, const char *hosts)
{
	uint16_t port = copy->options.hosts[copy->named].port;

	copy->host = copy->named = 0;
	copy->was_connected = false;
	return hosts_parse(hosts, strlen(hosts), port != 0 ? port : KV_DEFAULT_PORT, &copy->options);
}

void
kv_raw_set_patient(kv_client *c, int patient)
{
	pthread_mutex_lock(&c->lock);
	c->options.patient = patient != 0;
	pthread_mutex_unlock(&c->lock);
}

int
kv_raw_open_named(kv_client **out, kv_client *like)
{
	Options *o;

	KV_TRY((Status) kv_raw_open_copy(out, like));
	o = &(*out)->options;
	o->hosts[0] = o->hosts[(*out)->named];
	o->host_count = 1;
	o->learned_count = 0;
	(*out)->host = (*out)->named = 0;
	return KV_OK;
}

static Status
connect_redis(kv_client *copy, bool *is_local)
{
	const Host *at = &copy->at;
	int ms = copy->options.timeout_ms, fd;
	uint8_t address[16];

	KV_TRY(at->port == 0 ? net_unix_connect(at->name, &fd)
						 : net_connect_from(at->name, at->port, copy->address, ms, &fd));
	io_attach(copy, fd);
	*is_local = at->port == 0;
	if (*is_local)
		return ST_OK;
	(void) net_peer_address(fd, address, is_local);
	return encrypt_connection_for(copy, NULL, deadline_in(ms));
}

int
kv_raw_connect_redis(kv_client *like, struct Conn *out, kv_raw_redis_login *login)
{
	const Options *o = &like->options;
	bool is_local = false;
	kv_client *copy;
	Status st;

	KV_DEBUG_ASSERT(like->at.name[0] != '\0');
	KV_TRY((Status) kv_raw_open_copy(&copy, like));
	copy->at = like->at;
	copy->address = like->address;
	st = connect_redis(copy, &is_local);
	if (st == ST_OK) {
		*login = (kv_raw_redis_login){ .user = connect_logs_in(like) ? o->login.who.user : NULL,
									   .password = o->login.who.password,
									   .is_private = is_local || o->encryption.mode == SSLMODE_VERIFY_FULL };
		*out = copy->conn;
		/* Take the descriptor away, so that closing the handle leaves the connection open. */
		copy->fd = -1;
	}
	kv_close(copy);
	return st;
}
