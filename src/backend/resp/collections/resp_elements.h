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

/*
 * Visits the elements in n slots from `first` on. A slot is an element's position in the collection's table, or in the
 * collection itself if that is stored inline. In a sorted set it is the rank.
 */
typedef Status (*RespEachSlot)(Collection *c, uint64_t first, uint64_t n, ElementVisit visit, void *arg);

/* Visits the element in a row from op_collection_each_row(). */
typedef Status (*RespVisitRow)(Collection *c, Slice name, Slice part, ElementVisit visit, void *arg);

typedef struct RespElements {
	CollectionType type;
	/* This visits elements with their values or scores. */
	RespEachSlot each;
	/* This visits elements, and may leave out their values or scores. */
	RespEachSlot each_member;
	/* These do the same for a scan by names. They are NULL for sets. */
	RespVisitRow visit_row, visit_name_in_row;
	/* The option that adds values or scores to random elements, such as "withscores". It is NULL for sets. */
	const char *with;
	/* The option that leaves values or scores out of a scan, such as "novalues". It is NULL for sets. */
	const char *without;
	/*
	 * These append an element's value or score, in a scan and for a random element. Their argument is the RespClient.
	 * They are NULL for sets.
	 */
	ElementVisit put_scanned, put_drawn;
} RespElements;

/* Runs HSCAN, SSCAN or ZSCAN, and appends the answer. */
KV_CHECK Status resp_scan_elements(RespClient *k, const RespRequest *r, const RespElements *of);
/* Runs HRANDFIELD, SRANDMEMBER or ZRANDMEMBER, and appends the answer. */
KV_CHECK Status resp_random_elements(RespClient *k, const RespRequest *r, const RespElements *of);

/* Visits all elements, and frees the parts that were read on the way. So the collection may be larger than memory. */
KV_CHECK Status resp_walk_elements(Collection *c, RespEachSlot each, ElementVisit visit, void *arg);
/* An ElementVisit that appends the member to the answer of a RespClient. */
KV_CHECK Status resp_put_member(void *client, const Element *e);
/* A ListVisit that appends the element to the answer of a RespClient. */
KV_CHECK Status resp_put_list_element(void *client, uint64_t index, Slice element);
/* Ends a STORE command: saves what resp_replace() gave, and answers its size. An empty result deletes the key. */
KV_CHECK Status resp_answer_stored(RespClient *k, Collection *result, Cause cause);
/* Runs HDEL or SREM, and appends the answer. */
KV_CHECK Status resp_remove_fields(RespClient *k, const RespRequest *r, CollectionType type, Cause cause);

/* ---- resp_cmd_hash.c */
/* Answers the value of each field, or null. */
KV_CHECK Status resp_put_field_values(RespClient *k, Collection *c, const Slice *field, int n);
/* Checks the words "FIELDS numfields field ...", which follow the key and end the request. */
KV_CHECK Status resp_check_field_list(const RespRequest *r);

#endif
