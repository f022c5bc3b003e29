/*
 * names.c - what may stand in names and addresses of shards.
 *
 * Operators give them in the setting `shards`, or when they add a shard, and both ways use these checks. They appear in
 * lists such as "a=host:1,host:2 b=host:3", so a name must not contain a separator. No host is looked up.
 */
#include "shard/names.h"

#include "common/shard_map.h"
#include "common/slice_take.h"

#define PORT_MAX 65535

bool
shard_next_address(Slice *rest, Slice *one)
{
	if (rest->len == 0)
		return false;
	*one = slice_take_until(rest, ',');
	return true;
}

bool
shard_name_ok(Slice s)
{
	for (size_t i = 0; i < s.len; i++) {
		uint8_t c = s.data[i], lower = c | 0x20;

		if (!((lower >= 'a' && lower <= 'z') || (c >= '0' && c <= '9') || c == '.' || c == '-' || c == '_'))
			return false;
	}
	return s.len > 0 && s.len <= SHARD_NAME_MAX;
}

/* Besides the form HOST:PORT, this checks that the port is between 1 and 65535. */
bool
shard_address_ok(Slice s)
{
	size_t colon = s.len;
	uint32_t port = 0;

	while (colon > 0 && s.data[colon - 1] != ':')
		colon--;
	if (colon < 2 || colon == s.len || s.len - colon > 5)
		return false;
	for (size_t i = colon; i < s.len; i++) {
		if (s.data[i] < '0' || s.data[i] > '9')
			return false;
		port = port * 10 + (uint32_t) (s.data[i] - '0');
	}
	if (memchr(s.data, ':', colon - 1) != NULL && (s.data[0] != '[' || s.data[colon - 2] != ']'))
		return false;
	return port > 0 && port <= PORT_MAX;
}

bool
shard_address_is_local(Slice address)
{
	return slice_has_prefix(address, slice_str("127.")) ||
		   slice_has_prefix(address, slice_str("localhost:")) ||
		   slice_has_prefix(address, slice_str("[::1]:"));
}
