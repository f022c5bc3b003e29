/*
 * copy.h - the requests, pages and progress by which a key range is copied from a source shard to a target. Pure.
 *
 * Clients keep writing during the copy, and each *page* of data shows the source at the moment when it is read. So the
 * copy goes over the range in *passes*. The first brings all keys. Each later one brings what was changed or deleted
 * since the previous one began. The target asks for the pages (command SHARD_READ), and logs each with its progress
 * (storage/shard_copy.h), so it can resume after a crash.
 *
 * In a page, range deletions come before the entries. A pass has the range's keys first, and then the *parts*, the
 * separately stored contents of collections (storage/part_keys.h). There `last` is the key of a part, without its
 * keyspace.
 *
 *	copy_begin(&p, move, keep);                  after WIPE; or what kvstore_shard_progress() says
 *	copy_pass(&p, least);                        another pass: all that lies below `least` will be in it
 *	while (copy_goes_on(&p))
 *		copy_ask(&p, &ask) ... SHARD_READ ... copy_got(&p, &page) ... kvstore_shard_copy(&p, &page)
 *
 * The next page may be asked for before the last one is in the log: copy_ask() depends on copy_got() only.
 */
#ifndef SHARD_COPY_H
#define SHARD_COPY_H

#include "shard/ownership.h"

/* How far the copy of a move is. Positions are the source's. Zero-initialise; copy_free(). */
typedef struct CopyProgress {
	uint64_t move;    /* 0: there is none */
	uint64_t since;   /* all changes below this are here, of keys that were copied at all */
	uint64_t ranges;  /* and all range deletions below this */
	uint64_t begun;   /* once the pass under way has ended, `since` is this; 0: none is under way */
	uint64_t least;   /* each page of the pass has to show at least this; not stored */
	bool copied;      /* the first pass has ended */
	bool chunks;      /* strings may come in chunks. It is decided before the first page (rule K11) */
	bool fresh;       /* a pass is wanted that has no page yet; not stored */
	bool in_parts;    /* `last` is of a part */
	uint8_t database; /* of `last` */
	Buf last;         /* the pass under way is done up to this place and with it; empty: nowhere */
} CopyProgress;

/* A page that is wanted. */
typedef struct CopyAsk {
	/* Refused (CONDITION_FAILED) unless the source has OUT of just these in force. A salvage gives ATTEMPT_OVER. */
	uint64_t move, attempt;
	uint64_t since;   /* 0: what is there; else only what has changed from this position on, deletions too */
	uint64_t ranges;  /* range deletions from this position on */
	uint64_t least;   /* the node has to have applied all below; it waits for that */
	uint32_t most;    /* bytes of operations, about; one entry in any case */
	uint32_t wait_ms; /* TIMEOUT */
	bool chunks;      /* the target takes strings in chunks */
	bool lazy_zsets;  /* and sorted sets of feature level 8 */
	Cut start, end;
	Slice last;       /* go on behind this place; empty: at the start */
	bool in_parts;    /* it is of a part */
	uint8_t database; /* and of this database */
} CopyAsk;

/* What came. Slices point into the answer. */
typedef struct CopyPage {
	uint64_t at;      /* it shows the source as of this position */
	uint64_t ranges;  /* range deletions below this are in it, or were before */
	uint64_t version; /* the newest that the source had given: `version` of the COPY step */
	bool more;        /* the pass goes on behind `last` */
	bool in_parts;    /* which is of a part */
	uint8_t database; /* and of this database */
	uint32_t count;   /* operations; 0 is possible, also if there is more */
	uint32_t rest_us; /* the source has clients to serve: it would rather be left alone for so long */
	Slice last;       /* a place; empty: no key has been looked at yet */
	Slice ops;        /* as in the log (storage/op.h): range deletions, then each key once */
} CopyPage;

/* Nothing is here, and the source keeps deletions from `keep` on. The first pass is wanted. */
void copy_begin(CopyProgress *p, uint64_t move, uint64_t keep);
/*
 * Go on with the pass under way if all its pages show at least `least` (0: whatever they show), else begin one that
 * does. Nothing that was copied is lost.
 */
void copy_pass(CopyProgress *p, uint64_t least);
/* Is there a page to ask for, or has the pass ended? */
static inline bool
copy_goes_on(const CopyProgress *p)
{
	return p->fresh || p->begun != 0;
}
/* REQUIRES copy_goes_on(). Fills in since, ranges, least, chunks and last, which points into p. */
void copy_ask(const CopyProgress *p, CopyAsk *ask);
/* How far it is once this page is in the log. OUT_OF_MEMORY. */
KV_CHECK Status copy_got(CopyProgress *p, const CopyPage *page);
void copy_free(CopyProgress *p);

/* ---- bytes (dev/protocol-nodes.md, SHARD_READ; dev/formats-ops.md, "Ranges of a shard"). OUT_OF_MEMORY; CORRUPT. */
KV_CHECK Status copy_ask_encode(const CopyAsk *a, Buf *out);
KV_CHECK Status copy_ask_decode(CopyAsk *a, Slice bytes);
/* What stands in front of `last` and the operations. */
#define COPY_PAGE_HEAD 40
void copy_page_head(const CopyPage *p, uint8_t head[COPY_PAGE_HEAD]);
KV_CHECK Status copy_page_decode(CopyPage *p, Slice bytes);
/* Without the move, which the key has. */
KV_CHECK Status copy_progress_encode(const CopyProgress *p, Buf *out);
KV_CHECK Status copy_progress_decode(CopyProgress *p, Slice bytes);

#endif
