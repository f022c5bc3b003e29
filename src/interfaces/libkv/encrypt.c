/*
 * encrypt.c - TLS for a handle: the options, and the handshake of each connection.
 *
 * A program asks for encryption in its URI or in the environment, with sslmode and the files of its certificates. The
 * options are named as in libpq, PostgreSQL's client library, but the only modes are disable, require and verify-full.
 * None falls back to plain text, since an attacker could force that.
 *
 * The files are read again for each connection, so a renewed certificate takes effect without a new handle.
 */
#include <stdio.h>
#include <stdlib.h>

#include "libkv_internal.h"
#include "port/tls.h"

#ifdef WITH_OPENSSL
#define NO_TLS "this program has no TLS: link it with libkv.so, or add -Wl,--no-as-needed -lssl -lcrypto"
#else
#define NO_TLS TLS_NOT_BUILT
#endif

static Status
copy(const char *name, const char *value, char out[ENCRYPT_PATH_MAX + 1])
{
	if (strlen(value) > ENCRYPT_PATH_MAX)
		return status_fail(ST_USAGE, "%s is longer than %d bytes", name, ENCRYPT_PATH_MAX);
	memcpy(out, value, strlen(value) + 1);
	return ST_OK;
}

Status
encrypt_option(const char *name, const char *value, Encryption *e)
{
	static const char *const modes[] = { [SSLMODE_DISABLE] = "disable",
										 [SSLMODE_REQUIRE] = "require",
										 [SSLMODE_VERIFY_FULL] = "verify-full" };

	if (strcmp(name, "sslrootcert") == 0)
		return copy(name, value, e->root);
	if (strcmp(name, "sslcert") == 0)
		return copy(name, value, e->cert);
	if (strcmp(name, "sslkey") == 0)
		return copy(name, value, e->key);
	if (strcmp(name, "sslmode") != 0)
		return status_fail(ST_USAGE, "unknown option \"%s\"; known are sslmode, sslrootcert, sslcert, sslkey",
						   name);
	for (int i = SSLMODE_DISABLE; i <= SSLMODE_VERIFY_FULL; i++)
		if (strcmp(value, modes[i]) == 0) {
			e->mode = (uint8_t) i;
			return ST_OK;
		}
	return status_fail(ST_USAGE, "sslmode=%s: expected one of disable, require, verify-full", value);
}

/* Fill in from the environment what the URI leaves open. With sslmode=disable, the environment's files are ignored. */
static Status
take_environment(Encryption *e)
{
	static const char *const names[][2] = { { "KVD_SSLMODE", "sslmode" },
											{ "KVD_SSLROOTCERT", "sslrootcert" },
											{ "KVD_SSLCERT", "sslcert" },
											{ "KVD_SSLKEY", "sslkey" } };
	Encryption from = { 0 };

	for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
		const char *value = getenv(names[i][0]);

		if (value != NULL && value[0] != '\0' && encrypt_option(names[i][1], value, &from) != ST_OK)
			return status_prefix(ST_USAGE, "environment variable %s", names[i][0]);
	}
	if (e->mode == SSLMODE_UNSAID)
		e->mode = from.mode;
	if (e->mode == SSLMODE_DISABLE)
		return ST_OK;
	if (e->root[0] == '\0' && e->mode != SSLMODE_REQUIRE)
		memcpy(e->root, from.root, sizeof e->root);
	if (e->cert[0] == '\0' && e->key[0] == '\0') {
		memcpy(e->cert, from.cert, sizeof e->cert);
		memcpy(e->key, from.key, sizeof e->key);
	}
	return ST_OK;
}

Status
encrypt_settle(Encryption *e)
{
	bool files;

	if (e->secure && e->mode == SSLMODE_DISABLE)
		return status_fail(ST_USAGE, "kvs:// asks for encryption, and sslmode=disable for none");
	if (e->secure && e->mode == SSLMODE_UNSAID)
		e->mode = SSLMODE_VERIFY_FULL;
	KV_TRY(take_environment(e));
	files = e->root[0] != '\0' || e->cert[0] != '\0' || e->key[0] != '\0';
	if (e->mode == SSLMODE_UNSAID)
		e->mode = files ? SSLMODE_VERIFY_FULL : SSLMODE_DISABLE;
	if (e->mode == SSLMODE_DISABLE)
		return files ? status_fail(ST_USAGE, "sslmode=disable uses no certificates: leave the others out")
					 : ST_OK;
	if (e->mode == SSLMODE_REQUIRE && e->root[0] != '\0')
		return status_fail(ST_USAGE, "sslmode=require does not check the server's certificate: use "
									 "sslmode=verify-full with sslrootcert");
	if (e->root[0] == '\0' && e->mode == SSLMODE_VERIFY_FULL)
		memcpy(e->root, TLS_SYSTEM_CA, sizeof TLS_SYSTEM_CA);
	return tls_built() ? ST_OK : status_fail(ST_USAGE, NO_TLS);
}

/*
 * If the server answered the TLS handshake with an error in plain text, return that error. It may be starting, have no
 * room for a connection, or not use TLS. Otherwise return OK.
 */
static Status
plain_answer(kv_client *c)
{
	Slice said = tls_heard(&c->conn);
	ProtoHeader h;
	Status st;

	if (said.len < PROTO_HEADER_SIZE)
		return ST_OK;
	proto_get_header(said.data, &h);
	if (h.type != PROTO_ANSWER || h.length != said.len - PROTO_HEADER_SIZE || !proto_crc_ok(said.data, &h) ||
		h.status == ST_OK)
		return ST_OK;
	st = call_error(h.status, slice_of(said.data + PROTO_HEADER_SIZE, h.length), NULL, NULL);
	/* The answer is not authenticated, so it may only make the client wait or give up. */
	return st == ST_STARTING || st == ST_BUSY || st == ST_TOO_MANY_CONNECTIONS || st == ST_SHUTTING_DOWN
			   ? st
			   : ST_PROTOCOL;
}

Status
encrypt_connection(kv_client *c, uint64_t deadline_ns)
{
	return encrypt_connection_for(c, TLS_ALPN_KVD, deadline_ns);
}

Status
encrypt_connection_for(kv_client *c, const char *protocol, uint64_t deadline_ns)
{
	const Encryption *e = &c->options.encryption;
	TlsOptions o = { .cert = e->cert, .key = e->key, .ca = e->root, .protocol = protocol };
	TlsContext *context;
	Status st;

	if (e->mode == SSLMODE_DISABLE)
		return ST_OK;
	st = tls_client_context(&o, e->mode == SSLMODE_REQUIRE ? TLS_CHECK_NOTHING : TLS_CHECK_NAME, &context);
	if (st != ST_OK)
		return st == ST_BAD_SETTING ? ST_USAGE : st;
	st = tls_connect(&c->conn, context, c->at.name);
	tls_context_free(context);
	KV_TRY(st);
	st = tls_handshake(&c->conn, deadline_ns);
	if (st == ST_OK)
		return ST_OK;
	if (plain_answer(c) != ST_OK)
		return plain_answer(c);
	/* The connection was cut, perhaps by a restart. */
	if (c->conn.why == NULL)
		return status_prefix(st == ST_TIMEOUT ? ST_CANNOT_CONNECT : st, "%s:%u", c->at.name, c->at.port);
	return status_fail(ST_PROTOCOL, "no encrypted connection to %s:%u: %s", c->at.name, c->at.port,
					   c->conn.why);
}
