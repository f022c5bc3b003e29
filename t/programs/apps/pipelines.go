// Sends pipelines with Debian's go-redis: PORT NAME GO SIZE...
// t/programs/repeated_pipelines.t describes the arguments.
package main

import (
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"

	"gopkg.in/redis.v5"
)

func main() {
	port, name, goFile, sizes := os.Args[1], os.Args[2], os.Args[3], os.Args[4:]
	client := redis.NewClient(&redis.Options{
		Addr: "127.0.0.1:" + port, MaxRetries: 3, ReadTimeout: time.Hour, WriteTimeout: time.Hour})
	client.Ping()
	fmt.Println("connected")
	for _, err := os.Stat(goFile); err != nil; _, err = os.Stat(goFile) {
		time.Sleep(50 * time.Millisecond)
	}
	var all sync.WaitGroup
	for _, size := range sizes {
		pipeline := client.Pipeline()
		for n, _ := strconv.Atoi(size); n > 0; n-- {
			pipeline.Incr(name + ":" + size)
		}
		all.Add(1)
		go func() {
			defer all.Done()
			pipeline.Exec()
		}()
	}
	all.Wait()
}
