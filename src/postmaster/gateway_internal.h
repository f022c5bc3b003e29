/*
 * gateway_internal.h - the start of kvd --gateway, which is one process without a postmaster or a data directory.
 */
#ifndef POSTMASTER_GATEWAY_INTERNAL_H
#define POSTMASTER_GATEWAY_INTERNAL_H

#include "backend/gateway.h"

/* Returns USAGE if the URI is not one of a gateway. The text quotes no part of it that could be a password. */
KV_CHECK Status gateway_read_uri(const char *uri, GatewayTarget *out);
/* Serves clients for the cluster at `uri` until a signal stops it. The settings of the command line are already set. */
KV_CHECK Status gateway_run(const char *uri);

#endif
