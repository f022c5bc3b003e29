// Sends pipelines with go-redis: PORT NAME GO SIZE... Build it with pipelines_9.go or pipelines_5.go.
// t/programs/repeated_pipelines.t describes the arguments.
package main

import (
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"
)

func main() {
	port, name, goFile, sizes := os.Args[1], os.Args[2], os.Args[3], os.Args[4:]
	var senders []func() error
	for _, size := range sizes {
		count, _ := strconv.Atoi(size)
		senders = append(senders, prepare("127.0.0.1:"+port, os.Getenv("READ_FIRST"), name+":"+size, count))
	}
	fmt.Println("connected")
	for _, err := os.Stat(goFile); err != nil; _, err = os.Stat(goFile) {
		time.Sleep(50 * time.Millisecond)
	}
	var all sync.WaitGroup
	for _, send := range senders {
		all.Add(1)
		go func(send func() error) {
			defer all.Done()
			if err := send(); err != nil {
				fmt.Println(err)
			}
		}(send)
	}
	all.Wait()
}
