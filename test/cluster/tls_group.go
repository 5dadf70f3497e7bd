// Prints the key exchange that Go's default TLS client negotiates with HOST:PORT.
package main

import (
	"crypto/tls"
	"fmt"
	"log"
	"os"
)

func main() {
	connection, err := tls.Dial("tcp", os.Args[1], nil)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(connection.ConnectionState().CurveID)
}
