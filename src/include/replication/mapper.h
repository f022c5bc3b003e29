/*
 * mapper.h - stores, changes and distributes the shard map (shard/coordinator.h).
 *
 * The coordinator shard, called "home" in the code, keeps the authoritative map of which shard owns which keys. It
 * changes the map by conditional writes. Every shard has the map under a system key in its own log, so all its nodes
 * have it.
 *
 * The *mapper* process of each shard's leader reports the shard's ranges and addresses to the coordinator, and gets
 * the newest map in return. The coordinator's mapper also lets moves begin. Requests for changes go to the
 * coordinator's leader (backend/kv/cmd_shard_map.c).
 */
#ifndef REPLICATION_MAPPER_H
#define REPLICATION_MAPPER_H

#include "common/checklist.h"
#include "replication/membership.h"
#include "shard/coordinator.h"
#include "storage/kvstore.h"

/* ---- the map in this shard's log: coordinator_log.c. REQUIRES no read under way */
/* The newest that this node has applied. *version: for map_store(). NOT_FOUND: there is none; h is empty. */
KV_CHECK Status map_load(Coordinator *h, uint64_t *version);
/*
 * Leader: store it if none was stored since `version` (0: there was none). CONDITION_FAILED; else as kvstore_write().
 */
KV_CHECK Status map_store(uint32_t generation, const Coordinator *h, uint64_t version, int timeout_ms);
/* Any process: what people want of a move that is under way, as far as this node has heard. */
typedef enum MapWish {
	MAP_GO_ON,
	MAP_REST, /* until they let moves go on */
	MAP_END   /* if it still can */
} MapWish;
MapWish map_wish(uint64_t move);
/* Is this shard the home by this map? Then its map is the true one. */
bool map_is_coordinator(const Coordinator *h);
/* This shard's id; 0: it is not founded. */
uint16_t map_self(void);
/* A change of h. *changed false: nothing is to be stored. What it fails with map_change() does. */
typedef Status (*MapChange)(Coordinator *h, void *arg, bool *changed);
/*
 * Leader of the home: have the newest map changed and stored with its next version. `change` may be called again. h:
 * what is there now, to be freed in any case. BUSY: another shard is the home.
 */
KV_CHECK Status map_change(Coordinator *h, MapChange change, void *arg, int timeout_ms);

/* ---- mapper.c: the process. One turn */
KV_CHECK Status mapper_step(uint64_t *nap_us);
/* Ask the home soon: somebody knows something newer than this node's map. Cheap, any process. */
void mapper_hurry(void);

/* ---- report.c: the leader of a shard tells the home about it */
/*
 * The home's side. *news: the map in bytes if the shard has an older one, else empty. Another shard than the home only
 * gives news. BAD_REQUEST.
 */
KV_CHECK Status map_take_report(Slice report, int timeout_ms, Buf *news);
/* Does this report only ask a new shard for its map? It answers before its claim holds, which waits for the others. */
bool map_is_asked_at_first_start(Slice report);

/* ---- announce.c: leader. Store the map that a home with new addresses has sent, if it is newer. BAD_REQUEST. */
KV_CHECK Status map_take_announcement(Slice map, int timeout_ms);

/* ---- readdress.c: is the setting shard_addresses a list of shards? BAD_SETTING. */
KV_CHECK Status readdress_check_setting(void);

/* ---- shared_copy.c: users, the login mode, size limits and spread rules */
/* Leader: the answer to SHARED. FOREIGN: the other node has not proved itself, and would need the users. */
KV_CHECK Status map_shared(Slice request, bool proved, Buf *out);
/* Leader: the answer to USERS, RULES or LIMITS. BUSY: this is a restored home, whose state may be outdated. */
KV_CHECK Status map_shared_part(uint8_t action, Slice request, bool proved, Buf *out);
/* Call it before each change of them. STARTING: this is a restored home, and other shards may have newer ones. */
KV_CHECK Status map_may_change_shared(void);
/* The time that such a change has to store in SHARED_CHANGE_KEY. */
KV_CHECK Status map_shared_change_time(uint64_t *ms);
/* Leader: the answer to LIBRARIES, which is the list of their keys. FOREIGN: it is not for this client. */
KV_CHECK Status map_libraries(bool proved, Buf *out);

/* shared_await.c: the home gives the others a second to copy its size limits, so that they outlast its loss. */
void map_await_limits(void);

/* ---- tables.c */
/* Which members of a shard lack its newest table. Between nodes: never renumber. */
typedef enum MemberLack { LACK_NONE, LACK_DOWN_VOTER, LACK_MEMBER } MemberLack;
typedef struct ShardTable {
	Ownership table;
	uint64_t version; /* that the shard has reached */
	MemberLack lack;
	char member[MEMBERSHIP_NAME_MAX + 1]; /* one of them */
} ShardTable;
/* Leader: the answer to TABLE. */
KV_CHECK Status map_table(Buf *out);
/* Ask a shard for that table. */
struct Ownership;
KV_CHECK Status map_ask_ranges(const ShardInfo *s, struct Ownership *out);
/* BAD_REQUEST: that shard runs an older release. */
KV_CHECK Status table_ask(const ShardInfo *s, ShardTable *out);

/* ---- raise_versions.c: leader */
/* The version that this shard has reached. */
uint64_t map_own_version(void);
/* This shard takes ranges whose last versions nobody knows. others: the highest version of another shard. */
KV_CHECK Status map_raise_versions(uint32_t generation, const Coordinator *h, uint64_t others);
/* This shard went back in time. It raises its versions unless they are far above `others` already. */
KV_CHECK Status map_overtake_versions(uint32_t generation, uint64_t others);

/* ---- emptied.c: leader */
/* Log and store that a recovery leaves this range empty. */
KV_CHECK Status map_note_emptied(uint32_t generation, const Coordinator *h, const Cut *start, const Cut *end);
/* The answer to EMPTIED. */
KV_CHECK Status map_dismiss_emptied(Slice request, Buf *out);

/* ---- users.c */
/* Leader of a new shard: store the home's users, or some of its scripts. BAD_REQUEST. */
KV_CHECK Status map_take_given(Slice list, int timeout_ms);
/* May several shards have users? Not without a secret: they would not tell each other, and no range could move. */
KV_CHECK Status map_may_have_users(void);

/* ---- give_up.c: leader. End the moves with shards that the home gives up, and append this shard's table. */
KV_CHECK Status map_part_with(Slice request, int timeout_ms, Buf *out);

/* ---- findings.c: the losses and lasting outages among shards that this node knows of. REQUIRES no read under way. */
KV_CHECK Status map_findings(ChecklistReport report, void *arg);
/* As a table, for kvctl doctor. */
KV_CHECK Status map_show_findings(Buf *text);

/* ---- sessions.c */
/* Leader: how many sessions of clients are open here (u64), and in how many ms the last one ends (u64). */
KV_CHECK Status map_sessions(Buf *out);

/* ---- pieces.c: what this shard has, cut into pieces that can move. BAD_REQUEST: it is not one of several. */
KV_CHECK Status map_pieces(Slice request, bool has_rules, Buf *out);
/* A sample of this shard's ordered keys in one database. It also works on a server without shards. */
KV_CHECK Status map_sample(Slice request, Buf *out);

/* ---- survey.c: appends how many more bytes this node's disk takes, as u64. */
KV_CHECK Status map_room(Buf *out);

/* ---- pins.c: leader. Store the given joins (shard/joins.h), and append all. BAD_REQUEST: not at feature level 5. */
KV_CHECK Status map_joins(Slice given, bool is_current, int timeout_ms, Buf *out);

/* ---- join.c: the leader of an empty cluster founds it as a shard */
/*
 * The request says which shard, and has the map. BAD_REQUEST: it cannot become one, and why. Appends where
 * clients reach its nodes, the leader first.
 */
KV_CHECK Status map_join(Slice request, int timeout_ms, Buf *addresses);

/* What a shard that is founded by its settings stores as its first map. */
KV_CHECK Status map_encode_first(const ShardMap *m, Buf *out);

/* Does this shard have keys in Redis databases other than 0? REQUIRES no read under way. */
KV_CHECK Status map_has_database_keys(bool *any);

/* ---- change.c: what people ask the home for */
typedef struct MapRequest {
	uint8_t action; /* ProtoMapAction */
	bool dry_run;
	bool is_admin;             /* others see no keys */
	uint32_t database_clients; /* of this node: they have selected a Redis database other than 0 */
	Slice name, what, more;    /* as the action has them (doc/dev/protocol.md) */
} MapRequest;
/* Leader of the home. Appends a sentence, or a table, about what was done. BAD_REQUEST: refused, with the reason. */
KV_CHECK Status map_request(const MapRequest *q, int timeout_ms, Buf *text);
/* Any node: the tables "rules" and "refusals" of SHOW. The second asks all nodes. REQUIRES no read under way. */
KV_CHECK Status map_show_rules(Buf *text);
KV_CHECK Status map_show_refusals(bool with_keys, Buf *text);
/* Any node: tables of shards and moves, as it knows them (doc/dev/protocol.md). */
KV_CHECK Status map_status(Buf *text);

#endif
