package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// login is franz-go over TLS, as a user: `suite login BOOTSTRAP PREFIX`; see sasl.rs.
func login(s *suite) {
	client := func(password string, options ...kgo.Opt) *kgo.Client {
		authority, err := os.ReadFile(os.Getenv("LOGIN_CA"))
		if err != nil {
			panic(err)
		}
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(authority)
		user := scram.Auth{User: os.Getenv("LOGIN_USER"), Pass: password}
		client, err := kgo.NewClient(append(options,
			kgo.SeedBrokers(s.bootstrap),
			kgo.DialTLSConfig(&tls.Config{RootCAs: roots}),
			kgo.SASL(user.AsSha512Mechanism()),
			kgo.AllowAutoTopicCreation(),
		)...)
		if err != nil {
			panic(err)
		}
		return client
	}
	ctx, cancel := deadline()
	defer cancel()
	password, topic := os.Getenv("LOGIN_PASSWORD"), s.name("records")
	s.check("records", func() error {
		user := client(password, kgo.ConsumerGroup(s.name("group")), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		defer user.Close()
		if err := produceOne(ctx, user, topic); err != nil {
			return err
		}
		fetches := user.PollRecords(ctx, 1)
		return first(fetches.Err(), equal(1, fetches.NumRecords(), "records"), user.CommitUncommittedOffsets(ctx))
	})
	s.check("wrong-password", func() error {
		wrong := client(password + "!")
		defer wrong.Close()
		return refused(kerr.SaslAuthenticationFailed, wrong.Ping(ctx))
	})
	s.check("no-rule", func() error {
		user := client(password)
		defer user.Close()
		return refused(kerr.TopicAuthorizationFailed, produceOne(ctx, user, "others-franz"))
	})
}

func produceOne(ctx context.Context, client *kgo.Client, topic string) error {
	return client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("value")}).FirstErr()
}

func refused(expected, found error) error {
	if !errors.Is(found, expected) {
		return fmt.Errorf("expected %v, found %v", expected, found)
	}
	return nil
}
