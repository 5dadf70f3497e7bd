// Loads PEM files with the calls that etcd 3.7 makes, and speaks the protocol of tls_pem.py.
package main

import (
	"bufio"
	"crypto"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"strings"
)

func digest(der []byte) string {
	return fmt.Sprintf("%x", sha256.Sum256(der))[:16]
}

// An entry of the chain that no Go client could parse is shown as "?".
func pair(certFile, keyFile string) (found []string, err error) {
	loaded, err := tls.LoadX509KeyPair(certFile, keyFile)
	for _, der := range loaded.Certificate {
		if _, bad := x509.ParseCertificate(der); bad != nil {
			found = append(found, "?")
		} else {
			found = append(found, digest(der))
		}
	}
	return found, err
}

// tlsutil.NewCertPool requires a certificate in every block.
func cas(text []byte) (found []string, err error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return nil, err
		}
		found = append(found, digest(block.Bytes))
	}
	return found, nil
}

func privateKey(der []byte) (any, error) {
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key.Public(), nil
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key.Public(), nil
	}
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, err
	}
	return key.(crypto.Signer).Public(), nil
}

func publicKey(der []byte) (any, error) {
	if certificate, err := x509.ParseCertificate(der); err == nil {
		return certificate.PublicKey, nil
	}
	if key, err := x509.ParsePKCS1PublicKey(der); err == nil {
		return key, nil
	}
	return x509.ParsePKIXPublicKey(der)
}

// golang-jwt reads only the first block, and ignores its label.
func jwtKey(text []byte, parse func([]byte) (any, error)) ([]string, error) {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, errors.New("no PEM block")
	}
	key, err := parse(block.Bytes)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKIXPublicKey(key)
	return []string{digest(der)}, err
}

func load(words []string) ([]string, error) {
	text, err := os.ReadFile(words[1])
	switch {
	case err != nil:
		panic(err)
	case words[0] == "pair":
		return pair(words[1], words[2])
	case words[0] == "ca":
		return cas(text)
	case words[0] == "private":
		return jwtKey(text, privateKey)
	}
	return jwtKey(text, publicKey)
}

func main() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if found, err := load(strings.Split(lines.Text(), "\t")); err != nil {
			fmt.Printf("error %q\n", err.Error())
		} else {
			fmt.Println("ok", strings.Join(found, " "))
		}
	}
}
