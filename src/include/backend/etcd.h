/*
 * etcd.h - etcd's v3 API as a service of calls (doc/etcd.md). It knows no transport.
 *
 * Programs that were written for etcd can use kvd through it. The *service* is the table of etcd's methods, and a
 * *call* is one request or stream (backend/call.h). gRPC, the JSON gateway and a follower's connection all use this
 * table, so each method exists once.
 */
#ifndef BACKEND_ETCD_H
#define BACKEND_ETCD_H

#include "backend/call.h"

extern const CallService etcd_service;

/* The setting etcd_version with 0 as its third number, as etcd names the version of a cluster and of its storage. */
const char *etcd_cluster_version(void);

#endif
