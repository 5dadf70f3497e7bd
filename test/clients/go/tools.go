//go:build tools

// Pins the oldest etcd series that "rusdctl follow" supports.  Debian 12 has an older one.
//
// test/clients/go/tools.go
package main

import (
	_ "go.etcd.io/etcd/etcdutl/v3"
	_ "go.etcd.io/etcd/server/v3"
)
