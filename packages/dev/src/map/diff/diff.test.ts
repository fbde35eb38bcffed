import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Plan, buildSystem } from '../../../../../test/support/map-systems.ts'
import { renderBreakingChanges, renderDifferences } from './markdown.ts'
import { type Difference, diffMaps } from './diff.ts'
import { buildMap } from '../system-map.ts'

const plan: Plan = { web: { calls: { orders: { deadline: '2s', maxAttempts: 3 } } }, orders: {} }

function diffPlans(before: Plan, after: Plan): readonly Difference[] {
  return diffMaps(buildMap(buildSystem(before)), buildMap(buildSystem(after)))
}

function names(all: readonly Difference[], change: Difference['change']): readonly string[] {
  return all.filter((each) => each.change === change).map(({ kind, name }) => `${kind} ${name}`)
}

test('a map does not differ from itself', () => {
  assert.deepEqual(diffPlans(plan, plan), [])
})

test('a changed edge lists only the attributes that changed, with their old and new values', () => {
  const [call] = diffPlans(plan, {
    ...plan,
    web: { calls: { orders: { deadline: '1s', maxAttempts: 3 } } },
  })

  assert.equal(call?.name, 'web>orders.get')
  assert.deepEqual(call.before.slice(0, 2), [
    'query, deadline 2 s, up to 3 attempts (2 if they time out); read-only',
    'waits at most 2 s',
  ])
  assert.deepEqual(call.after.slice(0, 2), [
    'query, deadline 1 s, up to 3 attempts (2 if they time out); read-only',
    'waits at most 1 s',
  ])
  assert.doesNotMatch(call.after.join(), /fallback/)
})

test('everything that the map prints about an edge or an entry point is compared', () => {
  const hedged = diffPlans(plan, {
    ...plan,
    web: { calls: { orders: { deadline: '2s', maxAttempts: 3, hedge: '80ms' } } },
  })
  const routed = diffPlans(plan, { ...plan, web: { ...plan['web'], route: 'GET /web' } })

  assert.deepEqual(names(hedged, 'changed'), ['call web>orders.get'])
  assert.match(hedged[0]?.after.join() ?? '', /hedged after 80 ms/)
  assert.deepEqual(
    routed.map(({ name, before, after }) => [name, ...before, ...after]),
    [['web.get', 'POST /web/get; read-only', 'GET /web; read-only']],
  )
})

test('additions and removals are symmetric', () => {
  const more: Plan = { ...plan, mail: { subscribesTo: ['orders'] } }
  const added = names(diffPlans(plan, more), 'added')

  assert.ok(added.includes('service mail'))
  assert.ok(added.includes('event orders>mail.sent'))
  assert.deepEqual(names(diffPlans(more, plan), 'removed'), added)
})

test('names-cannot-break-tables: a name that contains a pipe or a line break does not break its row', () => {
  const table = renderDifferences(
    [{ change: 'added', kind: 'call', name: 'a|b\nc', before: [], after: ['x'] }],
    'main',
  )

  assert.ok(table.includes(String.raw`| + | call | ${'`'}a\|b c${'`'} |  | x |`))
})

test('an empty list of changes is rendered as a message instead of an empty table', () => {
  assert.match(renderDifferences([], 'main'), /since main\n\nNo changes\./)
  assert.match(renderBreakingChanges([], 'main'), /since main\n\nNo breaking changes\./)
})
