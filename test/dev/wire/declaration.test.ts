/**
 * Tests what the configuration, the map and the exports make of a foreign service.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, edge, system, topic } from 'holdfast/services'
import { foreignService } from 'holdfast/auth'
import { generateRedisPermissions, readConfig } from 'holdfast/internal'
import { z } from 'zod'
import { generateOpenApi } from '../../../packages/dev/src/codegen/index.ts'
import { listWorkloads } from '../../../packages/dev/src/deploy/workloads.ts'
import {
  buildMap,
  findBreakingChanges,
  renderMermaid,
} from '../../../packages/dev/src/map/index.ts'
import { buildDiagram } from '../../../packages/dev/src/map/render/diagram.ts'
import { listTopics } from '../../../src/extensions/kafka/client/topics.ts'
import { ledger, ledgerService, legacy, legacyService, mixed } from './system.ts'

const language = 'Go'

test('a declaration that could not work is rejected', () => {
  const routed = contract('a', { b: command({ input: z.object({}), http: { route: 'POST /b' } }) })
  assert.throws(() => foreignService(routed, { language }), /serves no public routes/)
  assert.throws(() => foreignService(legacy, { language: '<b>' }), /`language`/)
  const feed = contract('feed', {
    line: topic('lines', { payload: z.string(), messageId: 'ce_id' }),
  })
  assert.throws(
    () => foreignService(legacy, { language, subscribesTo: [feed.line] }),
    /Kafka topics itself/,
  )
  assert.throws(
    // @ts-expect-error -- a command is not an event.
    () => foreignService(legacy, { language, subscribesTo: [ledger.add] }),
    /must list events/,
  )
  // @ts-expect-error -- it belongs in `external`.
  assert.throws(() => system('s', { services: [legacyService] }), /list 'legacy' in `external`/)
  assert.throws(
    () => system('s', { services: [], external: [legacyService] }),
    /calls 'ledger'.*subscribes to 'ledger'/,
  )
  const slow = foreignService(legacy, {
    language,
    uses: [edge(legacy, { only: 'all', deadline: '2m' })],
  })
  assert.throws(() => system('s', { services: [], external: [slow] }), /at most 60000 ms/)
})

test("a third party's settings are rejected", () => {
  assert.throws(
    () => readConfig({ HOLDFAST_CREDENTIALS_LEGACY: 'x-key: 1' }, mixed),
    /uses mutual TLS/,
  )
  assert.throws(() => readConfig({ HOLDFAST_URL_LEGACY: 'https://a/v1' }, mixed), /without a path/)
})

test('the map draws it once, with its language and all four edges', () => {
  const map = buildMap(mixed)
  const { nodes, edges } = buildDiagram(map)

  assert.deepEqual(
    nodes.map(({ name }) => name),
    ['ledger', 'legacy'],
  )
  assert.deepEqual(edges.map(({ kind, source }) => `${kind} ${source}`).toSorted(), [
    'call ledger',
    'call legacy',
    'event ledger',
    'event legacy',
  ])
  assert.deepEqual(renderMermaid(map).match(/legacy<br\/>\w+/g), ['legacy<br/>Java'])
})

test('breaking changes count it as a provider and as a consumer', () => {
  const changes = findBreakingChanges(mixed, system('mixed', { services: [] }))
  const affected = (name: string) => changes.find(({ location }) => location === name)?.affected

  assert.deepEqual(['legacy.add', 'ledger.add', 'ledger.added'].map(affected), [
    ['ledger'],
    ['legacy'],
    ['legacy'],
  ])
})

test('the OpenAPI export describes what it must implement', () => {
  assert.ok('/legacy/add' in Object(generateOpenApi(mixed, { internal: true })['paths']))
  assert.deepEqual(generateOpenApi(mixed)['paths'], {})
})

test('a deployment needs its address and admits it, but has no workload or queue for it', () => {
  const [workload, ...others] = listWorkloads(mixed, {})

  assert.deepEqual(others, [])
  assert.deepEqual(
    [workload?.secrets, workload?.callers, workload?.callees],
    [['HOLDFAST_URL_LEGACY'], ['legacy'], []],
  )
  assert.doesNotMatch(generateRedisPermissions(mixed), /ledger>legacy/)
  assert.deepEqual(listTopics(mixed, ledgerService, 'p'), [])
})
