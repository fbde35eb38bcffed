// Reads and writes Kafka topics with the CloudEvents SDK.

package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/IBM/sarama"
	"github.com/cloudevents/sdk-go/protocol/kafka_sarama/v2"
	cloudevents "github.com/cloudevents/sdk-go/v2"
	"github.com/cloudevents/sdk-go/v2/client"
	"github.com/cloudevents/sdk-go/v2/extensions"
)

func kafkaSettings() ([]string, *sarama.Config) {
	config := sarama.NewConfig()
	config.Version = sarama.V3_6_0_0
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Producer.RequiredAcks = sarama.WaitForAll
	return strings.Split(strings.ReplaceAll(os.Getenv("HOLDFAST_KAFKA_URL"), "kafka://", ""), ","), config
}

// watch prints each settled order. An event can arrive twice, which is harmless here. A consumer with
// an effect must store the event's source and ID in the transaction of that effect.
func watch(ctx context.Context) error {
	brokers, config := kafkaSettings()
	consumer, err := kafka_sarama.NewConsumer(brokers, config, "kiosk", "orders.settled")
	if err != nil {
		return err
	}
	defer consumer.Close(ctx)
	// By default, the SDK handles events concurrently and so loses their order.
	events, err := cloudevents.NewClient(consumer, client.WithPollGoroutines(1), client.WithBlockingCallback())
	if err != nil {
		return err
	}
	return events.StartReceiver(ctx, func(event cloudevents.Event) {
		parent, _ := extensions.GetDistributedTracingExtension(event)
		defer startSpan("process "+event.Type(), consumerSpan, parent.TraceParent).end()
		var order struct{ OrderID, Status string }
		if err := event.DataAs(&order); err != nil {
			log.Printf("skipping the event %s: %v", event.ID(), err)
			return
		}
		fmt.Println(order.OrderID, order.Status)
	})
}

// restock reports one new item on the kiosk's own topic.
func restock(ctx context.Context, sku string) error {
	brokers, config := kafkaSettings()
	admin, err := sarama.NewClusterAdmin(brokers, config)
	if err != nil {
		return err
	}
	defer admin.Close()
	// Holdfast does not create the topics of other programs. -1 selects the broker's defaults.
	err = admin.CreateTopic("shelves.restocked", &sarama.TopicDetail{NumPartitions: -1, ReplicationFactor: -1}, false)
	if err != nil && !errors.Is(err, sarama.ErrTopicAlreadyExists) {
		return err
	}
	sender, err := kafka_sarama.NewSender(brokers, config, "shelves.restocked")
	if err != nil {
		return err
	}
	defer sender.Close(ctx)
	// Holdfast deduplicates by source and ID, so the producer's retries add no stock.
	events, err := cloudevents.NewClient(sender, cloudevents.WithUUIDs(), cloudevents.WithTimeNow())
	if err != nil {
		return err
	}
	event := cloudevents.NewEvent()
	event.SetSource("/kiosk")
	event.SetType("shelves.restocked")
	if err := event.SetData(cloudevents.ApplicationJSON, map[string]any{"sku": sku, "count": 1}); err != nil {
		return err
	}
	return events.Send(kafka_sarama.WithMessageKey(ctx, sarama.StringEncoder(sku)), event)
}
