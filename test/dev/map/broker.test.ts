/**
 * Tests that the map shows the guarantees of the broker on every event edge.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { natsGuarantees } from '../../../packages/holdfast/src/adapters/index.ts'
import { toJson, buildMap, renderSvg, renderText } from '../../../packages/dev/src/map/index.ts'
import type { Acknowledgement } from '../../../packages/holdfast/src/model/index.ts'
import { eventSystem } from '../../support/event-world.ts'

const NATS = natsGuarantees(3)

function renderMap(ack: Acknowledgement): string {
  const { system } = eventSystem(undefined, { ack })
  const map = buildMap(system, { broker: NATS })
  return [...renderText(map), renderSvg(map)].join('\n')
}

test('a map without a broker does not mention one', () => {
  const { system } = eventSystem()

  assert.doesNotMatch(renderText(buildMap(system)).join('\n'), /NATS|LOST/)
})

test('with broker acknowledgements, the map shows when events can be lost', () => {
  const text = renderMap('broker')

  assert.match(
    text,
    /~~placed~~> +inventory +.*acknowledged by NATS JetStream R3; LOST if 2 of its 3 servers lose power/,
  )
  assert.match(text, /NATS JetStream R3 · broker ack/)
})

test('end-to-end acknowledgement of one event applies to its whole edge and to no other edge', () => {
  const text = renderMap('end-to-end')

  for (const event of ['placed', 'noted'])
    assert.match(
      text,
      new RegExp(
        `orders +~~${event}~~> +inventory .*via NATS JetStream R3, acknowledged by the consumer`,
      ),
    )
  assert.match(text, /orders +~~placed~~> +mail .*LOST/)
  assert.match(text, /NATS JetStream R3 · end-to-end ack/)
})

test("the JSON output includes the broker's guarantees", () => {
  const { system } = eventSystem(undefined, { ack: 'end-to-end' })
  const json = Object(toJson(buildMap(system, { broker: NATS })))

  assert.deepEqual(json.broker, NATS)
  assert.deepEqual(
    json.events.map((each: { name: string; ack: string }) => [each.name, each.ack]),
    [
      ['orders>inventory.placed', 'end-to-end'],
      ['orders>inventory.noted', 'end-to-end'],
      ['orders>mail.placed', 'broker'],
      ['inventory>mail.counted', 'broker'],
    ],
  )
})
