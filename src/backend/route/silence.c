/*
 * silence.c - decides what to do about forwarded requests whose node has stopped answering (silence.h).
 *
 * The node may be dead or only busy, and giving up a write leaves its outcome unknown. So writes are given up early
 * only if another node leads in its place. In this shard, Raft tells that. In another shard, the other nodes are
 * asked. Runs in a backend.
 */
#include "silence.h"

#include "port/clock.h"
#include "replication/replstate.h"
#include "route_internal.h"

#define NOTICED_NS (250 * MS_NS)
#define ADD_NOTHING_NS (1000 * MS_NS)
#define ASK_OTHERS_NS (2000 * MS_NS)
#define GIVE_UP_NS (40000 * MS_NS)
/* The least and the most time between the questions to two other nodes. */
#define PROBE_GAP_MIN_NS (250 * MS_NS)
#define PROBE_GAP_MAX_NS (1500 * MS_NS)
/* After this many election timeouts, a disk counts as stalled (rule G6). */
#define STALLED_TIMEOUTS 3
/* A deposed leader has this many election timeouts to answer the requests that it has. */
#define STUCK_TIMEOUTS 2

static bool
is_at(const ReplPeer *p, const char *address)
{
	return strcmp(address, p->client_address) == 0 || strcmp(address, p->direct_address) == 0;
}

/*
 * Decides about a silent node of this shard by Raft's view. A former leader that Raft still hears has handed over
 * rather than failed, and only it can tell the outcome of its writes, so those keep waiting.
 */
static SilenceVerdict
ask_raft(const char *address, uint64_t silent_ns)
{
	const ReplPeer *leader;
	ReplView v;

	replstate_view(&v);
	leader = v.leader != 0 ? replview_peer(&v, v.leader) : NULL;
	if (leader == NULL || leader->client_address[0] == '\0' || is_at(leader, address))
		return SILENCE_HARMLESS;
	for (const ReplPeer *p = v.peer; p < v.peer + v.n; p++)
		if (is_at(p, address) && clock_mono_ms() < p->heard_ms + v.election_ms &&
			silent_ns < MS_NS * STALLED_TIMEOUTS * v.election_ms)
			return SILENCE_MOVE_READS;
	return SILENCE_GIVE_UP;
}

static SilenceVerdict
ask_other_nodes(Silence *s, const char *address, Slice nodes, uint64_t now_ns)
{
	char other[MEMBERSHIP_ADDRESS_MAX + 1];

	if (memchr(nodes.data, ',', nodes.len) == NULL)
		return SILENCE_HARMLESS;
	if (probe_step(&s->other, now_ns) == PROBE_LEADS)
		return SILENCE_GIVE_UP;
	if (now_ns >= s->other.began_ns + (probe_is_under_way(&s->other) ? PROBE_GAP_MAX_NS : PROBE_GAP_MIN_NS)) {
		s->address_index = (s->address_index + 1) % INT16_MAX;
		route_nth_address(nodes, s->address_index, other);
		if (strcmp(other, address) != 0)
			probe_begin(&s->other, other, now_ns);
	}
	return SILENCE_MOVE_READS;
}

SilenceVerdict
silence_check(Silence *s, const char *address, Slice nodes, uint64_t since_ns, uint64_t now_ns)
{
	uint64_t silent_ns = now_ns > since_ns ? now_ns - since_ns : 0;
	SilenceVerdict verdict = SILENCE_HARMLESS;

	if (silent_ns >= GIVE_UP_NS)
		verdict = SILENCE_GIVE_UP;
	else if (nodes.len == 0 && silent_ns >= NOTICED_NS)
		verdict = ask_raft(address, silent_ns);
	else if (silent_ns >= ASK_OTHERS_NS)
		verdict = ask_other_nodes(s, address, nodes, now_ns);
	else
		silence_end(s);
	return verdict == SILENCE_HARMLESS && silent_ns >= ADD_NOTHING_NS ? SILENCE_ADD_NOTHING : verdict;
}

bool
silence_is_stuck(Silence *s, const char *address, uint64_t now_ns)
{
	const ReplPeer *leader;
	ReplView v;

	replstate_view(&v);
	leader = v.leader != 0 ? replview_peer(&v, v.leader) : NULL;
	if (leader == NULL || leader->client_address[0] == '\0' || is_at(leader, address))
		s->deposed_ns = 0;
	else if (s->deposed_ns == 0)
		s->deposed_ns = now_ns;
	return s->deposed_ns != 0 && now_ns >= s->deposed_ns + MS_NS * STUCK_TIMEOUTS * v.election_ms;
}

void
silence_end(Silence *s)
{
	if (s->other.state != PROBE_IDLE)
		probe_end(&s->other);
}
