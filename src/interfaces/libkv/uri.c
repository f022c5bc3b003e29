/*
 * uri.c - the text that says where to connect: kv://host:port,host:port/?option=value, or the environment.
 *
 * Pure but for the environment. No locks. The grammar stands in kv.h at kv_connect().
 */
#include <stdio.h>
#include <stdlib.h>

#include "common/address_secret.h"
#include "common/duration.h"
#include "common/environment.h"
#include "common/escape.h"
#include "libkv_internal.h"
#include "port/net_unix.h"

#define SCHEME "kv://"
#define SECURE_SCHEME "kvs://"
#define TIMEOUT_MAX_MS 86400000 /* a day: longer waits are mistakes, and ms fit an int */

static Status
port_parse(const char *text, size_t len, uint16_t *out)
{
	unsigned v = 0;

	for (size_t i = 0; i < len; i++) {
		if (text[i] < '0' || text[i] > '9' || v > 65535)
			v = 65536;
		else
			v = v * 10 + (unsigned) (text[i] - '0');
	}
	if (len == 0 || v == 0 || v > 65535)
		return status_fail(ST_USAGE, "\"%.*s\" is not a port; a port is a number from 1 to 65535", (int) len, text);
	*out = (uint16_t) v;
	return ST_OK;
}

Status
host_parse(const char *text, size_t len, uint16_t default_port, Host *out)
{
	const char *name = text;
	const char *end = text + len;
	const char *after;

	if (len > 0 && text[0] == '[') {
		name = text + 1;
		after = memchr(name, ']', len - 1);
		if (after == NULL)
			return status_fail(ST_USAGE, "\"%.*s\": the ] of the address is missing", (int) len, text);
		len = (size_t) (after - name);
		after++;
	} else {
		after = memchr(text, ':', len);
		if (after == NULL)
			after = end;
		len = (size_t) (after - name);
		if (after < end && memchr(after + 1, ':', (size_t) (end - after - 1)) != NULL)
			return status_fail(ST_USAGE, "write the IPv6 address \"%.*s\" in brackets: [%.*s]:port", (int) (end - text),
				text, (int) (end - text), text);
	}
	if (len == 0 || len > KV_HOST_NAME_MAX || memchr(name, 0, len) != NULL)
		return status_fail(ST_USAGE, "a host name has 1 to %d characters", KV_HOST_NAME_MAX);
	out->port = default_port;
	if (len > 1 && net_unix_is_path(name) && slice_eq(slice_of(after, (size_t) (end - after)), slice_str(":0"))) {
		out->port = 0;
	} else if (after < end) {
		if (*after != ':')
			return status_fail(ST_USAGE, "\"%.*s\" after a host; expected :port", (int) (end - after), after);
		KV_TRY(port_parse(after + 1, (size_t) (end - after - 1), &out->port));
	}
	memcpy(out->name, name, len);
	out->name[len] = '\0';
	return ST_OK;
}

Status
hosts_parse(const char *text, size_t len, uint16_t default_port, Options *o)
{
	const char *end = text + len;

	o->host_count = o->learned_count = 0;
	for (;;) {
		const char *comma = memchr(text, ',', (size_t) (end - text));
		const char *stop = comma != NULL ? comma : end;

		if (o->host_count == KV_HOSTS_MAX)
			return status_fail(ST_USAGE, "more than %d hosts", KV_HOSTS_MAX);
		KV_TRY(host_parse(text, (size_t) (stop - text), default_port, &o->hosts[o->host_count++]));
		if (comma == NULL)
			return ST_OK;
		text = comma + 1;
	}
}

static Status
timeout_parse(const char *text, int *out)
{
	uint64_t ms;

	if (duration_parse(slice_str(text), DURATION_NEEDS_UNIT, &ms) != ST_OK || ms == 0 || ms > TIMEOUT_MAX_MS)
		return status_fail(ST_USAGE,
			"timeout \"%s\" is not a time from 1ms to 24h (such as 250ms or 5s; units " DURATION_UNITS ")", text);
	*out = (int) ms;
	return ST_OK;
}

/* The place of `text` in the words, or USAGE naming them. */
static Status
choose(const char *option, const char *text, const char *const *words, uint8_t *out)
{
	char list[128] = "";

	for (uint8_t i = 0; words[i] != NULL; i++) {
		if (strcmp(text, words[i]) == 0) {
			*out = i;
			return ST_OK;
		}
		snprintf(list + strlen(list), sizeof list - strlen(list), "%s%s", i > 0 ? ", " : "", words[i]);
	}
	return status_fail(ST_USAGE, "%s=%s: expected one of %s", option, text, list);
}

static Status
option_set(const char *name, const char *value, Options *o)
{
	static const char *const acks[] = { "quorum", "local", "none", NULL };
	static const char *const reads[] = { "linearizable", "local", NULL };
	static const char *const answers[] = { "no", "yes", NULL };
	uint8_t yes;

	if (strcmp(name, "timeout") == 0)
		return timeout_parse(value, &o->timeout_ms);
	if (strcmp(name, "ack") == 0)
		return choose(name, value, acks, &o->ack);
	if (strcmp(name, "read") == 0)
		return choose(name, value, reads, &o->read);
	if (strcmp(name, "admin") == 0) {
		KV_TRY(choose(name, value, answers, &yes));
		o->admin = yes == 1;
		return ST_OK;
	}
	if (strcmp(name, "retry") == 0) {
		KV_TRY(choose(name, value, answers, &yes));
		o->retry = yes == 1;
		return ST_OK;
	}
	if (strcmp(name, "name") == 0) {
		if (strlen(value) > PROTO_NAME_MAX)
			return status_fail(ST_USAGE, "the client's name is longer than %d bytes", PROTO_NAME_MAX);
		memcpy(o->name, value, strlen(value) + 1);
		return ST_OK;
	}
	if (strncmp(name, "ssl", 3) == 0)
		return encrypt_option(name, value, &o->encryption);
	return status_fail(ST_USAGE, "unknown option \"%s\"; known are timeout, ack, read, retry, name, admin, and those "
		"of TLS: sslmode, sslrootcert, sslcert, sslkey", name);
}

/* Behind kv:// or kvs://; NULL: it begins otherwise. */
static const char *
after_scheme(const char *uri, Options *o)
{
	o->encryption.secure = strncmp(uri, SECURE_SCHEME, strlen(SECURE_SCHEME)) == 0;
	if (o->encryption.secure)
		return uri + strlen(SECURE_SCHEME);
	return strncmp(uri, SCHEME, strlen(SCHEME)) == 0 ? uri + strlen(SCHEME) : NULL;
}

/* Decode %xx of len bytes into out (at least len + 1). */
static Status
percent_decode(const char *text, size_t len, char *out)
{
	for (size_t i = 0; i < len; i++) {
		int high, low;

		if (text[i] != '%') {
			*out++ = text[i];
			continue;
		}
		high = i + 2 < len ? hex_digit(text[i + 1]) : -1;
		low = high >= 0 ? hex_digit(text[i + 2]) : -1;
		if (low < 0 || high * 16 + low == 0)
			return status_fail(ST_USAGE, "\"%.*s\": %% must be followed by two hexadecimal digits", (int) len, text);
		*out++ = (char) (high * 16 + low);
		i += 2;
	}
	*out = '\0';
	return ST_OK;
}

static Status
query_parse(const char *text, Options *o)
{
	char name[64], value[512];

	while (*text != '\0') {
		size_t len = strcspn(text, "&");
		const char *equals = memchr(text, '=', len);
		size_t name_len = equals != NULL ? (size_t) (equals - text) : len;

		if (equals == NULL || name_len >= sizeof name || len - name_len - 1 >= sizeof value)
			return status_fail(ST_USAGE, "\"%.*s\" is not option=value", (int) len, text);
		KV_TRY(percent_decode(text, name_len, name));
		if (address_option_is_secret(slice_str(name))) /* it is refused, and no message may quote its value */
			return option_set(name, "", o);
		KV_TRY(percent_decode(equals + 1, len - name_len - 1, value));
		KV_TRY(option_set(name, value, o));
		text += len;
		if (*text == '&')
			text++;
	}
	return ST_OK;
}

static Status
environment_parse(Options *o)
{
	const char *host = environment_value("KVD_HOST");
	const char *port = environment_value("KVD_PORT");
	uint16_t default_port = KV_DEFAULT_PORT;

	if (port != NULL && port[0] != '\0' && port_parse(port, strlen(port), &default_port) != ST_OK)
		return status_prefix(ST_USAGE, "environment variable KVD_PORT");
	if (host == NULL || host[0] == '\0')
		host = "127.0.0.1";
	if (strchr(host, '@') != NULL || address_has_secret(host))
		return status_fail(ST_USAGE, "environment variable KVD_HOST takes only hosts and ports, without a login");
	if (hosts_parse(host, strlen(host), default_port, o) != ST_OK)
		return status_prefix(ST_USAGE, "environment variable KVD_HOST");
	o->retry = o->host_count > 1;
	return ST_OK;
}

/* USER:PASSWORD in front of the hosts, each with %xx for other characters. */
static Status
login_parse(const char *text, size_t len, Login *l)
{
	char user[CREDENTIALS_USER_MAX * 3 + 1], password[CREDENTIALS_PASSWORD_MAX * 3 + 1] = "";
	const char *colon = memchr(text, ':', len);
	size_t user_len = colon != NULL ? (size_t) (colon - text) : len;
	size_t password_len = colon != NULL ? len - user_len - 1 : 0;
	Status st;

	if (user_len == 0 || user_len >= sizeof user || password_len >= sizeof password)
		return status_fail(ST_USAGE, "the part before the @ of a URI must be USER or USER:PASSWORD");
	KV_TRY(percent_decode(text, user_len, user));
	st = password_len > 0 ? percent_decode(colon + 1, password_len, password) : ST_OK;
	st = st == ST_OK ? login_set(l, user, password)
		: status_fail(ST_USAGE, "in a URI's password %% must be followed by two hexadecimal digits");
	secret_wipe(password, sizeof password);
	return st;
}

/* The last @ before `end`: a host's name has none, a password may. NULL: there is no user. */
static const char *
login_end(const char *text, const char *end)
{
	while (end > text)
		if (*--end == '@')
			return end;
	return NULL;
}

/* The reason quotes a part of the hosts. That part may be a password, if the @ after it is missing. */
static Status
refuse_hosts(const char *uri)
{
	if (address_has_secret(uri))
		(void) status_fail(ST_USAGE, "what follows a colon is not a port from 1 to 65535. Write "
			"kv://USER:PASSWORD@HOST:PORT, and an IPv6 address in brackets");
	return status_prefix(ST_USAGE, "URI \"%s\"", uri);
}

static Status
uri_parse(const char *uri, Options *o)
{
	const char *hosts, *end, *at;

	hosts = after_scheme(uri, o);
	if (hosts == NULL)
		return status_fail(ST_USAGE, "\"%s\" is not a URI of the form kv://host:port,host:port/?option=value",
			strrchr(uri, '@') != NULL ? strrchr(uri, '@') + 1 : uri); /* without a password */
	end = hosts + strcspn(hosts, "/?");
	at = login_end(hosts, end);
	if (at != NULL) {
		KV_TRY(login_parse(hosts, (size_t) (at - hosts), &o->login));
		uri = hosts = at + 1; /* what messages show has no password */
	}
	if (end == hosts)
		KV_TRY(environment_parse(o));
	else if (hosts_parse(hosts, (size_t) (end - hosts), KV_DEFAULT_PORT, o) != ST_OK)
		return refuse_hosts(uri);
	o->retry = o->host_count > 1;
	if (*end == '/')
		end++;
	if (*end == '\0')
		return ST_OK;
	if (*end != '?' || query_parse(end + 1, o) != ST_OK)
		return *end != '?' ? status_fail(ST_USAGE, "URI \"%s\": unexpected \"%s\"; options begin with ?", uri, end)
			: status_prefix(ST_USAGE, "URI \"%s\"", uri);
	return ST_OK;
}

/* Does an @ stand behind the hosts? Then a part of a password may have been taken for them, and for options. */
static bool
splits_password(const char *uri)
{
	const char *hosts = strstr(uri, "://");

	return hosts != NULL && strchr(hosts + 3 + strcspn(hosts + 3, "/?"), '@') != NULL;
}

/* A Unix socket gets the port 0. */
static void
find_sockets(Options *o)
{
	char path[KV_HOST_NAME_MAX + 1];

	for (Host *h = o->hosts; h < o->hosts + o->host_count; h++) {
		if (!net_unix_is_path(h->name) && percent_decode(h->name, strlen(h->name), path) == ST_OK &&
			net_unix_is_path(path))
			memcpy(h->name, path, strlen(path) + 1);
		if (net_unix_is_path(h->name))
			h->port = 0;
	}
}

Status
options_parse(const char *uri, Options *o)
{
	Status st;

	*o = (Options){ .timeout_ms = KV_TIMEOUT_DEFAULT_MS };
	st = uri == NULL || uri[0] == '\0' ? environment_parse(o) : uri_parse(uri, o);
	if (st != ST_OK && uri != NULL && splits_password(uri))
		return status_fail(ST_USAGE,
			"this URI cannot be read. If it has a password, write %%2F there for /, and %%3F for ?");
	KV_TRY(address_hide_in_status(st));
	find_sockets(o);
	return credentials_find(o->hosts[0].name, o->hosts[0].port, &o->login.who);
}
