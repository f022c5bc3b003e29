/*
 * http_guard.c - refuses requests that a page of another site may have made a browser send.
 *
 * Any page can have its reader's browser talk to 127.0.0.1, where kvd has no password. Two things betray it:
 *  1. Origin, which browsers add to what a page sends elsewhere: it must be this server's own, or one of http_hosts.
 *  2. Host. A page may point its own name at 127.0.0.1 after it was loaded (DNS rebinding); then the browser takes this
 *     server for the page's own, and lets it read the answers. So on the loopback address Host has to be something that
 *     no attacker can register: an address, a name without a dot, or a name from this node's settings.
 */
#include <string.h>

#include "common/config.h"
#include "http_client.h"
#include "port/net.h"

/* Returns the host of "host:port" without the port. */
static Slice
name_of(Slice host)
{
	const uint8_t *end = host.len > 0 ? memchr(host.data, host.data[0] == '[' ? ']' : ':', host.len) : NULL;

	return end != NULL ? slice_of(host.data, (size_t) (end - host.data)) : host;
}

/* Is the name in the setting, a comma-separated list of hosts with optional ports? */
static bool
is_listed(Slice name, const char *setting)
{
	Slice list = slice_str(setting), one;

	while (http_next_element(&list, ',', &one))
		if (http_same_text(name_of(one), name))
			return true;
	return false;
}

/* Is this a name that cannot be registered: an address, a name without a dot, or one under .localhost (RFC 6761)? */
static bool
owned_by_nobody(Slice name)
{
	const Slice localhost = slice_str(".localhost");
	bool number = true, dot = false;

	if (name.len == 0 || name.data[0] == '[')
		return true;
	for (size_t i = 0; i < name.len; i++) {
		dot |= name.data[i] == '.';
		number &= name.data[i] == '.' || (name.data[i] >= '0' && name.data[i] <= '9');
	}
	return number || !dot ||
		   (name.len > localhost.len &&
			http_same_word(slice_of(name.data + name.len - localhost.len, localhost.len), ".localhost"));
}

/* Is this very host, with its port if it has one, in the setting http_hosts? */
static bool
is_allowed_host(Slice host)
{
	Slice list = slice_str(config.http_hosts), one;

	while (http_next_element(&list, ',', &one))
		if (one.len > 0 && http_same_text(one, host))
			return true;
	return false;
}

/* Is Origin http://HOST or https://HOST, where HOST is the request's Host or is listed in the setting http_hosts? */
static bool
is_own_origin(const HttpHead *h)
{
	Slice o = h->origin, host;
	const uint8_t *colon = o.len > 0 ? memchr(o.data, ':', o.len) : NULL;
	size_t scheme = colon != NULL ? (size_t) (colon - o.data) : 0;

	if (colon == NULL || o.len < scheme + 3 || memcmp(colon, "://", 3) != 0)
		return false;
	host = slice_of(colon + 3, o.len - scheme - 3);
	if (!http_same_text(host, h->host) && !is_allowed_host(host))
		return false;
	return http_same_word(slice_of(o.data, scheme), "http") ||
		   http_same_word(slice_of(o.data, scheme), "https");
}

bool
http_peer_is_loopback(void)
{
	static const uint8_t v6[16] = { [15] = 1 };
	const Identity *who = identity();

	return who->family == 4 ? who->address[0] == 127 : memcmp(who->address, v6, sizeof v6) == 0;
}

Status
http_guard(const HttpHead *h, bool local)
{
	Slice name = name_of(h->host);

	if (h->origin.data != NULL && !is_own_origin(h))
		return status_fail(ST_BAD_REQUEST,
						   "this request was made by a page of another site (Origin); if the page is this "
						   "node's console behind a proxy, add its NAME:PORT to the setting http_hosts");
	if (local && !owned_by_nobody(name) && !is_listed(name, config.http_hosts) &&
		!is_listed(name, config.advertise_address) && !is_listed(name, config.listen_addresses) &&
		!is_listed(name, config.node_name))
		return status_fail(ST_BAD_REQUEST, "Host is not a name of this node: use an address or localhost, or "
										   "add the name to the setting http_hosts");
	return ST_OK;
}
