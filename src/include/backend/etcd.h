/*
 * etcd.h - etcd's v3 API as a service of calls (doc/etcd.md). It knows no transport.
 */
#ifndef BACKEND_ETCD_H
#define BACKEND_ETCD_H

#include "backend/call.h"

extern const CallService etcd_service;

#endif
