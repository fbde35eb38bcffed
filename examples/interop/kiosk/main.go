// Kiosk places orders over mutual TLS, and exchanges CloudEvents with the system through Kafka.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"time"
)

const usage = "usage: kiosk order ID CUSTOMER SKU | balance CUSTOMER | restock SKU | watch"

func main() {
	log.SetFlags(0)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, args []string) error {
	switch {
	case len(args) == 4 && args[0] == "order":
		// The contract derives the idempotency key from orderId, so no header is needed.
		order := map[string]any{"orderId": args[1], "customer": args[2], "sku": args[3], "points": 30}
		return callAndPrint(ctx, "orders", "place", order)
	case len(args) == 2 && args[0] == "balance":
		return callAndPrint(ctx, "loyalty", "balance", map[string]any{"customer": args[1]})
	case len(args) == 2 && args[0] == "restock":
		return restock(ctx, args[1])
	case len(args) == 1 && args[0] == "watch":
		return watch(ctx)
	}
	return errors.New(usage)
}

func callAndPrint(ctx context.Context, service, operation string, input any) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	result, err := call(ctx, service, operation, input)
	if err != nil {
		return err
	}
	if result.outcome != ok {
		return fmt.Errorf("%s %s", result.outcome, result.body)
	}
	fmt.Println(result.outcome, result.body)
	return nil
}
