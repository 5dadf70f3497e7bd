// Package protocol has what the Go actors share: their settings, input and output (matrix/README).
//
// test/clients/go/protocol/protocol.go
package protocol

import (
	"bufio"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	CallTimeout = 10 * time.Second
	Pause       = time.Second
)

var Prefix = Setting("PREFIX")

func Setting(name string) string {
	return os.Getenv("MATRIX_" + name)
}

// Must ends the program if its setup failed.
func Must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func Config() clientv3.Config {
	config := clientv3.Config{
		Endpoints:   strings.Split(Setting("ENDPOINTS"), ","),
		Username:    Setting("USER"),
		Password:    Setting("PASSWORD"),
		DialTimeout: CallTimeout,
	}
	if Setting("CA") != "" {
		files := transport.TLSInfo{TrustedCAFile: Setting("CA"), CertFile: Setting("CERT"), KeyFile: Setting("KEY")}
		config.TLS = Must(files.ClientConfig())
	}
	return config
}

// Commands yields the words of each line of standard input.
func Commands(yield func([]string) bool) {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan() && yield(strings.Fields(lines.Text())); {
	}
}

func Say(words ...any) {
	fmt.Println(strings.Join(strings.Fields(fmt.Sprintln(words...)), " "))
}

func Show(part string, view map[string]string) {
	words := []any{"view", part}
	for _, name := range slices.Sorted(maps.Keys(view)) {
		words = append(words, name+"="+view[name])
	}
	Say(words...)
}

// Call limits the duration of a call. It leaves the context alive afterwards, because the packages
// naming and leasing keep using it for their watches.
func Call[T any](call func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer time.AfterFunc(CallTimeout, cancel).Stop()
	return call(ctx)
}

// Retry repeats a call until it succeeds, and reports each failure.
func Retry[T any](part string, call func(context.Context) (T, error)) T {
	for {
		result, err := Call(call)
		if err == nil {
			return result
		}
		Say("retry", part, err)
		time.Sleep(Pause)
	}
}

// Put makes the call for a put command, and reports its result.
func Put(key string, call func(context.Context) (any, error)) {
	if _, err := Call(call); err != nil {
		Say("failed", key, err)
	} else {
		Say("done", key)
	}
}
