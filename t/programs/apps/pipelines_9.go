// The part of pipelines.go for go-redis 9, which repeats a pipeline three times by default.
package main

import (
	"context"
	"time"

	"github.com/redis/go-redis"
)

// prepare connects, and returns a function that sends the pipeline.
func prepare(address, readFirst, key string, count int) func() error {
	ctx := context.Background()
	client := redis.NewClient(&redis.Options{Addr: address, ReadTimeout: time.Hour, WriteTimeout: time.Hour})
	if err := client.Ping(ctx).Err(); err != nil {
		panic(err)
	}
	pipeline := client.Pipeline()
	if readFirst != "" {
		pipeline.Get(ctx, readFirst)
	}
	for ; count > 0; count-- {
		pipeline.Incr(ctx, key)
	}
	return func() error {
		_, err := pipeline.Exec(ctx)
		return err
	}
}
