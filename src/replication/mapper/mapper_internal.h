/*
 * mapper_internal.h - what the files of the map of shards share.
 *
 * The map says which shard owns which keys. The coordinator shard ("home" in the code) has the authoritative copy. On
 * each shard's leader, the *mapper* process reports to it and stores newer maps. Backends, which serve requests, call
 * these functions too. A *claim* is a node's assertion that it is a certain shard. It is checked, because a restored
 * copy must not serve while its original does. README.md lists the files.
 */
#ifndef REPLICATION_MAPPER_INTERNAL_H
#define REPLICATION_MAPPER_INTERNAL_H

#include "common/proto.h"
#include "common/sha256.h"
#include "port/clock.h"
#include "replication/claim.h"
#include "replication/first_start.h"
#include "replication/mapper.h"
#include "replication/replstate.h"
#include "replication/shard_link.h"
#include "shard/joins.h"
#include "shard/rejoin.h"
#include "shard/spread_rules.h"

#define MAPPER_TIMEOUT_MS 5000

/* ---- slots_survey.c: ask all nodes, if a backend waits for that */

void slots_answer_backends(void);

/* ---- map_call.c: SHARD_MAP with this action, as link_request() */
#define MAP_CALL_HEAD 8 /* action, flags, two times 0, u32 deadline */
KV_CHECK Status map_call(ShardLink *l, Slice addresses, ProtoMapAction action, Slice payload, Slice *answer);

/*
 * ---- coordinator_log.c: other keys of the system keyspace, as map_load() and map_store(). Version 0: the key is
 * absent.
 */
KV_CHECK Status system_key_load(Slice key, Buf *value, uint64_t *version);
KV_CHECK Status system_key_store(uint32_t generation, Slice key, Slice value, uint64_t version,
								 int timeout_ms);

/* ---- own_nodes.c */
/*
 * Where clients reach the nodes of this shard: HOST:PORT, separated by commas, the leader first. `known`: what the map
 * says; it stays where the nodes do not know better, and names stay names.
 */
KV_CHECK Status own_nodes(Slice known, Buf *out);
/* CoordinatorShard.down for these addresses of this shard. */
uint8_t own_nodes_down(Slice addresses);
/* Is one of these the address of a node of this shard? No node is asked. */
bool own_nodes_are_among(Slice addresses);

/* ---- claim.c: the mapper */
/*
 * Leader of shard `id`: check the claim if that is due. claim_state() has the result. BUSY: it is not known yet.
 * STARTING: the shard is lost, which this check or the next one logs.
 */
KV_CHECK Status claim_check(uint32_t generation, uint16_t id);
/* A node that does not lead leaves the check to its leader. */
KV_CHECK Status claim_follow(void);
/* The map does not list this shard. STARTING: it has ranges all the same, and so serves nothing from now on. */
KV_CHECK Status claim_check_unlisted(void);
/* A backend, before it makes this server a shard that has to rejoin the others. */
KV_CHECK Status claim_begin_rejoin(void);

/* ---- first_start.c: any process of a leader. `own` is the map of shard `id`. STARTING: that shard is lost. */
#define LOST_REASON "has run before, but its data directory is new"
#define LOST_TEXT "this shard " LOST_REASON
#define LOST_ADVICE                                                                                          \
	"Bring back the old directory, or restore a backup. To continue without its data, "                      \
	"remove " CLAIM_COPY_FILE " in the new directory of its leader"
typedef struct Reporter {
	uint16_t id;
	uint64_t version; /* of the map that it has stored, or 0 if it only asks for the map */
	bool is_noted;    /* first_start_is_noted() by that map */
} Reporter;
FirstStart first_start_of(const Coordinator *own, uint16_t id);
bool first_start_waits(FirstStart state);
/* Appends the first map of a shard that is founded from the list `shards`. */
KV_CHECK Status first_start_encode_map(const ShardMap *m, Buf *out);
/* The home takes a report, with Reporter.version. Returns whether h has to be stored as a new version. */
bool first_start_note(Coordinator *h, uint16_t id, uint64_t version);
/* Has a home noted in h that this shard has run? */
bool first_start_is_noted(const Coordinator *h, uint16_t id);
/* The operator has restored this shard, or has accepted its loss. REQUIRES `id` in the map. */
void first_start_accept(Coordinator *own, uint16_t id);
bool first_start_shows_loss(const Coordinator *own, uint16_t id, const Coordinator *other);
/* Call these before a map or a report of another shard is used. `version` is that of map_load(). */
KV_CHECK Status first_start_compare(uint32_t generation, uint16_t id, const Coordinator *other);
KV_CHECK Status first_start_check_report(Coordinator *own, uint64_t version, const Reporter *from);
/* The mapper asks the other shards, if the directory is new. BUSY: it has to wait for one. */
KV_CHECK Status first_start_ask(uint32_t generation, uint16_t id, const Coordinator *own);

/* ---- original.c */
typedef struct OriginalSearch {
	const ShardInfo *shard; /* this one */
	bool restored;          /* the original may run although the map lists this node */
	/* the result, of all calls so far */
	bool found, unsure;
	char address[MEMBERSHIP_ADDRESS_MAX + 1], why[STATUS_DETAIL_MAX / 2];
} OriginalSearch;
void original_search(OriginalSearch *search, Slice addresses);
/* BUSY, with what to do about a search that is `unsure`. */
KV_CHECK Status original_refuse_unsure(const OriginalSearch *search);
/* claim.c: the search has found the original, so this node serves nothing from now on. */
KV_CHECK Status claim_become_copy(const OriginalSearch *search);

/* ---- readdress.c */
/* Does shard_addresses have a value that has not counted yet? */
KV_CHECK Status readdress_is_due(bool *due);
/* If so, put its addresses into h. */
KV_CHECK Status readdress_map(Coordinator *h);
/* Has readdress_map() given each shard of the map other addresses? */
bool readdress_moves_all(const Coordinator *stored, const Coordinator *readdressed);
KV_CHECK Status readdress_done(void);
/* The shards that the setting names, while it is due. They last until the next call, and their ids mean nothing. */
KV_CHECK Status readdress_list(const ShardInfo **shards, size_t *n);

/* ---- unconfirmed.c */
bool unconfirmed_can_be_noted(void);
bool unconfirmed_is_noted(const Coordinator *h, uint16_t id);
/* Call it also for each map of another shard before storing it, so that this shard keeps its own note. */
void unconfirmed_note(Coordinator *h, uint16_t id, bool unconfirmed);
/* The mapper tells the backends. unconfirmed_load() does so by the note and the file, and restores the file. */
void unconfirmed_set(bool unconfirmed);
KV_CHECK Status unconfirmed_load(const Coordinator *own, uint16_t id);

/* ---- rejoin_coordinator.c */
KV_CHECK Status rejoin_load_skipped(SkippedVersions *out);
KV_CHECK Status rejoin_store_skipped(SkippedVersions skipped);
/* BUSY: the other shard must keep its map and its rules, until the home has taken them. */
KV_CHECK Status rejoin_check_shard(const Coordinator *own, const ShardInfo *s, bool *answers);
KV_CHECK Status rejoin_check_report(const Coordinator *own, const Reporter *from);
/* Before `news` replaces this shard's map: if it lacks moves or shards, the home gets `own`. Not OK: keep `own`. */
KV_CHECK Status rejoin_offer_map(const Coordinator *own, const Coordinator *news);
/* A backend of the home. BUSY: the offer was taken. */
KV_CHECK Status rejoin_take_offer(uint32_t generation, const Coordinator *own, uint64_t version,
								  Coordinator *offer, int timeout_ms);

/* ---- rejoin.c: the mapper. Asks, decides and acts once. BUSY: the verdict is REJOIN_WAIT, and the detail says why. */
KV_CHECK Status rejoin_round(uint32_t generation, const Coordinator *own, uint16_t id, bool is_serving,
							 RejoinVerdict *verdict);

/* ---- rejoin_ranges.c */
/* A backend, for a home that asks: `h` gets the ranges that this shard has given to it by moves that `h` lacks. */
KV_CHECK Status rejoin_add_given_ranges(Coordinator *h);
/* Make the table agree with the plan, and make moves out of this shard begin again. */
KV_CHECK Status rejoin_ranges(uint32_t generation, const RejoinPlan *plan, bool is_empty, uint64_t others);

/* ---- rejoin_plain.c: a server that is no shard */
/* Fails with NOT_FOUND. is_report: the other shard does not merely ask for a map. */
KV_CHECK Status rejoin_note_dispute(bool is_report);
KV_CHECK Status rejoin_request(const MapRequest *q, int timeout_ms, Buf *text);

/* ---- emptied.c */
/* Appends the first `most` emptied ranges of this shard, as people read them, and counts all. */
KV_CHECK Status emptied_describe(uint32_t most, Buf *text, uint32_t *count);
/* BAD_REQUEST: the notes of this shard would be lost with it. */
KV_CHECK Status emptied_check_removal(const ShardInfo *s);
/* The home has the shard q->name, or all, dismiss the emptied ranges between q->what and q->more. */
KV_CHECK Status emptied_request(const MapRequest *q, Buf *text);

/* ---- tables.c: as table_ask(), of whichever shard answers there. */
KV_CHECK Status table_ask_at(Slice addresses, ShardTable *out);

/* ---- kept_copies.c */
/* The mapper deletes the copies that are no longer needed. */
KV_CHECK Status kept_clean_up(uint32_t generation, const Coordinator *h);
/* Does the table have a kept copy of some of these places? */
bool kept_is_in(const Ownership *o, const Cut *start, const Cut *end);
/* The mapper. BUSY: a move of these places to this shard would wipe a copy that is still needed. */
KV_CHECK Status kept_check_return(const Coordinator *h, const Cut *start, const Cut *end);
/* The home. BAD_REQUEST: this shard has no ranges, but a copy that is still needed. */
KV_CHECK Status kept_check_removal(const Coordinator *h, const ShardInfo *s);

/* ---- announce.c: the home's mapper */
void announce_begin(void);
KV_CHECK Status announce_to(const ShardInfo *s, Slice map);
/* After announce_begin(): send h to the shards that have not got it yet. */
KV_CHECK Status announce_map(const Coordinator *h);

/* ---- report.c */
#define REPORT_HEAD 20
/*
 * What the home has to know of this shard and h, this node's map, does not tell. is_first: also what h has, because a
 * rejoin or shard_addresses may have put into it what the home's map lacks.
 */
KV_CHECK Status report_make(const Coordinator *h, bool is_first, Buf *out);
/* mapper.c: the next report is such a first one. */
void mapper_report_again(void);
/* Get the map of another shard. */
KV_CHECK Status report_ask_for_map(const ShardInfo *other, uint16_t self, Coordinator *out);
/* If the server at this address of a shard is no shard, it refuses writes for a while (rejoin_plain.c). */
void report_to_plain_server(const Coordinator *h, Slice address);

/* ---- databases.c: the home. BAD_REQUEST: these shards cannot divide the databases 1 to 15. */
KV_CHECK Status databases_check_division(const Coordinator *h);
KV_CHECK Status databases_check_move(const Coordinator *h, const MapRequest *q);
KV_CHECK Status databases_check_new_shard(const Coordinator *h, Slice name, Slice addresses);

/* ---- sessions.c: what map_sessions() says at another shard */
KV_CHECK Status sessions_left(Slice addresses, uint64_t *open, uint64_t *left_ms);

/* ---- shared_copy.c */
#define SHARED_STAMP_SIZE (8 + SHA256_SIZE)
/* Zero-initialise; free with shared_free(). */
typedef struct SharedState {
	SharedVersion version;
	uint8_t stamp[SHARED_STAMP_SIZE];
	Buf users, rules, limits; /* of another shard, each is empty if it is not to be taken */
} SharedState;
void shared_free(SharedState *s);
KV_CHECK Status shared_load(const Coordinator *h, SharedState *out);
/* An older release tells no version, so out->version stays as it is then. */
KV_CHECK Status shared_ask(ShardLink *l, Slice addresses, const SharedState *own, SharedState *out);
KV_CHECK Status shared_take(uint32_t generation, const SharedState *own, const SharedState *theirs);
/* The mapper takes the state of shard `from` if it is newer. *is_current: nothing is left to take. */
KV_CHECK Status shared_follow(ShardLink *l, uint32_t generation, const Coordinator *h, const ShardInfo *from,
							  bool *is_current);
/* The home's mapper takes the state of a shard that is ahead, and stamps what has changed. */
KV_CHECK Status shared_lead(uint32_t generation, const Coordinator *h);

/* ---- shared_await.c */
/* BAD_REQUEST: this shard cannot store spread rules yet. */
KV_CHECK Status rules_check_level(void);
/* Stores the time of a change of the rules, so that it gets a stamp even if it is undone at once. */
KV_CHECK Status shared_note_change(void);
/* The home's spread_store(). STARTING: as map_may_change_shared(). */
KV_CHECK Status rules_store(const SpreadRules *before, const SpreadRules *rules);
/* Appends the rules. BAD_REQUEST: this shard is below level 6. */
KV_CHECK Status map_rules(Buf *out);
/* The home waits some seconds until one shard, or each, has its rules. BAD_REQUEST: a shard is below level 6. */
KV_CHECK Status rules_await_at(const ShardInfo *s);
KV_CHECK Status rules_await(const Coordinator *h);
/* Does serving depend on a rule, so that all shards need it before a move? */
bool rules_concern_serving(void);

/* ---- rules_change.c: the home. h is empty on a server that is no shard yet. */
KV_CHECK Status rules_request(const Coordinator *h, const MapRequest *q, Buf *text);

/* ---- users.c */
/* The home sends a new shard its users, and the texts of its scripts. */
KV_CHECK Status users_give(Slice addresses);
KV_CHECK Status scripts_give(Slice addresses);
/* Replace this shard's libraries of functions. If the other shard does not tell its own, that is only logged. */
KV_CHECK Status libraries_take(uint32_t generation, const ShardInfo *from);
/* Does another shard have the same users as this one? BUSY: not yet. */
KV_CHECK Status users_are_there(Slice addresses);
KV_CHECK Status users_list(Buf *out);
void users_hash(Slice list, uint8_t hash[SHA256_SIZE]);
void users_add_to_hash(Slice list, Sha256 *h);
/* Appends the list, or this shard's, unless its hash is `known`. FOREIGN: the other node has not proved itself. */
KV_CHECK Status users_put_if_unknown(Slice list, Slice known, bool proved, Buf *out);
KV_CHECK Status map_users(Slice known, bool proved, Buf *out);
/* Leader: replace the list `own` by `theirs`. */
KV_CHECK Status users_take(uint32_t generation, Slice own, Slice theirs);

/* ---- pieces.c: an estimate that reads no keys, and includes old versions. 0 if it fails. */
uint64_t range_size_here(const Cut *start, const Cut *end);

/* ---- even.c: the home. Plan moves after which each shard has its share. What asking the shards fails with. */
/* force: also cut what joins contradict. notes: gets why the shards stay uneven, and what clients may notice. */
KV_CHECK Status even_plan(Coordinator *h, bool dry_run, bool force, Buf *notes);

/* ---- gather.c: the home */
/* The mapper, while nothing moves: continue with the prefixes that are being gathered, or finish them. */
KV_CHECK Status gather_continue(void);
/* These moves of h are about to be cancelled, so the mapper must not plan them again. */
KV_CHECK Status gather_cancel(const Coordinator *h, const CoordinatorMoves *which);

/* ---- pins.c: the home. h is empty on a server that is no shard yet. */
/* map_joins() at another shard. list may be NULL. */
KV_CHECK Status joins_ask(Slice addresses, Buf *list);
KV_CHECK Status joins_collect(const Coordinator *h, Buf *list);
/* Append a prefix of a join as operators read it. */
KV_CHECK Status joins_put_family(Buf *text, const Cut *family);
/* Append both prefixes in quotes, or one if they are equal. */
KV_CHECK Status joins_put_families(Buf *text, const Join *j);
/* Give the next home all that this one knows. */
KV_CHECK Status joins_hand_over(Slice addresses);
KV_CHECK Status pins_request(const Coordinator *h, const MapRequest *q, Buf *text);

/* ---- warnings.c: the same */
/* A line for each of the first joins that a move of this range would divide. rules: those after the move. */
KV_CHECK Status warn_of_joins(const Buf *list, const SpreadRules *rules, const Cut *start, const Cut *end,
							  Buf *text);
KV_CHECK Status warnings_request(const Coordinator *h, const MapRequest *q, Buf *text);

/* ---- change.c: the home's leader. Plan, and have the moves wait for their turn. BAD_REQUEST: others are not done. */
KV_CHECK Status plan_moves(bool dry_run, bool force, int timeout_ms, Buf *text, size_t *planned);
/* Have the moves of `planned`, CoordinatorMove[], wait. Those that no longer fit the map are left out. */
KV_CHECK Status store_moves(Buf *planned, int timeout_ms);
/* The range that a request names. BAD_REQUEST. */
KV_CHECK Status take_places(const Coordinator *h, const MapRequest *q, Cut *start, Cut *end);
/* Wait some seconds until the other shards have this map. */
bool all_know(const Coordinator *h);

/* ---- give_up.c: the home's leader. q->what has the names of the lost shards, separated by commas. */
KV_CHECK Status give_up_shards(const MapRequest *q, int timeout_ms, Buf *text);

/* ---- troubles.c: the mapper */
/* Before each turn. leads: this node leads a shard. */
void troubles_watch(bool leads);
void troubles_note_failure(const char *what, const char *why);

/* ---- status.c */
/* Does a server answer at this address that is not the shard `name`? */
bool status_is_of_other(Slice address, Slice name);
/* Does the node at this address say that it is the shard `name`, and has lost that shard's data? */
bool status_says_lost(Slice address, Slice name);
/* "0-99", or keys in quotes. */
KV_CHECK Status put_range(const Coordinator *h, const Cut *start, const Cut *end, Buf *text);
/* "3 moves with about 12 MB" */
KV_CHECK Status put_moves_sum(const Coordinator *h, Buf *text);
KV_CHECK Status put_bytes(uint64_t bytes, Buf *text);
KV_CHECK Status put_moves_table(const Coordinator *h, Buf *text);

/* ---- join.c: the home's side */
/* Have the nodes of a shard that was added found it; dry_run: could they? *addresses: where clients reach them. */
KV_CHECK Status join_ask(ShardLink *l, const Coordinator *h, const ShardInfo *s, bool dry_run,
						 Buf *addresses);
/* The same for a shard of the map, which notes that it is done. */
KV_CHECK Status join_found(uint16_t id, int timeout_ms);
/* BAD_REQUEST: this shard has keys in Redis databases other than 0, so no shard can be added. */
KV_CHECK Status check_databases(void);
/* The same if clients of its nodes have selected such a database. here: so many of this node have. */
KV_CHECK Status check_database_clients(uint32_t here);
/* How a cluster that was alone goes on with others: in order if it has keys. */
KV_CHECK Status first_placement(Placement *out);

#endif
