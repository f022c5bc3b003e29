/*
 * resp_programs.h - the connections behind gateways, for the commands that list and close connections
 * (backend/reported.h).
 */
#ifndef BACKEND_RESP_PROGRAMS_H
#define BACKEND_RESP_PROGRAMS_H

#include "backend/connections.h"
#include "resp_commands.h"

/*
 * These two ask the leader for the connections behind gateways, or have it close those that match the filters of
 * CLIENT KILL, which waits for their gateways. Without a leader, and inside a transaction, *out stays empty.
 * They may return an interruption. out->listed is valid until the client's next request.
 */
KV_CHECK Status resp_programs_list(RespClient *k, BehindGateways *out);
KV_CHECK Status resp_programs_kill(RespClient *k, const Slice *filters, size_t n, BehindGateways *out);
/* Marks the reported connections that match, but not those of the gateway whose client has the id `asker`. */
KV_CHECK Status resp_client_kill_reported(const Slice *filters, size_t n, uint64_t asker, BehindGateways *out,
										  KillMarks *marks);

/* At the leader, drops the connections that this stand-in has reported, and ends a wait for closes. */
void resp_programs_end(RespClient *k);

#endif
