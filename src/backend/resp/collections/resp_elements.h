/*
 * resp_elements.h - what the commands on several types share: whole answers, scans and random elements.
 *
 * Hashes, sets and sorted sets all number their elements, by *slots*. So HSCAN, SSCAN and ZSCAN are written once, and
 * so are the commands for random elements. A RespElements supplies what differs by type. An *inline* collection is
 * small enough to be stored in one entry.
 */
#ifndef BACKEND_RESP_ELEMENTS_H
#define BACKEND_RESP_ELEMENTS_H

#include "resp_collection.h"

/* As TypeOps.each(), but by the slots of the collection's table. Those of an inline collection are its positions. */
typedef Status (*RespEachSlot)(Collection *c, uint64_t first, uint64_t n, ElementVisit visit, void *arg);

typedef struct RespElements {
	CollectionType type;
	RespEachSlot each;        /* with values or scores */
	RespEachSlot each_member; /* may leave them out */
	const char *with;         /* the option of the random command, such as "withscores"; NULL for sets */
	const char *without;      /* the option of the scan that leaves values or scores out; NULL for sets */
	/* These append the value or the score, and are NULL for sets. Their argument is the RespClient. */
	ElementVisit put_scanned, put_drawn;
} RespElements;

/* All of HSCAN, SSCAN or ZSCAN. */
KV_CHECK Status resp_scan_elements(RespClient *k, const RespRequest *r, const RespElements *of);
/* All of HRANDFIELD, SRANDMEMBER or ZRANDMEMBER. */
KV_CHECK Status resp_random_elements(RespClient *k, const RespRequest *r, const RespElements *of);

/* Visits all elements, and calls parts_forget() on the way. So the collection may be larger than memory. */
KV_CHECK Status resp_walk_elements(Collection *c, RespEachSlot each, ElementVisit visit, void *arg);
/* An ElementVisit that appends the member to the answer of a RespClient. */
KV_CHECK Status resp_put_member(void *client, const Element *e);
/* The same as a ListVisit. */
KV_CHECK Status resp_put_list_element(void *client, uint64_t index, Slice element);
/* Ends a STORE command: saves what resp_replace() gave, and answers its size. An empty result deletes the key. */
KV_CHECK Status resp_answer_stored(RespClient *k, Collection *result, Cause cause);
/* All of HDEL or SREM. */
KV_CHECK Status resp_remove_fields(RespClient *k, const RespRequest *r, CollectionType type, Cause cause);

/* ---- resp_cmd_hash.c */
/* Answers the value of each field, or null. */
KV_CHECK Status resp_put_field_values(RespClient *k, Collection *c, const Slice *field, int n);
/* Checks the words "FIELDS numfields field ...", which follow the key and end the request. */
KV_CHECK Status resp_check_field_list(const RespRequest *r);

#endif
