/*
 * resp_geo.h - places on the earth as scores of a sorted set, with Redis' numbers. Pure.
 *
 * A score is a geohash of 52 bits: 26 of the longitude and 26 of the latitude, interleaved. So the places in a cell of
 * the grid have consecutive scores, and a search reads at most nine ranges.
 */
#ifndef BACKEND_RESP_GEO_H
#define BACKEND_RESP_GEO_H

#include <stdbool.h>
#include <stdint.h>

#define GEO_HASH_LENGTH 11
#define GEO_RANGES_MAX 9

/* In degrees. */
typedef struct GeoPoint {
	double longitude, latitude;
} GeoPoint;

/* A circle or a box around a point. */
typedef struct GeoShape {
	GeoPoint center;
	bool is_box;
	double radius, width, height; /* in units */
	double unit;                  /* in meters */
} GeoShape;

/* The scores from `min` up to, but without, `max`. */
typedef struct GeoRange {
	double min, max;
} GeoRange;

/* The grid does not reach the poles. */
bool geo_is_valid(GeoPoint p);
/* REQUIRES a valid point. */
double geo_score(GeoPoint p);
/* The center of the score's cell. Any score gives a valid point. */
GeoPoint geo_point(double score);
/* The usual text of a geohash, whose latitudes reach the poles. It gets no NUL. */
void geo_hash_text(GeoPoint p, char text[GEO_HASH_LENGTH]);
/* In meters, on a sphere. */
double geo_distance(GeoPoint a, GeoPoint b);
/* If the point is in the shape, *meters is its distance from the center. */
bool geo_contains(const GeoShape *s, GeoPoint p, double *meters);
/* The ranges that cover a shape, in the order in which Redis searches them. Returns their number. */
int geo_ranges(const GeoShape *s, GeoRange ranges[GEO_RANGES_MAX]);

#endif
