/*
 * long_deadline.h - the longest timeout, one day, of a request that goes through all data.
 *
 * Such a request, for example a comparison of the replicas, may need hours. The server lowers any longer timeout to
 * this limit. kvctl asks for exactly this limit when it checks a restored backup, so both share the number.
 */
#ifndef COMMON_LONG_DEADLINE_H
#define COMMON_LONG_DEADLINE_H

#define LONG_DEADLINE_MAX_MS 86400000

#endif
