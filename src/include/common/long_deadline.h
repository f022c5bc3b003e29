/*
 * long_deadline.h - the most time that a server gives to a request which goes through all data.
 */
#ifndef COMMON_LONG_DEADLINE_H
#define COMMON_LONG_DEADLINE_H

#define LONG_DEADLINE_MAX_MS 86400000

#endif
