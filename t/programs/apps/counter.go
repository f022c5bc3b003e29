// Numbers its writes with the Sentinel client of go-redis 5. t/Kvd/Counters.pm describes what it reads and prints.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"time"

	"gopkg.in/redis.v5"
)

type target struct {
	Name, Password string
	Sentinels      []struct {
		Host string
		Port int
	}
}

func count(key string, t target, pause time.Duration) {
	options := redis.FailoverOptions{MasterName: t.Name, Password: t.Password, ReadTimeout: time.Minute}
	for _, sentinel := range t.Sentinels {
		options.SentinelAddrs = append(options.SentinelAddrs, fmt.Sprint(sentinel.Host, ":", sentinel.Port))
	}
	client := redis.NewFailoverClient(&options)
	for call, last := 0, int64(0); call < 1e7; call++ {
		number, err := client.Incr(key).Result()
		if err != nil {
			fmt.Println("error", key, err)
		} else if last++; number != last {
			fmt.Println("wrong", key, number, "after", last-1)
			last = number
		} else if call%5 == 0 {
			fmt.Println("ok", key, number)
		}
		time.Sleep(pause)
	}
}

func main() {
	var app struct {
		Every   float64
		Targets map[string]target
	}
	if err := json.Unmarshal([]byte(os.Getenv("COUNTER")), &app); err != nil {
		panic(err)
	}
	for key, t := range app.Targets {
		go count(key, t, time.Duration(app.Every*float64(time.Second)))
	}
	select {}
}
