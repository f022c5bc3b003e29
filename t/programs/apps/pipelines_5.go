// The part of pipelines.go for go-redis 5, which repeats a pipeline only if it is told to.
package main

import (
	"time"

	"gopkg.in/redis.v5"
)

// prepare connects, and returns a function that sends the pipeline.
func prepare(address, readFirst, key string, count int) func() error {
	client := redis.NewClient(&redis.Options{Addr: address, MaxRetries: 3, ReadTimeout: time.Hour, WriteTimeout: time.Hour})
	if err := client.Ping().Err(); err != nil {
		panic(err)
	}
	pipeline := client.Pipeline()
	if readFirst != "" {
		pipeline.Get(readFirst)
	}
	for ; count > 0; count-- {
		pipeline.Incr(key)
	}
	return func() error {
		_, err := pipeline.Exec()
		return err
	}
}
