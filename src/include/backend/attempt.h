/*
 * attempt.h - makes a request count once in the statistics, even if it runs several times (rule O7).
 *
 * A request may run again after a conflict, after it was suspended, or in a worker process. Each run is an *attempt*.
 * Its increments of counters, and the records that it wants to publish, are buffered. They take effect if the attempt
 * is *through*, which means that it will not be repeated. Otherwise they are dropped.
 *
 * Attempts nest, because one attempt of a request may have several attempts of a transaction.
 */
#ifndef BACKEND_ATTEMPT_H
#define BACKEND_ATTEMPT_H

#include "common/bytes.h"

/* Where the counts and the records of an attempt begin among those that wait. */
typedef struct AttemptStart {
	size_t counts, records;
} AttemptStart;

typedef struct Attempt {
	AttemptStart outer;
} Attempt;

void attempt_begin(Attempt *a);
/* If it is through, its counts go to the attempt around it, or take effect. Otherwise they are dropped. */
void attempt_end(const Attempt *a, bool is_through);
/* What the innermost attempt has done so far is not repeated, so its counts take effect now. */
void attempt_keep(void);
/* The innermost attempt begins again in another way, so its counts are dropped. */
void attempt_discard(void);

typedef void (*AttemptCounter)(uint32_t which, uint64_t n);
/*
 * Call add(which, n) when the attempt is through. Outside of an attempt, or if too many counters wait already, it is
 * called now.
 */
void attempt_count(AttemptCounter add, uint32_t which, uint64_t n);
/* Returns the sum that attempt_count() has buffered for this counter, and that has not taken effect yet. */
uint64_t attempt_counted(AttemptCounter add, uint32_t which);

typedef void (*AttemptPublisher)(uint8_t *record, size_t len);
/*
 * attempt_record() buffers a copy of a record, and publishes it when the attempt is through. An attempt with very many
 * records publishes them before its end.
 */
void attempt_record(AttemptPublisher publish, uint8_t *record, size_t len);

#endif
