/*
 * resp_geo_words.h - points, units and distances in requests and answers. The functions are in resp_cmd_geo.c.
 */
#ifndef BACKEND_RESP_GEO_WORDS_H
#define BACKEND_RESP_GEO_WORDS_H

#include "resp_geo.h"
#include "resp_zset.h"

/* arg: longitude and latitude. BAD_REQUEST: the text is Redis', as for the next one. */
KV_CHECK Status resp_parse_point(const Slice *arg, GeoPoint *p);
KV_CHECK Status resp_parse_unit(Slice arg, double *meters);

KV_CHECK Status resp_point(RespClient *k, GeoPoint p);
KV_CHECK Status resp_distance(RespClient *k, double distance);

#endif
