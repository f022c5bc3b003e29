/*
 * http_users.c - GET /v1/users: lists the users and their permissions as JSON. Runs in a backend.
 *
 * It shows an administrator who may do what, and needs the permission admin. Users are replicated like keys, so any
 * node answers from its own copy. There may be many, so the list comes in pages, each of which names the user at which
 * the next one begins. The hashes of passwords and tokens are secret, and are left out.
 */
#include <stdio.h>

#include "backend/users.h"
#include "common/escape.h"
#include "common/json.h"
#include "http_json.h"
#include "http_lease.h"

/* A page ends after the user with which it reaches this size. */
#define PAGE_BYTES 32768

typedef struct UserPage {
	HttpTerms terms;
	Slice from;
	Buf *out;
	/* The name of the first user that did not fit into the page. */
	char next[SCRAM_USER_MAX + 1];
} UserPage;

static const struct {
	const char *name;
	Right right;
} cluster_permissions[] = {
	{ "admin", PERM_ADMIN },
	{ "monitor", PERM_MONITOR },
	{ "backup", PERM_BACKUP },
	{ "script", PERM_SCRIPT },
};

static const struct {
	const char *name;
	unsigned flag;
} flags[] = {
	{ "disabled", USER_DISABLED }, { "tls", USER_TLS_ONLY },      { "certificate", USER_CERTIFICATE },
	{ "no_flush", USER_NO_FLUSH }, { "confined", USER_CONFINED },
};

static Status
take_from(void *page, Slice value)
{
	return http_take_word(&((UserPage *) page)->from, value, "from");
}

static const HttpOption options[] = { { "from", HTTP_READS, take_from } };

static Status
put_string(Buf *b, Slice text)
{
	KV_TRY(buf_append(b, ",", b->data[b->len - 1] != '['));
	return escape_json(b, text);
}

static Status
put_grant(Buf *b, const UserGrant *g)
{
	KV_TRY(http_json_element(b, '{'));
	KV_TRY(json_put_bytes(b, "prefix", g->text));
	KV_TRY(http_json_flag(b, "read", (g->permissions & PERM_READ) != 0));
	KV_TRY(http_json_flag(b, "write", (g->permissions & PERM_WRITE) != 0));
	return http_json_close(b, '}');
}

static Status
put_grants(Buf *b, const char *member, const User *u, GrantKind kind)
{
	KV_TRY(http_json_open(b, member, '['));
	for (int i = 0; i < u->grants; i++)
		if (u->grant[i].kind == kind)
			KV_TRY(put_grant(b, &u->grant[i]));
	return http_json_close(b, ']');
}

static Status
put_names(Buf *b, const char *member, const User *u, GrantKind kind)
{
	KV_TRY(http_json_open(b, member, '['));
	for (int i = 0; i < u->grants; i++)
		if (u->grant[i].kind == kind)
			KV_TRY(put_string(b, u->grant[i].text));
	return http_json_close(b, ']');
}

static Status
put_limits(Buf *b, const User *u)
{
	char network[USER_NETWORK_TEXT];

	KV_TRY(http_json_number(b, "until_ms", u->until_ms != 0, u->until_ms));
	KV_TRY(http_json_number(b, "connections", u->connections != 0, u->connections));
	KV_TRY(http_json_open(b, "from", '['));
	for (int i = 0; i < u->networks; i++) {
		user_network_text(&u->network[i], network);
		KV_TRY(put_string(b, slice_str(network)));
	}
	return http_json_close(b, ']');
}

static Status
put_flags(Buf *b, const User *u)
{
	for (size_t i = 0; i < sizeof cluster_permissions / sizeof *cluster_permissions; i++)
		KV_TRY(http_json_flag(b, cluster_permissions[i].name,
							  (user_cluster_permissions(u) & cluster_permissions[i].right) != 0));
	for (size_t i = 0; i < sizeof flags / sizeof *flags; i++)
		KV_TRY(http_json_flag(b, flags[i].name, (u->flags & flags[i].flag) != 0));
	return ST_OK;
}

/* A UserVisit that appends one user to the list. */
static Status
put_user(void *arg, const char *name, const User *u)
{
	UserPage *page = arg;
	Buf *b = page->out;

	if (b->len >= PAGE_BYTES) {
		snprintf(page->next, sizeof page->next, "%s", name);
		return ST_NOT_FOUND;
	}
	KV_TRY(http_json_element(b, '{'));
	KV_TRY(http_json_text(b, "name", name));
	KV_TRY(http_json_number(b, "passwords", true, (uint64_t) u->passwords));
	KV_TRY(put_flags(b, u));
	KV_TRY(put_grants(b, "grants", u, GRANT_PREFIX));
	KV_TRY(put_grants(b, "channels", u, GRANT_CHANNEL));
	KV_TRY(put_names(b, "groups", u, GRANT_GROUP));
	KV_TRY(put_names(b, "denied", u, GRANT_DENIAL));
	KV_TRY(put_limits(b, u));
	return http_json_close(b, '}');
}

static Status
list_users(HttpClient *k, const HttpHead *h)
{
	UserPage page = { .out = &k->body };

	KV_TRY(http_options(h, options, sizeof options / sizeof *options, &page));
	buf_clear(&k->key);
	KV_TRY(http_decode_query(page.from, &k->key));
	KV_TRY(buf_set(page.out, slice_str("{")));
	KV_TRY(http_json_text(page.out, "auth", user_mode_name((int) users_mode())));
	KV_TRY(http_json_open(page.out, "users", '['));
	KV_TRY(op_users_each(slice_buf(&k->key), put_user, &page));
	KV_TRY(http_json_close(page.out, ']'));
	KV_TRY(http_json_text(page.out, "next", page.next));
	return http_json_close(page.out, '}');
}

Status
http_users(HttpClient *k, const HttpHead *h)
{
	return http_json_answer(k, h, list_users(k, h));
}
