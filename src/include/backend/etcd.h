/*
 * etcd.h - etcd's v3 API as a service of calls (doc/etcd.md). It knows no transport.
 */
#ifndef BACKEND_ETCD_H
#define BACKEND_ETCD_H

#include "backend/call.h"

extern const CallService etcd_service;

/* The setting etcd_version with 0 as its third number, as etcd names the version of a cluster and of its storage. */
const char *etcd_cluster_version(void);

#endif
