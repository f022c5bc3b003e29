/*
 * client_life.h - a Client is made, runs and is freed in the same way in every kind of backend.
 *
 * A Client is the state of one connection. A process serves many, at once or one after the other, and nothing of one
 * may be left for the next. my_client is the one that runs. A *seat* is its entry in the shared table of connections. A
 * *linked* client stands in for one whose socket is in another process. A request *parks* when it returns to wait.
 */
#ifndef BACKEND_CLIENT_LIFE_H
#define BACKEND_CLIENT_LIFE_H

#include "backend/client.h"

/*
 * Creates a client without a connection, a seat or a login, and makes it my_client. Returns NULL if there is no memory.
 */
Client *client_new(const Protocol *protocol);
/* Give my_client a new connection, with a number, a seat and an identity. */
void client_connect(int fd);
/*
 * Makes the linked my_client stand in for the client with this seat, number and address. `seat` is -1 if that client
 * has none on this node, and with number 0 a new number is drawn. The stand-in does not own the seat, but
 * activity_begin(-1) gives it a seat of its own. Call this again for the next such client.
 */
void client_stand_in(int seat, uint64_t number, const char *address);
/*
 * Moves my_client into a new Client of another protocol, and returns that. The old pointer becomes invalid. Returns
 * NULL, and changes nothing, if there is no memory. REQUIRES that the client has handled no request.
 */
Client *client_become(const Protocol *protocol);

/* Makes `c` the client that runs. A request that calls this has to switch back before it continues. */
void client_switch(Client *c);
/*
 * Appends what is due for a subscriber, and handles the input until it ends. Returns PARKED if the client has
 * parked, and Client.park then says what it waits for.
 */
KV_CHECK Status client_run(Client *c);

/* Give back the client's buffers that are larger than `keep` and hold nothing. */
void client_shrink(Client *c, size_t keep);
/* Release all that the client has, and close its connection last. my_client becomes no_client. */
void client_free(Client *c);
/*
 * Call client_put_last_answers() before the server closes a connection, and then send Client.out (rule O13). It does
 * nothing unless client_has_last_answers(), which says that the protocol has PoolKind.put_last_answers().
 */
bool client_has_last_answers(const Client *c);
void client_put_last_answers(Client *c);

#endif
