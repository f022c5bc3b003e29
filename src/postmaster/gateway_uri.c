/*
 * gateway_uri.c - reads the URI of kvd --gateway. Pure but for the environment.
 *
 * The URI is that of libkv and kvctl, so that a team needs only one. A gateway has no permissions of its own, so a
 * login or a client certificate in it is refused, and not ignored.
 */
#include <stdio.h>
#include <stdlib.h>

#include "common/escape.h"
#include "gateway_internal.h"
#include "replication/address.h"

#define DEFAULT_PORT 7400
#define NO_LOGIN                                                                                             \
	"a gateway has no login of its own, because each client logs in through it: remove the user, the "       \
	"password and "                                                                                          \
	"any client certificate from the URI"

typedef enum SslMode { SSL_UNSAID, SSL_DISABLE, SSL_REQUIRE, SSL_VERIFY_FULL } SslMode;

static Status
add_address(GatewayTarget *t, Slice text)
{
	char given[MEMBERSHIP_ADDRESS_MAX + 1], host[MEMBERSHIP_ADDRESS_MAX + 1], *address = t->address[t->n];
	uint16_t port;
	int len;

	while (text.len > 0 && text.data[0] == ' ')
		text = slice_after(text, 1);
	while (text.len > 0 && text.data[text.len - 1] == ' ')
		text.len--;
	if (t->n == GATEWAY_ADDRESSES_MAX)
		return status_fail(ST_USAGE, "it names more than %d nodes", GATEWAY_ADDRESSES_MAX);
	if (text.len == 0 || text.len >= sizeof given || memchr(text.data, '%', text.len) != NULL ||
		memchr(text.data, ' ', text.len) != NULL)
		return status_fail(ST_USAGE, "name each node as HOST or HOST:PORT");
	(void) snprintf(given, sizeof given, "%.*s", (int) text.len, (const char *) text.data);
	if (address_split(given, DEFAULT_PORT, host, &port) != ST_OK) /* Its text could quote a password. */
		return status_fail(ST_USAGE, "name each node as HOST or HOST:PORT, and an IPv6 address in brackets");
	len = snprintf(address, sizeof t->address[0], strchr(host, ':') != NULL ? "[%s]:%u" : "%s:%u", host,
				   (unsigned) port);
	if (len < 0 || (size_t) len >= sizeof t->address[0])
		return status_fail(ST_USAGE, "the name of a node is too long");
	for (int i = 0; i < t->n; i++)
		if (strcmp(t->address[i], address) == 0)
			return ST_OK;
	t->n++;
	return ST_OK;
}

/* Decodes the %xx of an option's value into `out`, which has `size` bytes. */
static Status
decode(Slice text, char *out, size_t size)
{
	size_t n = 0;

	for (size_t i = 0; i < text.len; i++) {
		int byte = text.data[i];

		if (byte == '%') {
			int high = i + 2 < text.len ? hex_digit((char) text.data[i + 1]) : -1;
			int low = high >= 0 ? hex_digit((char) text.data[i + 2]) : -1;

			byte = low >= 0 ? 16 * high + low : 0;
			i += 2;
		}
		if (byte == 0 || n + 1 == size)
			return status_fail(ST_USAGE,
							   "an option's value is too long, or lacks two hexadecimal digits after a %%");
		out[n++] = (char) byte;
	}
	out[n] = '\0';
	return ST_OK;
}

static Status
read_mode(Slice word, SslMode *out)
{
	static const char *const modes[] = { [SSL_DISABLE] = "disable",
										 [SSL_REQUIRE] = "require",
										 [SSL_VERIFY_FULL] = "verify-full" };

	for (*out = SSL_DISABLE; *out <= SSL_VERIFY_FULL; ++*out)
		if (slice_eq(word, slice_str(modes[*out])))
			return ST_OK;
	return status_fail(ST_USAGE, "sslmode has to be disable, require or verify-full");
}

/* The options timeout, retry and name are about the calls of libkv, and mean nothing to a gateway. */
static Status
take_option(GatewayTarget *t, Slice name, Slice value, SslMode *mode)
{
	static const char *const ignored[] = { "timeout", "retry", "name" };

	if (slice_eq(name, slice_str("sslrootcert")))
		return decode(value, t->ca, sizeof t->ca);
	if (slice_eq(name, slice_str("sslmode")))
		return read_mode(value, mode);
	if (slice_eq(name, slice_str("sslcert")) || slice_eq(name, slice_str("sslkey")))
		return status_fail(ST_USAGE, NO_LOGIN);
	for (size_t i = 0; i < sizeof ignored / sizeof *ignored; i++)
		if (slice_eq(name, slice_str(ignored[i])))
			return ST_OK;
	return status_fail(ST_USAGE, "a gateway takes the options sslmode and sslrootcert, and not \"%.*s\"",
					   (int) name.len, (const char *) name.data);
}

static Status
take_options(GatewayTarget *t, const char *text, SslMode *mode)
{
	while (*text != '\0') {
		size_t len = strcspn(text, "&"), name = strcspn(text, "=&");

		if (name == len)
			return status_fail(ST_USAGE, "write each option as NAME=VALUE");
		KV_TRY(take_option(t, slice_of(text, name), slice_of(text + name + 1, len - name - 1), mode));
		text += len + (text[len] == '&');
	}
	return ST_OK;
}

/* Decides about TLS as libkv does, including its variables of the environment. */
static Status
settle_encryption(GatewayTarget *t, SslMode mode, bool is_secure)
{
	const char *env_mode = getenv("KVD_SSLMODE"), *env_ca = getenv("KVD_SSLROOTCERT");

	if (is_secure && mode == SSL_DISABLE)
		return status_fail(ST_USAGE, "kvs:// asks for encryption, and sslmode=disable for none");
	if (is_secure && mode == SSL_UNSAID)
		mode = SSL_VERIFY_FULL;
	if (mode == SSL_UNSAID && env_mode != NULL && env_mode[0] != '\0')
		KV_TRY(read_mode(slice_str(env_mode), &mode));
	if (t->ca[0] == '\0' && env_ca != NULL && (mode == SSL_UNSAID || mode == SSL_VERIFY_FULL))
		(void) snprintf(t->ca, sizeof t->ca, "%s", env_ca);
	if (t->ca[0] != '\0' && (mode == SSL_DISABLE || mode == SSL_REQUIRE))
		return status_fail(ST_USAGE, "only sslmode=verify-full uses sslrootcert");
	t->encrypts = t->ca[0] != '\0' || mode > SSL_DISABLE;
	t->check = mode == SSL_REQUIRE ? TLS_CHECK_NOTHING : TLS_CHECK_NAME;
	if (t->ca[0] == '\0' && mode == SSL_VERIFY_FULL)
		memcpy(t->ca, TLS_SYSTEM_CA, sizeof TLS_SYSTEM_CA);
	return t->encrypts && !tls_built() ? status_fail(ST_USAGE, TLS_NOT_BUILT) : ST_OK;
}

Status
gateway_read_uri(const char *uri, GatewayTarget *out)
{
	bool is_secure = slice_has_prefix(slice_str(uri), slice_str("kvs://"));
	SslMode mode = SSL_UNSAID;
	const char *at;

	memset(out, 0, sizeof *out);
	if (!is_secure && !slice_has_prefix(slice_str(uri), slice_str("kv://")))
		return status_fail(ST_USAGE,
						   "write it as kv://HOST:PORT,HOST:PORT or kvs://HOST:PORT/?sslrootcert=FILE");
	at = strchr(uri, '/') + 1;
	if (memchr(at, '@', strcspn(at, "?")) != NULL)
		return status_fail(ST_USAGE, NO_LOGIN);
	do {
		size_t len = strcspn(++at, ",/?");

		KV_TRY(add_address(out, slice_of(at, len)));
		at += len;
	} while (*at == ',');
	at += *at == '/';
	if (*at != '\0' && *at != '?')
		return status_fail(ST_USAGE, "only options may follow the nodes, and they begin with ?");
	KV_TRY(take_options(out, at + (*at == '?'), &mode));
	return settle_encryption(out, mode, is_secure);
}
