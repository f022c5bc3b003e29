/*
 * gateway_frames.h - the frames that only a gateway and its nodes exchange. Pure.
 *
 * A gateway is a kvd without data, which forwards the requests of Redis clients on a link (backend/link_frames.h). It
 * is upgraded independently of the nodes, so these formats are public, and later releases have to serve them. A reader
 * ignores bytes after the fields that it knows. doc/dev/gateway.md has the formats, and says who trusts whom.
 */
#ifndef BACKEND_GATEWAY_FRAMES_H
#define BACKEND_GATEWAY_FRAMES_H

#include "backend/identity.h"
#include "common/shard_map.h"
#include "common/user.h"
#include "replication/membership.h"

/* The newest version of the gateway's protocol. Both ends speak the lower of their versions. */
#define GATEWAY_VERSION 1
/* The lower half of a gateway's frame ids stays below this. It bounds the table that a node keeps for the link. */
#define GATEWAY_INDEXES (UINT32_C(1) << 17)

/* The payload of FRAME_GATEWAY, with which a gateway opens a link. */
typedef struct GatewayHello {
	uint8_t version;
	/* The gateway's release, such as "0.7.0", for people. */
	Slice release;
	/* If another node leads, the receiver is to act as a proxy for that node (backend/gateway_proxy.h). */
	bool wants_proxy;
} GatewayHello;

/* The payload of FRAME_PROXY. It describes a gateway's connection as the follower sees it. */
typedef struct GatewayOrigin {
	/* The gateway is on the follower's machine; its connection to the follower is encrypted. */
	bool is_local, is_encrypted;
	/* The gateway's address, as in an Identity. */
	uint8_t family, address[16];
	/* The same address with its port, for people. It has at most 255 bytes. */
	Slice address_text;
	/* The payload of the gateway's FRAME_GATEWAY. */
	Slice hello;
} GatewayOrigin;

typedef struct GatewayMember {
	uint64_t id;
	bool votes;
	/* The address that the member advertises to clients, or "" if it is not known. */
	char address[MEMBERSHIP_ADDRESS_MAX + 1];
} GatewayMember;

#define GATEWAY_VALUES_MAX 511

/* The settings of a node that its gateways have to follow. */
typedef struct GatewaySettings {
	/* Who has to log in among the clients of this gateway. */
	UserMode login_mode;
	int64_t notify_keyspace_events, max_value_size;
	/* The setting redis_version is 7.0. */
	bool is_redis_7_0;
	int64_t slow_request_us, slow_log_length, latency_event_time;
} GatewaySettings;

/* What a node of shards adds to its status. All is zero until the node knows its shard. */
typedef struct GatewayShards {
	/* The ids of the node's shard and of the coordinator shard. */
	uint16_t own, coordinator;
	bool is_hashed;
	uint64_t map_version;
	/* The addresses of the coordinator shard's nodes, separated by commas. */
	char addresses[SHARD_ADDRESSES_MAX + 1];
} GatewayShards;

/* The payload of a node's FRAME_STATUS. It needs no login, so it says nothing about keys or users. */
typedef struct GatewayStatus {
	uint8_t version;
	uint8_t cluster_id[16];
	/* The ids of the node that answers and of its leader. `leader` is 0 if the node knows none. */
	uint64_t node, leader;
	uint64_t term;
	uint32_t election_ms;
	/* The cluster's feature level, or 0 if the node does not know it yet. */
	uint32_t level;
	/* The node leads, and takes requests now. */
	bool serves;
	bool has_shards;
	/* The link leads through a follower. */
	bool is_proxied;
	GatewaySettings settings;
	int n;
	GatewayMember member[MEMBERSHIP_NODES_MAX];
	/* This is valid with has_shards, and all zero without. */
	GatewayShards shards;
	/* This number rises with each change of users, once the node has applied it. */
	uint64_t users_version;
	/* The cluster's values (common/config_cluster.h) of the settings for a gateway's own connections and its log. */
	char cluster_values[GATEWAY_VALUES_MAX + 1];
} GatewayStatus;

/* The sender of a gateway's FRAME_REQUEST. It names no address, and its flags can only take permissions away. */
typedef struct GatewaySender {
	/* The client is on the gateway's machine; its connection to the gateway is encrypted. */
	bool is_local, is_encrypted;
	/* The user as whom the client has logged in, or "". */
	char user[USER_NAME_MAX + 1];
	/* With a user, this is its signature (backend/login.h). */
	uint8_t signature[SHA256_SIZE];
} GatewaySender;

#define GATEWAY_SENDER_MAX (1 + SHA256_SIZE + USER_NAME_MAX)

KV_CHECK Status gateway_put_hello(Buf *out, const GatewayHello *hello);
KV_CHECK Status gateway_put_origin(Buf *out, const GatewayOrigin *o);
KV_CHECK Status gateway_put_status(Buf *out, const GatewayStatus *s);
KV_CHECK Status gateway_put_sender(Buf *out, const GatewaySender *s);
/* These functions return false if the bytes are malformed. */
bool gateway_read_hello(Slice payload, GatewayHello *out);
bool gateway_read_origin(Slice payload, GatewayOrigin *out);
bool gateway_read_status(Slice payload, GatewayStatus *out);
bool gateway_read_sender(Slice bytes, GatewaySender *out);

#endif
