/** Tests `only` and `client` as declarations, and what the map shows for them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { client, edge, system } from 'holdfast/services'
import { buildMap, diffMaps } from '../../../packages/dev/src/map/index.ts'
import { buildDiagram } from '../../../packages/dev/src/map/render/diagram.ts'
import { groupByTeam } from '../../../packages/dev/src/map/render/group-by-team.ts'
import { toJson } from '../../../packages/dev/src/map/render/json.ts'
import { renderMermaid } from '../../../packages/dev/src/map/render/mermaid.ts'
import { renderText } from '../../../packages/dev/src/map/render/text.ts'
import { accessSystem, payments } from '../../support/access-system.ts'

test('edges-have-only-listed-operations: an operation that `only` omits is absent from the type and the value', () => {
  const pay = edge(payments, { deadline: '1s', only: ['charge'] })

  assert.equal(pay.charge.target, 'payments')
  // @ts-expect-error: the edge has no such operation.
  assert.equal(pay.refund, undefined)
})

test('`only` rejects events, unknown names, an empty list and options for other operations', () => {
  const deadline = '1s'

  assert.throws(
    // @ts-expect-error: an event cannot be called.
    () => edge(payments, { deadline, only: ['charged'] }),
    /'charged', which is not a command/,
  )
  // @ts-expect-error: the contract has several operations.
  assert.throws(() => edge(payments, { deadline }), /must name the operations/)
  // @ts-expect-error: a single name must be in a list.
  assert.throws(() => edge(payments, { deadline, only: 'charge' }), /must name the operations/)
  assert.throws(() => edge(payments, { deadline, only: [] }), /must name the operations/)
  assert.throws(
    // @ts-expect-error: `refund` is not in `only`.
    () => edge(payments, { deadline, only: ['charge'], ops: { refund: {} } }),
    /not in `only`/,
  )
})

test('a client needs a valid name of its own and targets in the system', () => {
  const { services, external } = accessSystem()
  const uses = [edge(payments, { deadline: '1s', only: ['refund'] })]

  assert.throws(() => client('public:1', { uses }), /the name must be/)
  assert.throws(
    () => system('s', { services, external, clients: [client('orders', { uses })] }),
    /same name/,
  )
  assert.throws(
    () => system('s', { services: [], clients: [client('tool', { uses })] }),
    /'tool' calls 'payments'/,
  )
})

test('the map draws only the listed calls, and counts only them toward latency', () => {
  const [narrow, wide] = [buildMap(accessSystem()), buildMap(accessSystem({ only: 'all' }))]
  const waitMs = ({ paths }: typeof narrow): number =>
    paths.find(({ name }) => name === 'orders.place')?.waits.unenforcedMs ?? 0

  assert.deepEqual(
    narrow.graph.calls.map(({ name }) => name),
    ['orders>payments.charge'],
  )
  assert.ok(waitMs(narrow) > 0 && waitMs(narrow) < waitMs(wide))
})

const labels = ({ edges }: ReturnType<typeof buildDiagram>): unknown =>
  edges.find(({ source }) => source === 'support')?.lines.map(({ text }) => text)

test('every format shows clients', () => {
  const map = buildMap(accessSystem())

  assert.match(renderText(map).join('\n'), /clients\n +support +==refund==> +payments/)
  assert.match(renderMermaid(map), /s_support == "refund" ==> s_payments/)
  assert.match(
    JSON.stringify(toJson(map)),
    /"clients":\[\{"name":"support","calls":\[\{"target":"payments"/,
  )
  assert.deepEqual(labels(buildDiagram(map)), ['refund'])
  assert.deepEqual(labels(groupByTeam(buildDiagram(map), map)), ['refund'])
})

test('the diff lists new and removed permissions', () => {
  const before = accessSystem()
  const after = { ...accessSystem({ only: ['charge', 'balance'] }), clients: [] }

  const differences = diffMaps(buildMap(before), buildMap(after))

  assert.deepEqual(
    differences
      .filter(({ kind }) => kind === 'permission')
      .map(({ change, name }) => `${change}: ${name}`),
    ['removed: support may call payments.refund', 'added: orders may call payments.balance'],
  )
})
