// Writes and reads envelopes: a 2-byte length, the encrypted data key, a nonce, and the AES-256-GCM body.

package main

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"slices"

	strongroom "example/generated"
)

const (
	lengthBytes      = 2
	dataKeyBytes     = 32
	nonceAndTagBytes = 12 + 16
)

// An item is a plaintext or an envelope, with the name of its key and the data that it is bound to.
type item struct {
	key                 string
	aad, localAAD, data []byte
}

type outcome struct {
	plaintext []byte
	err       error
}

var encode = base64.StdEncoding.EncodeToString

// encrypt returns an envelope under a new data key.
func encrypt(kms *cluster, plain item) ([]byte, error) {
	request := strongroom.DataKeyRequest{Bits: 8 * dataKeyBytes, Aad: new(encode(plain.aad))}
	dataKey, err := call(kms, func(ctx context.Context) (*strongroom.DataKey, *http.Response, error) {
		return kms.KeysAPI.MakeDataKey(ctx, plain.key).DataKeyRequest(request).Execute()
	})
	if err != nil {
		return nil, err
	}
	encryptedKey, err := base64.StdEncoding.DecodeString(dataKey.Ciphertext)
	if err != nil {
		return nil, err
	}
	gcm, err := newGCM(dataKey.Plaintext)
	if err != nil {
		return nil, err
	}
	length := binary.BigEndian.AppendUint16(nil, uint16(len(encryptedKey)))
	return gcm.Seal(slices.Concat(length, encryptedKey), nil, plain.data, plain.localAAD), nil
}

// decryptPage decrypts up to 1,000 envelopes of any keys with one request. Each fails on its own.
func decryptPage(kms *cluster, page []item) ([]outcome, error) {
	outcomes := make([]outcome, len(page))
	bodies := make([][]byte, len(page))
	var request strongroom.DecryptBatch
	var positions []int
	for position, sealed := range page {
		var encryptedKey []byte
		encryptedKey, bodies[position], outcomes[position].err = split(sealed.data)
		if outcomes[position].err == nil {
			entry := strongroom.Decrypt{Ciphertext: encode(encryptedKey), Aad: new(encode(sealed.aad))}
			request.Batch = append(request.Batch, entry)
			positions = append(positions, position)
		}
	}
	if len(positions) == 0 {
		return outcomes, nil
	}
	response, err := call(kms, func(ctx context.Context) (*strongroom.PlaintextResults, *http.Response, error) {
		return kms.KeysAPI.DecryptAnyBatch(ctx).DecryptBatch(request).Execute()
	})
	if err != nil {
		return nil, err
	}
	for index, position := range positions {
		plaintext, err := decryptBody(page[position], bodies[position], response.Results[index])
		outcomes[position] = outcome{plaintext, err}
	}
	return outcomes, nil
}

func split(envelope []byte) (encryptedKey, body []byte, err error) {
	if len(envelope) >= lengthBytes {
		end := lengthBytes + int(binary.BigEndian.Uint16(envelope))
		if end > lengthBytes && len(envelope) >= end+nonceAndTagBytes {
			return envelope[lengthBytes:end], envelope[end:], nil
		}
	}
	return nil, nil, errors.New("the envelope is truncated or damaged")
}

func decryptBody(sealed item, body []byte, dataKey strongroom.PlaintextResult) ([]byte, error) {
	if dataKey.Problem != nil {
		return nil, fmt.Errorf("%s: %s", dataKey.Problem.Code, dataKey.Problem.GetDetail())
	}
	// The cluster finds the key by the ciphertext, so it also decrypts another customer's envelope.
	if dataKey.GetKey() != sealed.key {
		return nil, errors.New("the envelope belongs to another key")
	}
	gcm, err := newGCM(dataKey.GetPlaintext())
	if err != nil {
		return nil, err
	}
	plaintext, err := gcm.Open(nil, nil, body, sealed.localAAD)
	if err != nil {
		return nil, errors.New("the envelope is damaged, or its local_aad is wrong")
	}
	return plaintext, nil
}

// newGCM returns a cipher that puts a random nonce before each ciphertext.
func newGCM(encodedKey string) (cipher.AEAD, error) {
	key, err := base64.StdEncoding.DecodeString(encodedKey)
	if err != nil || len(key) != dataKeyBytes {
		return nil, errors.New("the data key must have 256 bits")
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
