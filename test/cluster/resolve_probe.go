// Prints what Go's resolver finds, as resolve_probe.c does for rusd's.
//
// usage: resolve_probe host|addr|srv NAME
package main

import (
	"fmt"
	"net"
	"os"
	"strings"
)

func main() {
	var found []string
	var err error
	switch name := os.Args[2]; os.Args[1] {
	case "host":
		var addresses []net.IP
		addresses, err = net.LookupIP(name)
		for _, address := range addresses {
			found = append(found, address.String())
		}
	case "addr":
		found, err = net.LookupAddr(name)
	default:
		var records []*net.SRV
		_, records, err = net.LookupSRV("", "", name)
		for _, record := range records {
			found = append(found, fmt.Sprintf("%s:%d", strings.TrimSuffix(record.Target, "."), record.Port))
		}
	}
	for _, item := range found {
		fmt.Println(strings.TrimSuffix(item, "."))
	}
	if len(found) == 0 {
		fmt.Fprint(os.Stderr, err)
		os.Exit(1)
	}
}
