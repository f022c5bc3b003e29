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
/* The timeout of the requests that the shell makes before a prompt, and so the time for which each may delay it. */
#define ANSWER_MS 2000

static struct {
	/* When the members were last asked for, or 0 if they have not been. */
	uint64_t asked_ms;
	/* The node that the user named, and the one that was connected, as of the last prompt with a connection. */
	kv_info named, at;
	/* True if the shell has said that the named node is gone, and has not been connected to it since. */
	bool has_left;
} known;

void
members_forget(void)
{
	memset(&known, 0, sizeof known);
}

/* Gives the client the address of each node in an answer to SENTINEL MASTERS or SENTINEL REPLICAS. */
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

/*
 * Asks for the cluster's members, and adds them to the client. A failure is silent, and leaves the nodes that were
 * known.
 */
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

/*
 * Tells the user if the shell has moved because the named node is gone. The handle also moves after a redirection and
 * after Ctrl-C, so that node itself is asked.
 */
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

/* Reconnects to the node of -D as soon as it answers again, because its admin key logs in only there. */
static void
return_to_directory(Ctl *ctl)
{
	kv_info named;

	if (!ctl_uses_key(ctl) || ctl->txn != NULL || !kv_raw_named_host(ctl->client, &named) ||
		!kv_raw_host_answers(ctl->client, &named, ANSWER_MS))
		return;
	(void) ctl_renew_key(ctl); /* Each start of the server makes a new admin key. */
	kv_raw_return_to_named(ctl->client);
	/* The prompt shows whether this has failed. */
	(void) kv_reconnect(ctl->client);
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
