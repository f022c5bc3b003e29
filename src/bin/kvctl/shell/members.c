/*
 * members.c - the shell learns the members of its cluster, and tells when it has left its node (members.h). kvctl.
 *
 * The list comes from Redis' SENTINEL, because every user may ask that. CLUSTER of kvd's own protocol needs the
 * permission to monitor.
 */
#include "members.h"

#include "common/integer.h"
#include "keys/redis_docs.h"
#include "kv_raw.h"
#include "port/clock.h"

#define ASK_EVERY_MS 10000
#define ANSWER_MS 2000 /* the prompt waits for this */

static struct {
	uint64_t asked_ms; /* when the members were last asked for, or 0 */
	kv_info named, at; /* the named node and the connected one, as of the last prompt with a connection */
	bool has_left;     /* the shell has said that the named node is gone, and has not been there since */
} known;

void
members_forget(void)
{
	memset(&known, 0, sizeof known);
}

/* Each element of the answer describes a node. */
static void
add_nodes(kv_client *client, const kv_answer *nodes)
{
	for (size_t i = 0; i < nodes->count; i++) {
		kv_bytes host = redis_docs_member(&nodes->elements[i], "ip")->text;
		char name[sizeof known.at.host];
		uint64_t port;

		(void) snprintf(name, sizeof name, "%.*s", (int) host.len, (const char *) host.data);
		if (integer_parse_u64(slice_kv(redis_docs_member(&nodes->elements[i], "port")->text), &port) &&
			port > 0 && port <= UINT16_MAX && name[0] != '\0')
			kv_raw_add_member(client, name, (uint16_t) port);
	}
}

/* A failure is no reason for a message: the shell then knows only the nodes that it knew before. */
static void
learn_members(kv_client *client, int timeout_ms)
{
	const kv_call_options o = { .timeout_ms = timeout_ms };
	kv_bytes words[] = { kv_str("SENTINEL"), kv_str("MASTERS"), kv_str("") };
	kv_answer *leaders, *followers = NULL;

	if (kv_call(client, words, 2, &o, &leaders) == KV_OK && leaders->count > 0) {
		words[1] = kv_str("REPLICAS");
		words[2] = redis_docs_member(&leaders->elements[0], "name")->text;
		if (kv_call(client, words, 3, &o, &followers) == KV_OK && followers->count > 0) {
			add_nodes(client, leaders);
			add_nodes(client, followers);
		}
	}
	kv_answer_free(followers);
	kv_answer_free(leaders);
}

static bool
is_same_node(const kv_info *a, const kv_info *b)
{
	return a->port == b->port && strcmp(a->host, b->host) == 0;
}

/* The handle also moves after a redirection and after Ctrl-C, so the named node itself is asked. */
static void
tell_if_gone(Ctl *ctl, const kv_info *named, const kv_info *at)
{
	bool has_moved = known.at.connected && !is_same_node(at, &known.at);

	if (!has_moved || known.has_left || is_same_node(at, &known.named) ||
		kv_raw_host_answers(ctl->client, &known.named, ANSWER_MS))
		return;
	known.has_left = is_same_node(named, &known.named);
	(void) fflush(ctl->out.file);
	terminal_printf(stderr, "%s:%u is gone, so the shell continues at %s:%u\n", known.named.host,
					known.named.port, at->host, at->port);
	if (known.has_left)
		terminal_printf(
			stderr, "commands about one node, such as config and stats, stay with %s:%u until you use \\c\n",
			named->host, named->port);
}

/* The key of -D logs in only at its own node, so the shell goes back there as soon as it can. */
static void
return_to_directory(Ctl *ctl)
{
	kv_info named;

	if (!ctl_uses_key(ctl) || ctl->txn != NULL || !kv_raw_named_host(ctl->client, &named) ||
		!kv_raw_host_answers(ctl->client, &named, ANSWER_MS))
		return;
	(void) ctl_renew_key(ctl); /* each start makes a new one */
	kv_raw_return_to_named(ctl->client);
	(void) kv_reconnect(ctl->client); /* the prompt shows a failure */
}

void
members_follow(Ctl *ctl)
{
	kv_info named, at;

	if (ctl->client == NULL)
		return;
	return_to_directory(ctl);
	kv_get_info(ctl->client, &at);
	if (!at.connected)
		return;
	if (!kv_raw_named_host(ctl->client, &named))
		known.has_left = false;
	tell_if_gone(ctl, &named, &at);
	known.named = named;
	known.at = at;
	if (known.asked_ms == 0 || clock_mono_ms() - known.asked_ms >= ASK_EVERY_MS) {
		/* The first list matters most, so it gets as much time as connecting had. */
		learn_members(ctl->client, known.asked_ms == 0 ? at.timeout_ms : ANSWER_MS);
		known.asked_ms = clock_mono_ms();
	}
}

void
members_describe_detour(Ctl *ctl, char *out, size_t size)
{
	kv_info at;

	kv_get_info(ctl->client, &at);
	out[0] = '\0';
	if (known.has_left)
		(void) snprintf(out, size, strchr(at.host, ':') != NULL ? " via [%s]:%u" : " via %s:%u", at.host,
						at.port);
}
