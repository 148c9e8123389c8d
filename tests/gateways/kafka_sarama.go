// A producer, a consumer group and an admin client of sarama. Usage: kafka_sarama HOST:PORT
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/Shopify/sarama"
)

const records = 20

var brokers = os.Args[1:]

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func expect(found, wanted any) {
	if fmt.Sprint(found) != fmt.Sprint(wanted) {
		panic(fmt.Sprintf("found %v, wanted %v", found, wanted))
	}
}

func connect(version sarama.KafkaVersion, codec sarama.CompressionCodec) sarama.Client {
	config := sarama.NewConfig()
	config.Version = version
	config.Producer.Compression = codec
	config.Producer.Return.Successes = true
	config.Consumer.MaxWaitTime = 100 * time.Millisecond
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.CommitInterval = 20 * time.Millisecond
	return must(sarama.NewClient(brokers, config))
}

func produce(client sarama.Client, topic string) {
	producer := must(sarama.NewSyncProducerFromClient(client))
	var messages []*sarama.ProducerMessage
	for i := 0; i < records; i++ {
		key, value := sarama.StringEncoder("k"), sarama.StringEncoder(fmt.Sprint(i))
		messages = append(messages, &sarama.ProducerMessage{Topic: topic, Key: key, Value: value})
	}
	check(producer.SendMessages(messages))
	for i, message := range messages {
		expect(message.Offset, i)
	}
	check(producer.Close())
}

// Read without a group's members, and commit, as clients did before Kafka 0.9.
func readAlone(client sarama.Client, topic string) {
	consumer := must(sarama.NewConsumerFromClient(client))
	partition := must(consumer.ConsumePartition(topic, 0, sarama.OffsetOldest))
	for i := 0; i < records; i++ {
		message := <-partition.Messages()
		expect([]any{message.Offset, string(message.Key), string(message.Value)}, []any{i, "k", i})
	}
	partition.AsyncClose()
	expect(must(client.GetOffset(topic, 0, sarama.OffsetNewest)), records)
	for _, wanted := range []int64{sarama.OffsetOldest, 7} {
		offsets := must(sarama.NewOffsetManagerFromClient("alone", client))
		position := must(offsets.ManagePartition(topic, 0))
		next, _ := position.NextOffset()
		expect(next, wanted)
		position.MarkOffset(7, "note")
		check(position.Close())
		check(offsets.Close())
	}
}

// A member that expects five records from an offset on.
type member struct{ from int64 }

func (member) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (member) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (m member) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for i := m.from; i < m.from+5; i++ {
		message := <-claim.Messages()
		expect(message.Offset, i)
		s.MarkMessage(message, "")
	}
	return nil
}

func readInGroup(client sarama.Client, topic string) {
	for _, from := range []int64{0, 5} {
		group := must(sarama.NewConsumerGroup(brokers, topic, client.Config()))
		check(group.Consume(context.Background(), []string{topic}, member{from}))
		check(group.Close())
	}
}

func administer(client sarama.Client, group string) {
	admin := must(sarama.NewClusterAdmin(brokers, client.Config()))
	day := "86400000"
	detail := sarama.TopicDetail{NumPartitions: 2, ReplicationFactor: 3}
	detail.ConfigEntries = map[string]*string{"retention.ms": &day}
	check(admin.CreateTopic("made", &detail, false))
	check(admin.CreatePartitions("made", 3, nil, false))
	made := must(admin.ListTopics())["made"]
	expect([]any{made.NumPartitions, made.ReplicationFactor}, []int{3, 3})
	expect(*made.ConfigEntries["retention.ms"], day)
	expect(must(admin.ListConsumerGroups())[group], "consumer")
	expect(must(admin.DescribeConsumerGroups([]string{group}))[0].State, "Empty")
	offsets := must(admin.ListConsumerGroupOffsets(group, map[string][]int32{group: {0}}))
	expect(offsets.GetBlock(group, 0).Offset, 10)
	check(admin.DeleteTopic("made"))
	check(admin.Close())
}

func main() {
	// The default has record format 0 and no groups. Kafka 0.10.2 has format 1.
	versions := []sarama.KafkaVersion{sarama.NewConfig().Version, sarama.V0_10_2_0, sarama.MaxVersion}
	for age, version := range versions {
		for codec := sarama.CompressionNone; codec <= sarama.CompressionLZ4; codec++ {
			if age == 0 && codec == sarama.CompressionLZ4 {
				continue // sarama refuses it
			}
			topic := fmt.Sprintf("sarama-%d-%v", age, codec)
			client := connect(version, codec)
			produce(client, topic)
			readAlone(client, topic)
			if age > 0 && codec == sarama.CompressionNone {
				readInGroup(client, topic)
			}
			if version == sarama.MaxVersion && codec == sarama.CompressionNone {
				administer(client, topic)
			}
			check(client.Close())
		}
	}
}
