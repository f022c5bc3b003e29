/*
 * relay_silence.c - checks that another node is alive while a forwarded request waits for its answer. Runs in a
 * backend.
 *
 * A slow request and a frozen node look the same on the connection (the *relay*). A request gets the time for slow
 * work only while its node shows signs of life (rule O9). The backend at the other end reads nothing while it works,
 * so a probe asks its node on another connection.
 */
#include <stdlib.h>

#include "common/integer.h"
#include "port/clock.h"
#include "relay_internal.h"
#include "route_internal.h"

/* The time from a sign of life to the next probe, and between two probes. */
#define QUIET_NS (500 * MS_NS)

typedef struct RelaySilence {
	Silence rule;
	Probe probe;
	uint64_t heard_ns;
	/* Since when the other node owes a sign of life, or 0 if it owes none. */
	uint64_t asked_ns;
} RelaySilence;

/*
 * Takes the result of the last probe, and starts the next one when it is due. A refused connection counts as a sign of
 * life: a node that stops closes its port first, and had its backend ended, too, the relay would have been closed.
 */
static void
ask_for_sign(Relay *r, RelaySilence *s, uint64_t now_ns)
{
	ProbeState state = probe_step(&s->probe, now_ns);
	bool lives = state >= PROBE_LIVES || (state == PROBE_UNANSWERED && s->probe.refused);
	uint64_t heard_ns = lives ? now_ns : probe_heard_ns(r->address);

	if (heard_ns > s->heard_ns) {
		s->heard_ns = r->alive_ns = heard_ns;
		s->asked_ns = 0;
		probe_end(&s->probe);
	}
	if (probe_is_under_way(&s->probe) || now_ns < max_u64(s->heard_ns, s->probe.began_ns) + QUIET_NS)
		return;
	probe_begin(&s->probe, r->address, now_ns);
	s->asked_ns = s->asked_ns != 0 ? s->asked_ns : now_ns;
}

SilenceVerdict
relay_check_silence(Relay *r, uint64_t now_ns, uint64_t *silent_ns)
{
	RelaySilence *s = r->silence;
	uint64_t since_ns;

	*silent_ns = 0;
	if (s == NULL) {
		s = r->silence = calloc(1, sizeof *s);
		/* Without memory for checking the silence, the deadline still ends the wait. */
		if (s == NULL)
			return SILENCE_HARMLESS;
		s->heard_ns = now_ns;
	}
	ask_for_sign(r, s, now_ns);
	since_ns = s->asked_ns != 0 ? s->asked_ns : now_ns;
	*silent_ns = now_ns - since_ns;
	/* If the other node no longer leads, only its answers count as signs of life. */
	if (r->nodes.len == 0 && relay_leader(r) == RELAY_OTHER_LEADER)
		since_ns = r->heard_ns;
	return silence_check(&s->rule, r->address, slice_buf(&r->nodes), since_ns, now_ns);
}

bool
relay_is_probing(const Relay *r)
{
	return r->silence != NULL &&
		   (probe_is_under_way(&r->silence->probe) || probe_is_under_way(&r->silence->rule.other));
}

void
relay_end_silence(Relay *r)
{
	if (r->silence == NULL)
		return;
	silence_end(&r->silence->rule);
	probe_end(&r->silence->probe);
	free(r->silence);
	r->silence = NULL;
}
