/*
 * gateway_frames.c - encodes and decodes what only a gateway and its nodes exchange (backend/gateway_frames.h). Pure.
 *
 *   hello   u8 version, u8 length of the release, the release, and optionally u8 flags
 *   origin  u8 flags as of a sender, u8 family, 16 bytes address, u8 length of its text, the text, a hello
 *   status  u8 version, 16 bytes cluster id, u64 each: node, leader, term; u32 each: election timeout, level;
 *           u8 flags, u8 login mode, u64 each: notify_keyspace_events, max_value_size; u8 number of members, members
 *           and with shards: u16 each: own shard, coordinator shard; u8 hashed, u64 version of the map,
 *           u16 length of the coordinator shard's addresses, the addresses
 *           and at the end, u64 each: version of the users, slow_request_us, slow_log_length, latency_event_time;
 *           and if there are any, u16 length and the cluster's values of settings
 *   member  u64 id, u8 votes, u8 length of the address, the address
 *   sender  u8 flags; with a login also 32 bytes signature, and the user's name
 */
#include "backend/gateway_frames.h"

#include "common/coding.h"

enum { STATUS_HEAD = 68, STATUS_TAIL = 32, MEMBER_HEAD = 10, SHARDS_HEAD = 15 };
enum { STATUS_SERVES = 1, STATUS_HAS_SHARDS = 2, STATUS_IS_REDIS_7_0 = 4, STATUS_IS_PROXIED = 8 };
enum { HELLO_WANTS_PROXY = 1 };
enum { SENDER_IS_LOCAL = 1, SENDER_IS_ENCRYPTED = 2 };

_Static_assert(MEMBERSHIP_ADDRESS_MAX <= UINT8_MAX, "one byte has the length of an address");

/* Copies text to `out`, which has room for `most` bytes and a NUL. Returns false if it is longer, or contains a NUL. */
static bool
copy_text(Slice text, size_t most, char *out)
{
	if (text.len > most || (text.len > 0 && memchr(text.data, 0, text.len) != NULL))
		return false;
	if (text.len > 0)
		memcpy(out, text.data, text.len);
	out[text.len] = '\0';
	return true;
}

Status
gateway_put_hello(Buf *out, const GatewayHello *hello)
{
	const uint8_t head[] = { hello->version, (uint8_t) hello->release.len };
	const uint8_t flags = hello->wants_proxy ? HELLO_WANTS_PROXY : 0;

	KV_TRY(buf_append(out, head, sizeof head));
	KV_TRY(buf_append_slice(out, hello->release));
	return buf_append(out, &flags, sizeof flags);
}

bool
gateway_read_hello(Slice payload, GatewayHello *out)
{
	Reader r = reader_of(payload.data, payload.len);

	out->version = read_u8(&r);
	out->release = read_bytes(&r, read_u8(&r));
	out->wants_proxy = reader_ok(&r) && reader_left(&r) > 0 && (read_u8(&r) & HELLO_WANTS_PROXY) != 0;
	return reader_ok(&r) && out->version > 0;
}

static uint8_t
sender_flags(bool is_local, bool is_encrypted)
{
	return (uint8_t) ((is_local ? SENDER_IS_LOCAL : 0) | (is_encrypted ? SENDER_IS_ENCRYPTED : 0));
}

Status
gateway_put_origin(Buf *out, const GatewayOrigin *o)
{
	uint8_t head[2 + sizeof o->address + 1] = { sender_flags(o->is_local, o->is_encrypted), o->family };

	memcpy(head + 2, o->address, sizeof o->address);
	head[sizeof head - 1] = (uint8_t) o->address_text.len;
	KV_TRY(buf_append(out, head, sizeof head));
	KV_TRY(buf_append_slice(out, o->address_text));
	return buf_append_slice(out, o->hello);
}

bool
gateway_read_origin(Slice payload, GatewayOrigin *out)
{
	Reader r = reader_of(payload.data, payload.len);
	uint8_t flags = read_u8(&r);

	out->is_local = (flags & SENDER_IS_LOCAL) != 0;
	out->is_encrypted = (flags & SENDER_IS_ENCRYPTED) != 0;
	out->family = read_u8(&r);
	for (size_t i = 0; i < sizeof out->address; i++)
		out->address[i] = read_u8(&r);
	out->address_text = read_bytes(&r, read_u8(&r));
	out->hello = read_bytes(&r, reader_left(&r));
	return reader_ok(&r) && (out->family == 0 || out->family == 4 || out->family == 6);
}

static Status
put_shards(Buf *out, const GatewayShards *s)
{
	uint8_t head[SHARDS_HEAD] = { [4] = s->is_hashed };

	put_u16(head, s->own);
	put_u16(head + 2, s->coordinator);
	put_u64(head + 5, s->map_version);
	put_u16(head + 13, (uint16_t) strlen(s->addresses));
	KV_TRY(buf_append(out, head, sizeof head));
	return buf_append_slice(out, slice_str(s->addresses));
}

Status
gateway_put_status(Buf *out, const GatewayStatus *s)
{
	uint8_t head[STATUS_HEAD] = { s->version }, tail[STATUS_TAIL], length[2];

	memcpy(head + 1, s->cluster_id, sizeof s->cluster_id);
	put_u64(head + 17, s->node);
	put_u64(head + 25, s->leader);
	put_u64(head + 33, s->term);
	put_u32(head + 41, s->election_ms);
	put_u32(head + 45, s->level);
	head[49] = (uint8_t) ((s->serves ? STATUS_SERVES : 0) | (s->has_shards ? STATUS_HAS_SHARDS : 0));
	head[49] |= s->settings.is_redis_7_0 ? STATUS_IS_REDIS_7_0 : 0;
	head[49] |= s->is_proxied ? STATUS_IS_PROXIED : 0;
	head[50] = (uint8_t) s->settings.login_mode;
	put_u64(head + 51, (uint64_t) s->settings.notify_keyspace_events);
	put_u64(head + 59, (uint64_t) s->settings.max_value_size);
	head[67] = (uint8_t) s->n;
	KV_TRY(buf_append(out, head, sizeof head));
	for (const GatewayMember *m = s->member; m < s->member + s->n; m++) {
		uint8_t member[MEMBER_HEAD] = { [8] = m->votes, [9] = (uint8_t) strlen(m->address) };

		put_u64(member, m->id);
		KV_TRY(buf_append(out, member, sizeof member));
		KV_TRY(buf_append_slice(out, slice_str(m->address)));
	}
	if (s->has_shards)
		KV_TRY(put_shards(out, &s->shards));
	put_u64(tail, s->users_version);
	put_u64(tail + 8, (uint64_t) s->settings.slow_request_us);
	put_u64(tail + 16, (uint64_t) s->settings.slow_log_length);
	put_u64(tail + 24, (uint64_t) s->settings.latency_event_time);
	KV_TRY(buf_append(out, tail, sizeof tail));
	if (s->cluster_values[0] == '\0')
		return ST_OK;
	put_u16(length, (uint16_t) strlen(s->cluster_values));
	KV_TRY(buf_append(out, length, sizeof length));
	return buf_append_slice(out, slice_str(s->cluster_values));
}

static bool
read_shards(Reader *r, GatewayShards *out)
{
	Slice addresses;

	out->own = read_u16(r);
	out->coordinator = read_u16(r);
	out->is_hashed = read_u8(r) != 0;
	out->map_version = read_u64(r);
	addresses = read_bytes(r, read_u16(r));
	return reader_ok(r) && out->own <= SHARD_ID_MAX &&
		   copy_text(addresses, SHARD_ADDRESSES_MAX, out->addresses);
}

static bool
read_members(Reader *r, GatewayStatus *out)
{
	out->n = read_u8(r);
	if (out->n > MEMBERSHIP_NODES_MAX)
		return false;
	for (GatewayMember *m = out->member; m < out->member + out->n; m++) {
		Slice address;

		m->id = read_u64(r);
		m->votes = read_u8(r) != 0;
		address = read_bytes(r, read_u8(r));
		if (!reader_ok(r) || !copy_text(address, MEMBERSHIP_ADDRESS_MAX, m->address))
			return false;
	}
	return reader_ok(r);
}

bool
gateway_read_status(Slice payload, GatewayStatus *out)
{
	Reader r = reader_of(payload.data, payload.len);
	uint8_t flags, mode;
	uint64_t slow_us;
	Slice values;

	if (payload.len < STATUS_HEAD)
		return false;
	out->version = read_u8(&r);
	for (size_t i = 0; i < sizeof out->cluster_id; i++)
		out->cluster_id[i] = read_u8(&r);
	out->node = read_u64(&r);
	out->leader = read_u64(&r);
	out->term = read_u64(&r);
	out->election_ms = read_u32(&r);
	out->level = read_u32(&r);
	flags = read_u8(&r);
	out->serves = (flags & STATUS_SERVES) != 0;
	out->has_shards = (flags & STATUS_HAS_SHARDS) != 0;
	out->is_proxied = (flags & STATUS_IS_PROXIED) != 0;
	out->settings.is_redis_7_0 = (flags & STATUS_IS_REDIS_7_0) != 0;
	mode = read_u8(&r);
	out->settings.login_mode = mode < USER_MODE_REQUIRED ? (UserMode) mode : USER_MODE_REQUIRED;
	out->settings.notify_keyspace_events = (int64_t) (read_u64(&r) & INT64_MAX);
	out->settings.max_value_size = (int64_t) (read_u64(&r) & INT64_MAX);
	memset(&out->shards, 0, sizeof out->shards);
	if (out->version == 0 || !read_members(&r, out) || (out->has_shards && !read_shards(&r, &out->shards)))
		return false;
	out->users_version = read_u64(&r);
	slow_us = read_u64(&r);
	out->settings.slow_request_us = slow_us <= INT64_MAX ? (int64_t) slow_us : -1;
	out->settings.slow_log_length = (int64_t) (read_u64(&r) & INT64_MAX);
	out->settings.latency_event_time = (int64_t) (read_u64(&r) & UINT32_MAX);
	values = read_bytes(&r, reader_left(&r) >= sizeof(uint16_t) ? read_u16(&r) : 0);
	return reader_ok(&r) && copy_text(values, GATEWAY_VALUES_MAX, out->cluster_values);
}

Status
gateway_put_sender(Buf *out, const GatewaySender *s)
{
	const uint8_t flags = sender_flags(s->is_local, s->is_encrypted);

	KV_TRY(buf_append(out, &flags, sizeof flags));
	if (s->user[0] == '\0')
		return ST_OK;
	KV_TRY(buf_append(out, s->signature, sizeof s->signature));
	return buf_append_slice(out, slice_str(s->user));
}

bool
gateway_read_sender(Slice bytes, GatewaySender *out)
{
	if (bytes.len == 0)
		return false;
	*out = (GatewaySender){ .is_local = (bytes.data[0] & SENDER_IS_LOCAL) != 0,
							.is_encrypted = (bytes.data[0] & SENDER_IS_ENCRYPTED) != 0 };
	if (bytes.len == 1)
		return true;
	if (bytes.len <= 1 + sizeof out->signature)
		return false;
	memcpy(out->signature, bytes.data + 1, sizeof out->signature);
	return copy_text(slice_after(bytes, 1 + sizeof out->signature), USER_NAME_MAX, out->user);
}
