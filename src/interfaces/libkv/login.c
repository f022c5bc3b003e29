/*
 * login.c - logging in: SCRAM-SHA-256 (common/scram.h), so the server never gets the password.
 *
 * The server must prove in turn that it has the user's keys, before the program's requests are sent to it. Over TLS
 * the login is bound to the connection (channel binding), so a man in the middle cannot relay it. A proxy that ends
 * TLS makes binding impossible. The login is then repeated without it, but only with sslmode=verify-full, which has
 * checked the proxy's certificate.
 *
 * Runs in the client's threads, with the handle's lock held.
 */
#include "common/escape.h"
#include "libkv_internal.h"
#include "port/proc.h"
#include "port/tls.h"

Status
login_set(Login *l, const char *user, const char *password)
{
	secret_wipe(l, sizeof *l);
	return credentials_set(&l->who, user, password);
}

void
login_copy(Login *l, const Login *from)
{
	if (strcmp(l->who.user, from->who.user) != 0 || strcmp(l->who.password, from->who.password) != 0)
		*l = *from;
}

static Status
put_step(Buf *out, uint8_t step, const ScramClient *s, Slice text)
{
	uint8_t head[PROTO_AUTH_HEAD] = { step, s->bound ? PROTO_AUTH_SCRAM_PLUS : PROTO_AUTH_SCRAM };
	size_t at;

	KV_TRY(proto_begin(out, &at));
	KV_TRY(buf_append(out, head, sizeof head));
	KV_TRY(buf_append_slice(out, text));
	proto_finish(out, at, step, PROTO_AUTH, 0);
	return ST_OK;
}

static Status
first_step(const kv_client *c, ScramClient *s, Slice binding, Buf *out)
{
	uint8_t random[SCRAM_NONCE];
	Buf nonce = { 0 }, text = { 0 };
	Status st;

	KV_TRY(proc_random(random, sizeof random));
	st = base64_encode(&nonce, slice_of(random, sizeof random));
	if (st == ST_OK)
		st = scram_client_begin(s, c->options.login.who.user, slice_buf(&nonce), binding, &text);
	if (st == ST_OK)
		st = put_step(out, 1, s, slice_buf(&text));
	buf_free(&nonce);
	buf_free(&text);
	return st;
}

Status
login_ask(kv_client *c, ScramClient *s, Buf *out)
{
	uint8_t binding[TLS_BINDING];

	return first_step(
		c, s, tls_binding(&c->conn, binding) ? slice_of(binding, sizeof binding) : SCRAM_UNBOUND, out);
}

/*
 * Begin the login again without channel binding, because a proxy before the server ends TLS. The caller does this only
 * if it has verified the certificate. A server that does see TLS detects the downgrade, and refuses the login.
 */
static Status
ask_unbound(kv_client *c, ScramClient *s, uint64_t deadline_ns, ProtoHeader *h, Slice *payload)
{
	Buf frame = { 0 };
	Status st = first_step(c, s, SCRAM_NOT_OFFERED, &frame);

	if (st == ST_OK)
		st = io_ask(c, frame.data, frame.len, deadline_ns, h, payload);
	buf_free(&frame);
	return st;
}

/* Check an answer to AUTH, and return the failure that it reports. */
static Status
answer(kv_client *c, const ProtoHeader *h, Slice payload)
{
	if (h->type != (PROTO_AUTH | PROTO_ANSWER) && h->status == ST_OK)
		return status_fail(ST_PROTOCOL, "%s:%u does not answer a login as kvd does", c->at.name, c->at.port);
	if (h->status == ST_OK)
		return ST_OK;
	return call_error(h->status, payload, NULL, NULL);
}

/* Compute the salted password with PBKDF2, unless it is cached for the same salt and number of rounds. */
static void
salt(Login *l, const ScramClient *s)
{
	uint8_t rounds[4], of[SHA256_SIZE];
	Sha256 h;

	put_u32(rounds, s->rounds);
	sha256_begin(&h);
	sha256_add(&h, rounds, sizeof rounds);
	sha256_add(&h, s->salt.data, s->salt.len);
	sha256_end(&h, of);
	if (memcmp(of, l->of, sizeof of) == 0)
		return;
	scram_salt(slice_str(l->who.password), slice_buf(&s->salt), s->rounds, l->salted);
	memcpy(l->of, of, sizeof of);
}

Status
login_prove(kv_client *c, ScramClient *s, uint64_t deadline_ns)
{
	Buf text = { 0 }, frame = { 0 };
	ProtoHeader h;
	Slice payload;
	Status st;

	/* Only wait for the answer, because the first step has been sent already. */
	KV_TRY(io_ask(c, NULL, 0, deadline_ns, &h, &payload));
	if (h.status == ST_BAD_REQUEST && s->bound && c->options.encryption.mode == SSLMODE_VERIFY_FULL)
		KV_TRY(ask_unbound(c, s, deadline_ns, &h, &payload));
	KV_TRY(answer(c, &h, payload));
	KV_TRY(scram_client_challenge(s, payload));
	salt(&c->options.login, s);
	st = scram_client_answer(s, c->options.login.salted, &text);
	if (st == ST_OK)
		st = put_step(&frame, 2, s, slice_buf(&text));
	if (st == ST_OK)
		st = io_ask(c, frame.data, frame.len, deadline_ns, &h, &payload);
	if (st == ST_OK)
		st = answer(c, &h, payload);
	if (st == ST_OK)
		st = scram_client_check(s, payload);
	buf_free(&text);
	buf_free(&frame);
	return st;
}
