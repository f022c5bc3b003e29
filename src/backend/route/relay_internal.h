/*
 * relay_internal.h - the steps that open a relay. relay_dial.c takes them one at a time; other files sleep for each.
 *
 * A *relay* is a connection on which this node forwards one client's requests to another node. Some callers may block
 * while it opens, and others may not. So the greeting is divided into steps that both can drive. A *speech* is the
 * exchange in which this node proves that it belongs to the cluster, and names the user for whom it speaks.
 */
#ifndef BACKEND_ROUTE_RELAY_INTERNAL_H
#define BACKEND_ROUTE_RELAY_INTERNAL_H

#include "backend/relay.h"
#include "port/node_proof.h"
#include "silence.h"

/* ---- relay.c */

/* As route_leader_address(), for the one of its two addresses whose turn it is. */
bool relay_leader_address(char out[MEMBERSHIP_ADDRESS_MAX + 1]);
void relay_switch_leader_address(void);
/* The other node has accepted the greeting. */
void relay_note_accepted(Relay *r);
/* The greeting of a new connection has failed. Call it before that is closed. */
void relay_note_rejected(Relay *r);

/* ---- relay_login.c. Questions and answers are those of RelayKind.ask(). */

typedef enum SpeechStep {
	SPEECH_DONE,
	SPEECH_FAILED,
	SPEECH_ASKS_WHO,
	SPEECH_PROVES,
	SPEECH_CONFIRMS,
	SPEECH_NAMES,
	SPEECH_NAMES_BRIEFLY
} SpeechStep;

/* The state of relay_speak(). In each step after SPEECH_FAILED, the question has to be asked. */
typedef struct Speech {
	SpeechStep step;
	Slice question;
	bool fresh;
	NodeProofAsk proof;
	uint8_t bytes[NODE_PROOF_ASK_SIZE];
} Speech;

void speech_begin(Relay *r, Speech *s, bool fresh, bool asked);
void speech_take(Relay *r, Speech *s, Slice answer);
Slice relay_who_question(void);
/* Nobody has named a direct address, so a server of another cluster may listen there. */
bool relay_is_own_cluster(Slice who);

/* ---- relay_silence.c */

/* No byte has come since the last call. It raises Relay.alive_ns. *silent_ns: how long a sign of life is overdue. */
SilenceVerdict relay_check_silence(Relay *r, uint64_t now_ns, uint64_t *silent_ns);
/* Is a probe under way? Then the next check has to come soon. */
bool relay_is_probing(const Relay *r);
/* Bytes have come, or nobody waits for them any more. */
void relay_end_silence(Relay *r);

/* ---- relay_cutoff.c */

Slice relay_clock_question(void);
/* False: the other node has to be told again for whom this one speaks. */
bool relay_take_clock(Relay *r, Slice answer);

/* ---- relay_binary.c */

KV_CHECK Status relay_binary_put(Buf *out, ProtoCommand command, Slice payload);
KV_CHECK Status relay_binary_put_hello(Buf *out);
/* False: it is a refusal. *asked: the other node wants a login. */
bool relay_binary_take_hello(Relay *r, const ProtoHeader *h, Slice answer, bool *asked);

#endif
