/*
 * long_deadline.h - the most time that a server gives to a request which goes through all data.
 *
 * Such a request, for example a comparison of the replicas, may need hours. The server cuts a longer deadline to this
 * day, and kvctl asks for all of it when it checks a restored backup, so both share the number.
 */
#ifndef COMMON_LONG_DEADLINE_H
#define COMMON_LONG_DEADLINE_H

#define LONG_DEADLINE_MAX_MS 86400000

#endif
