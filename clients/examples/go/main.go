// Encrypts or decrypts the pages of its input, each of which is a JSON array of rows.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"
)

type row struct {
	Key       string  `json:"key"`
	AAD       string  `json:"aad"`
	LocalAAD  string  `json:"local_aad"`
	Plaintext *string `json:"plaintext,omitzero"`
	Envelope  []byte  `json:"envelope,omitzero"`
	Error     string  `json:"error,omitzero"`
}

func (r row) item(data []byte) item {
	return item{key: r.Key, aad: []byte(r.AAD), localAAD: []byte(r.LocalAAD), data: data}
}

func main() {
	commands := map[string]func(*cluster, []row){"encrypt": encryptRows, "decrypt": decryptRows}
	if len(os.Args) != 2 || commands[os.Args[1]] == nil {
		log.Fatal("the argument must be encrypt or decrypt")
	}
	kms := connect()
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var rows []row
		if err := input.Decode(&rows); err != nil {
			log.Fatal(err)
		}
		commands[os.Args[1]](kms, rows)
		fmt.Printf("%s\n", must(json.Marshal(rows)))
	}
}

func encryptRows(kms *cluster, rows []row) {
	for index, plain := range rows {
		if plain.Plaintext == nil {
			log.Fatal("each row must have a plaintext")
		}
		rows[index].Envelope = must(encrypt(kms, plain.item([]byte(*plain.Plaintext))))
		rows[index].Plaintext = nil
	}
}

func decryptRows(kms *cluster, rows []row) {
	var page []item
	for _, sealed := range rows {
		page = append(page, sealed.item(sealed.Envelope))
	}
	for index, outcome := range must(decryptPage(kms, page)) {
		result := row{Key: rows[index].Key, AAD: rows[index].AAD, LocalAAD: rows[index].LocalAAD}
		if outcome.err == nil {
			result.Plaintext = new(string(outcome.plaintext))
		} else {
			result.Error = outcome.err.Error()
		}
		rows[index] = result
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
