/*
 * relay_login.c - a node that passes requests on tells the other one for whom: the other one judges them.
 *
 * It does so where the cluster has users, or the other node asks for a login. Without a secret nothing can be proved.
 * Then the other node takes this one for an anonymous client, and only narrows its permissions to the named user's.
 */
#include "backend/relay.h"
#include "backend/users.h"
#include "port/node_proof.h"
#include "storage/kvstore.h"

#define WHO_SIZE 24 /* cluster id and incarnation */

Status
relay_serves(void)
{
	return users_in_use() && users_ask_login(identity()) ? users_refuse() : ST_OK;
}

/* True also when the other node refuses: it says to each request why. */
static bool
prove(Relay *r, const RelayKind *kind, uint64_t deadline_ns)
{
	static const uint8_t who[PROTO_AUTH_HEAD] = { 0, PROTO_AUTH_NODE };
	uint8_t ask[NODE_PROOF_ASK_SIZE], read[NODE_PROOF_READ_SIZE], other[WHO_SIZE];
	NodeProofAsk a;
	Slice answer;

	if (!kind->ask(r, slice_of(who, sizeof who), &answer, deadline_ns))
		return false;
	if (answer.len != sizeof other)
		return true;
	memcpy(other, answer.data, sizeof other);
	if (node_proof_ask(&a, other, kvstore_control()->node_incarnation, get_u64(other + 16), ask) != ST_OK ||
		!kind->ask(r, slice_of(ask, sizeof ask), &answer, deadline_ns))
		return false;
	if (answer.data == NULL || node_proof_read(&a, answer, read) != ST_OK)
		return true;
	if (!kind->ask(r, slice_of(read, sizeof read), &answer, deadline_ns))
		return false;
	r->proved = answer.data != NULL;
	return true;
}

_Static_assert(PROTO_AUTH_HEAD + IDENTITY_MAX <= RELAY_SPOKEN_MAX, "room for who asks");

size_t
relay_put_client(const Identity *who, uint8_t out[RELAY_SPOKEN_MAX])
{
	size_t n = strlen(who->user);
	uint8_t *credential = out + PROTO_AUTH_HEAD + IDENTITY_HEAD + n;

	memcpy(out, (uint8_t[PROTO_AUTH_HEAD]){ RELAY_SPEAK_STEP, PROTO_AUTH_NODE }, PROTO_AUTH_HEAD);
	out[PROTO_AUTH_HEAD] =
		(uint8_t) ((who->loopback ? PROTO_AUTH_NEAR : 0) | (who->tls ? PROTO_AUTH_ENCRYPTED : 0));
	out[PROTO_AUTH_HEAD + 1] = who->family;
	memcpy(out + PROTO_AUTH_HEAD + 2, who->address, sizeof who->address);
	memcpy(out + PROTO_AUTH_HEAD + IDENTITY_HEAD, who->user, n);
	credential[0] = 0;
	credential[1] = (uint8_t) who->credential.kind;
	memcpy(credential + 2, who->credential.id, sizeof who->credential.id);
	return PROTO_AUTH_HEAD + IDENTITY_HEAD + n + IDENTITY_CREDENTIAL;
}

/* A node of an older release refuses the credential. It is then told the rest. */
static bool
tell_client(Relay *r, const RelayKind *kind, Slice client, uint64_t deadline_ns)
{
	Slice answer;

	if (!kind->ask(r, client, &answer, deadline_ns))
		return false;
	if (answer.data != NULL)
		return true;
	client.len -= IDENTITY_CREDENTIAL;
	return kind->ask(r, client, &answer, deadline_ns) && answer.data != NULL;
}

bool
relay_speak(Relay *r, const RelayKind *kind, bool fresh, bool asked, uint64_t deadline_ns)
{
	uint8_t client[RELAY_SPOKEN_MAX];
	size_t n = relay_put_client(identity(), client);
	Slice answer;

	if (fresh) {
		r->proved = false;
		r->spoken_len = 0;
	}
	if ((!asked && !users_in_use() && r->spoken_len == 0) ||
		(!secret_known() && identity()->user[0] == '\0' && r->spoken_len == 0) ||
		(n == r->spoken_len && memcmp(client, r->spoken, n) == 0))
		return true;
	/* A connection that was kept may be older than peer_tls, so after a refusal a new one is tried. */
	if (!r->proved && secret_known() && (!prove(r, kind, deadline_ns) || (!r->proved && !fresh)))
		return false;
	memcpy(r->spoken, client, n); /* when it was refused, too: asking again changes nothing */
	r->spoken_len = n;
	if (r->proved)
		return tell_client(r, kind, slice_of(client, n), deadline_ns);
	/* After a refusal a new connection stays anonymous, but an older one might keep the previous user's name. */
	return kind->ask(r, slice_of(client, n), &answer, deadline_ns) && (answer.data != NULL || fresh);
}
