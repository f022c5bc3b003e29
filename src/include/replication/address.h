/*
 * address.h - "host:port" texts: what this node tells others to reach it by.
 */
#ifndef REPLICATION_ADDRESS_H
#define REPLICATION_ADDRESS_H

#include <stdbool.h>
#include <stdint.h>

#include "replication/membership.h"

/* "host:port", "[v6]:port"; host alone takes default_port (0: then a port is needed). BAD_SETTING. */
KV_CHECK Status address_split(const char *text, uint16_t default_port, char host[MEMBERSHIP_ADDRESS_MAX + 1],
							  uint16_t *port);
/* The same host at another port. False: the text is no address. */
bool address_at_port(const char *text, uint16_t port, char out[MEMBERSHIP_ADDRESS_MAX + 1]);
/*
 * By the settings: peer_address "" without peer_port. client_address "" without TCP. A wildcard is advertised as
 * 127.0.0.1; the postmaster warns of that when it starts. BAD_SETTING names the setting.
 */
KV_CHECK Status address_of_self(char peer_address[MEMBERSHIP_ADDRESS_MAX + 1],
								char client_address[MEMBERSHIP_ADDRESS_MAX + 1]);

/* Nobody said where other nodes reach this one: it listens everywhere, and peer_advertise_address is not set. */
bool address_is_guess(void);

/* The address that the setting cluster_members has for a name; "": none. What is malformed there names nobody. */
void address_listed(const char *list, const char *name, char out[MEMBERSHIP_ADDRESS_MAX + 1]);
/* False: listen_addresses is empty, so this server has only a Unix socket. */
bool address_has_tcp(void);
/* The port at which this node listens for clients. */
uint16_t address_own_port(void);

#endif
