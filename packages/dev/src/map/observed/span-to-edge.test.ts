/** A map from traces tells the servers on one host apart, and shows no edge for a name lookup. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readOtlp } from './otlp.ts'
import { buildTraceMap } from './traces.ts'

type ClientSpan = readonly [name: string, attributes: Record<string, string | number>]

function targetsOf(...specs: readonly ClientSpan[]): readonly string[] {
  const spans = specs.map(([name, attributes], index) => ({
    traceId: 't',
    spanId: `s${index}`,
    name,
    kind: 3,
    startTimeUnixNano: '1000000000',
    endTimeUnixNano: '1002000000',
    attributes: Object.entries(attributes).map(([key, value]) => ({
      key,
      value: typeof value === 'number' ? { intValue: value } : { stringValue: value },
    })),
  }))
  const resource = { attributes: [{ key: 'service.name', value: { stringValue: 'shop' } }] }
  const text = JSON.stringify({ resourceSpans: [{ resource, scopeSpans: [{ spans }] }] })
  const { edges } = buildTraceMap(readOtlp(text, 'traces.json'))
  return edges.map(({ target }) => target).toSorted()
}

const get = (host: string, port: number): ClientSpan => [
  'GET',
  { 'server.address': host, 'server.port': port },
]

test('two ports of one host are two targets', () => {
  assert.deepEqual(targetsOf(get('localhost', 8001), get('localhost', 8002), get('::1', 8001)), [
    '[::1]:8001',
    'localhost:8001',
    'localhost:8002',
  ])
})

test('a default port and the port of a named service are left out', () => {
  const named: ClientSpan = ['GET', { 'peer.service': 'stock', 'server.port': 8001 }]

  assert.deepEqual(targetsOf(get('api', 443), ['GET', { 'server.address': 'api' }], named), [
    'api',
    'stock',
  ])
})

test('the steps of opening a connection are not calls', () => {
  assert.deepEqual(targetsOf(['dns.lookup', {}], ['tcp.connect', { 'net.peer.name': 'api' }]), [])
})
