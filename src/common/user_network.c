/*
 * user_network.c - the networks from where a user may come. Pure.
 *
 * An operator can restrict a user's logins to networks such as 10.0.0.0/8 or fd00::/8. This file parses and prints
 * them, and matches a client's address. The bits after the prefix are cleared, so a network has only one stored form.
 */
#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

#include "common/integer.h"
#include "common/user.h"

/* Clears the address bits after the network's prefix, so that a network is stored the same however it was written. */
static void
cut(UserNetwork *n)
{
	for (int i = 0; i < 16; i++) {
		int left = n->bits - 8 * i;

		if (left < 8)
			n->address[i] &= (uint8_t) (left > 0 ? 0xff << (8 - left) : 0);
	}
}

Status
user_network_parse(Slice text, UserNetwork *out)
{
	const uint8_t *slash = memchr(text.data, '/', text.len);
	size_t n = slash != NULL ? (size_t) (slash - text.data) : text.len;
	char address[INET6_ADDRSTRLEN + 1] = "";
	uint64_t bits = 0;
	bool ok = n < sizeof address;

	*out = (UserNetwork){ 0 };
	if (ok)
		memcpy(address, text.data, n);
	if (ok && inet_pton(AF_INET, address, out->address) == 1)
		out->family = 4;
	else if (ok && inet_pton(AF_INET6, address, out->address) == 1)
		out->family = 6;
	out->bits = out->family == 4 ? 32 : 128;
	if (slash != NULL &&
		(!integer_parse_u64(slice_of(slash + 1, text.len - n - 1), &bits) || bits > out->bits))
		out->family = 0;
	else if (slash != NULL)
		out->bits = (uint8_t) bits;
	if (out->family == 0)
		return status_fail(ST_BAD_REQUEST,
						   "\"%.*s\" is not a network: write 10.0.0.0/8, 192.168.1.7, fd00::/8 or anywhere",
						   (int) (text.len < 64 ? text.len : 64), (const char *) text.data);
	cut(out);
	return ST_OK;
}

void
user_network_text(const UserNetwork *n, char *out)
{
	char address[INET6_ADDRSTRLEN] = "?";

	(void) inet_ntop(n->family == 4 ? AF_INET : AF_INET6, n->address, address, sizeof address);
	snprintf(out, USER_NETWORK_TEXT, "%s/%u", address, (unsigned) n->bits);
}

bool
user_network_has(const UserNetwork *n, uint8_t family, const uint8_t *address)
{
	UserNetwork of = { .family = family, .bits = n->bits };

	if (of.family != n->family)
		return false;
	memcpy(of.address, address, of.family == 4 ? 4 : 16);
	cut(&of);
	return memcmp(of.address, n->address, sizeof of.address) == 0;
}
