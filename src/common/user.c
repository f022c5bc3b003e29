/*
 * user.c - encodes and decodes the stored record of a user account. Pure.
 *
 * A user's password keys, allowed networks and permissions (*grants*) are the value of one internal key, so they are
 * replicated like any data. Decoding refuses a value whose format or lengths are wrong. common/user.h has the layout.
 * The cluster's *mode* says who has to log in: nobody, clients on other machines, or everybody.
 */
#include "common/user.h"

#include <string.h>

enum { AT_FLAGS = 1, AT_GRANTS = 2, AT_ROUNDS = 4, AT_SALT = 8, AT_KEYS = 24, AT_UNTIL = 152 };
enum { AT_CONNECTIONS = 160, AT_NETWORKS = 162, USER_HEAD = 164, NETWORK_SIZE = 18, GRANT_HEAD = 4 };

static const char *const modes[] = { "open", "local", "required" };

const char *
user_mode_name(int mode)
{
	return mode >= 0 && mode <= USER_MODE_REQUIRED ? modes[mode] : NULL;
}

bool
user_mode_parse(Slice name, UserMode *out)
{
	for (int i = 0; i <= USER_MODE_REQUIRED; i++)
		if (slice_eq(name, slice_str(modes[i]))) {
			*out = (UserMode) i;
			return true;
		}
	return false;
}

bool
user_name_ok(Slice name)
{
	for (size_t i = 0; i < name.len; i++) {
		uint8_t c = name.data[i], lower = c | 0x20;

		if (!(lower >= 'a' && lower <= 'z') && !(c >= '0' && c <= '9') &&
			(c == 0 || strchr("._-@", c) == NULL))
			return false;
	}
	return name.len > 0 && name.len <= SCRAM_USER_MAX;
}

Slice
user_key(Slice name, uint8_t *out)
{
	size_t n = name.len < SCRAM_USER_MAX ? name.len : SCRAM_USER_MAX;

	out[0] = 0;
	out[1] = USER_TAG;
	memcpy(out + 2, name.data, n);
	return slice_of(out, n + 2);
}

static Status
damaged(void)
{
	return status_fail(ST_CORRUPT, "the stored record of a user is damaged, or from a newer release");
}

static void
take_networks(User *u, Reader *r)
{
	for (int i = 0; i < u->networks; i++) {
		const uint8_t *p = reader_take(r, NETWORK_SIZE);

		if (p == NULL)
			return;
		u->network[i].family = p[0];
		u->network[i].bits = p[1];
		memcpy(u->network[i].address, p + 2, sizeof u->network[i].address);
	}
}

/*
 * With USER_NO_FLUSH, a user's expiry is stored in seconds plus 1, at most this number. A larger stored number comes
 * from a release that did not know the flag, and is in milliseconds.
 */
#define SECONDS_MAX UINT64_C(100000000000)

static uint64_t
stored_until(const User *u)
{
	uint64_t seconds = u->until_ms / 1000;

	if ((u->flags & USER_NO_FLUSH) == 0)
		return u->until_ms;
	if (u->until_ms != 0 && seconds == 0)
		seconds = 1;
	return seconds < SECONDS_MAX ? seconds + 1 : SECONDS_MAX;
}

static uint64_t
until_of(uint8_t flags, uint64_t stored)
{
	return (flags & USER_NO_FLUSH) != 0 && stored != 0 && stored <= SECONDS_MAX ? (stored - 1) * 1000
																				: stored;
}

Status
user_decode(Slice value, User *out)
{
	static const ScramKeys none;
	Reader r = reader_of(value.data, value.len);
	const uint8_t *p = reader_take(&r, USER_HEAD);

	*out = (User){ 0 };
	if (p == NULL || p[0] < 1 || p[0] > 2 || get_u16(p + AT_GRANTS) > USER_GRANTS_MAX ||
		get_u16(p + AT_NETWORKS) > USER_NETWORKS_MAX)
		return damaged();
	out->flags = p[AT_FLAGS];
	out->grants = get_u16(p + AT_GRANTS);
	out->rounds = get_u32(p + AT_ROUNDS);
	memcpy(out->salt, p + AT_SALT, sizeof out->salt);
	memcpy(out->keys, p + AT_KEYS, sizeof out->keys);
	while (out->passwords < 2 && memcmp(&out->keys[out->passwords], &none, sizeof none) != 0)
		out->passwords++;
	out->until_ms = until_of(out->flags, get_u64(p + AT_UNTIL));
	out->connections = get_u16(p + AT_CONNECTIONS);
	out->networks = get_u16(p + AT_NETWORKS);
	take_networks(out, &r);
	for (int i = 0; i < out->grants; i++) {
		const uint8_t *head = reader_take(&r, GRANT_HEAD);

		if (head == NULL)
			return damaged();
		out->grant[i] = (UserGrant){ .permissions = head[0], .kind = head[1] };
		out->grant[i].text = read_bytes(&r, get_u16(head + 2));
	}
	return reader_ok(&r) && reader_left(&r) == 0 ? ST_OK : damaged();
}

bool
user_has_second_format(const User *u)
{
	for (int i = 0; i < u->grants; i++)
		if (u->grant[i].kind >= GRANT_CHANNEL)
			return true;
	return (u->flags & (USER_HASHED_PASSWORD | USER_SHORT_PASSWORD)) != 0;
}

Status
user_encode(const User *u, Buf *out)
{
	uint8_t head[USER_HEAD] = { user_has_second_format(u) ? 2 : 1, u->flags };
	uint8_t network[NETWORK_SIZE], grant[GRANT_HEAD];

	put_u16(head + AT_GRANTS, (uint16_t) u->grants);
	put_u32(head + AT_ROUNDS, u->rounds);
	memcpy(head + AT_SALT, u->salt, sizeof u->salt);
	memcpy(head + AT_KEYS, u->keys, (size_t) u->passwords * sizeof *u->keys);
	put_u64(head + AT_UNTIL, stored_until(u));
	put_u16(head + AT_CONNECTIONS, u->connections);
	put_u16(head + AT_NETWORKS, (uint16_t) u->networks);
	KV_TRY(buf_append(out, head, sizeof head));
	for (int i = 0; i < u->networks; i++) {
		network[0] = u->network[i].family;
		network[1] = u->network[i].bits;
		memcpy(network + 2, u->network[i].address, sizeof u->network[i].address);
		KV_TRY(buf_append(out, network, sizeof network));
	}
	for (int i = 0; i < u->grants; i++) {
		grant[0] = u->grant[i].permissions;
		grant[1] = u->grant[i].kind;
		put_u16(grant + 2, (uint16_t) u->grant[i].text.len);
		KV_TRY(buf_append(out, grant, sizeof grant));
		KV_TRY(buf_append_slice(out, u->grant[i].text));
	}
	return ST_OK;
}

/* Returns the index of the user's grant with this kind and text, or -1 if there is none. */
static int
find_grant(const User *u, GrantKind kind, Slice text)
{
	for (int i = 0; i < u->grants; i++)
		if (u->grant[i].kind == kind && slice_eq(u->grant[i].text, text))
			return i;
	return -1;
}

Status
user_grant(User *u, UserGrant g)
{
	int i = find_grant(u, (GrantKind) g.kind, g.text);

	if (i < 0 && u->grants == USER_GRANTS_MAX)
		return status_fail(ST_BATCH_TOO_LARGE, "a user has at most %d grants: use a group", USER_GRANTS_MAX);
	u->grant[i >= 0 ? i : u->grants++] = g;
	return ST_OK;
}

bool
user_revoke(User *u, GrantKind kind, Slice text)
{
	int i = find_grant(u, kind, text);

	if (i < 0)
		return false;
	u->grants--;
	memmove(&u->grant[i], &u->grant[i + 1], (size_t) (u->grants - i) * sizeof *u->grant);
	return true;
}

unsigned
user_cluster_permissions(const User *u)
{
	int i = find_grant(u, GRANT_CLUSTER, slice_of(NULL, 0));

	return i >= 0 ? u->grant[i].permissions : 0;
}

unsigned
user_deniable(Slice command)
{
	static const char *const names[] = { "keys", "restore", "sort", "sort_ro" };

	if (slice_eq(command, slice_str("restore-asking")))
		command = slice_str("restore");
	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (slice_eq(command, slice_str(names[i])))
			return 1U << i;
	return 0;
}

const char *
user_letters(unsigned permissions)
{
	static const char *const letters[] = { "-", "r", "w", "rw" };

	return letters[permissions & PERM_READ_WRITE];
}
