/**
 * Tests that the map shows the guarantees of the broker on every event edge.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { kafkaGuarantees } from '../../../src/extensions/kafka/client/guarantees.ts'
import { toJson, buildMap, renderSvg, renderText } from '../../../packages/dev/src/map/index.ts'
import type { SubscriptionOptions } from '../../../src/core/model/subscription.ts'
import { eventSystem } from '../../support/event-world.ts'

const KAFKA = kafkaGuarantees(3)

function renderMap(options: SubscriptionOptions): string {
  const { system } = eventSystem(undefined, options)
  const map = buildMap(system, { broker: KAFKA })
  return [...renderText(map), renderSvg(map)].join('\n')
}

test('a map without a broker does not mention one', () => {
  const { system } = eventSystem()

  assert.doesNotMatch(renderText(buildMap(system)).join('\n'), /Kafka|LOST/)
})

test('with a broker, the map shows when events can be lost', () => {
  const text = renderMap({})

  assert.match(
    text,
    /~~placed~~> +inventory +.*acknowledged by Kafka R3; LOST if 2 replicas lose power/,
  )
  assert.match(text, /Kafka R3 · broker ack/)
})

test("`transport: 'http'` on one event applies to its whole edge and to no other edge", () => {
  const text = renderMap({ transport: 'http' })

  for (const event of ['placed', 'noted'])
    assert.match(text, new RegExp(`orders +~~${event}~~> +inventory .*over HTTP`))
  assert.match(text, /orders +~~placed~~> +mail .*LOST/)
  assert.match(text, />[^<]*HTTP[^<]*<\//)
})

test("the JSON output includes the broker's guarantees", () => {
  const { system } = eventSystem(undefined, { transport: 'http' })
  const json = Object(toJson(buildMap(system, { broker: KAFKA })))

  assert.deepEqual(json.broker, KAFKA)
  assert.deepEqual(
    json.events.map((each: { name: string; ack: string }) => [each.name, each.ack]),
    [
      ['orders>inventory.placed', 'consumer'],
      ['orders>inventory.noted', 'consumer'],
      ['orders>mail.placed', 'broker'],
      ['inventory>mail.counted', 'broker'],
    ],
  )
})
