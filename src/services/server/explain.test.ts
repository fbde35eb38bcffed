/**
 * Tests that an explanation lists every enforced setting and where it was declared.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { edge } from '../../calls/model/edge.ts'
import type { Service } from '../model/service.ts'
import { payments } from '../../../test/support/payments.ts'
import { explain, explainServer } from './explain.ts'
import { clientStages } from '../../calls/client/client-pipeline.ts'

const pay = edge(payments, {
  only: 'all',
  deadline: '1s',
  concurrency: 7,
  criticality: 'sheddable',
  ops: {
    balance: {
      hedge: '80ms',
      cache: { maxAge: '1s' },
      retry: { maxAttempts: 2 },
      fallback: { cents: 0 },
    },
  },
})

function leaves(value: unknown, path = ''): readonly string[] {
  if (typeof value === 'number' || typeof value === 'string') return [path]
  if (typeof value !== 'object' || value === null) return []
  return Object.entries(value).flatMap(([name, inner]) =>
    leaves(inner, path === '' ? name : `${path}.${name}`),
  )
}

test('the explained stages match the stages that run, in order', () => {
  const explained = explain(pay.balance).map(({ name, why }) => ({ name, why }))

  assert.deepEqual(
    explained,
    clientStages.map(({ name, why }) => ({ name, why })),
  )
})

test('every value in the policy is explained exactly once', () => {
  const { declared: _, fallback, ...numbers } = pay.balance.policy
  const explained = explain(pay.balance)
    .flatMap((stage) => stage.numbers.filter(({ from }) => from !== 'fixed'))
    .map(({ name }) => name)

  assert.ok(fallback !== undefined && explained.includes('fallback'))
  assert.deepEqual(
    explained.filter((name) => name !== 'fallback').toSorted(),
    leaves(numbers).toSorted(),
  )
})

test('each value shows whether it comes from the edge, the operation or a default', () => {
  const from = Object.fromEntries(
    explain(pay.balance).flatMap((stage) => stage.numbers.map((each) => [each.name, each.from])),
  )

  assert.deepEqual(
    [
      from['deadlineMs'],
      from['edge.bulkhead.inFlightMax'],
      from['attemptsMax'],
      from['hedge.delayMs'],
    ],
    ['edge', 'edge', 'operation', 'operation'],
  )
  assert.deepEqual([from['breaker.openMs'], from['hedge.burst']], ['default', 'default'])
})

test('fixed values are explained too, such as the fraction of the deadline for the first attempt', () => {
  const numbers = explain(pay.balance).flatMap((stage) => stage.numbers)

  const firstAttemptRatio = numbers.find(({ name }) => name === 'firstAttemptRatio')
  assert.deepEqual(firstAttemptRatio, { name: 'firstAttemptRatio', value: 0.6, from: 'fixed' })
})

/** Returns the values of one server stage, each with its source. */
const stageValues = (service: Partial<Service>, stageName: string): unknown => {
  const found = explainServer({ declared: [], ...service }).find(({ name }) => name === stageName)
  return found?.isActive === true ? found.numbers.map(({ value, from }) => [value, from]) : 'absent'
}

test('the server stages include the quota only if the service declares one', () => {
  const quota = { perSecond: 20, burst: 40, scope: 'instance' } as const

  assert.equal(stageValues({}, 'quota'), 'absent')
  assert.equal(stageValues({}, 'response headers'), 'absent')
  assert.deepEqual(stageValues({ quota }, 'response headers'), [])
  assert.deepEqual(stageValues({ quota, declared: ['quota.perSecond'] }, 'quota'), [
    [20, 'service'],
    [40, 'default'],
    ['instance', 'default'],
  ])
  assert.equal(stageValues({ quota }, 'shared quota'), 'absent')
  assert.deepEqual(stageValues({ quota: { ...quota, scope: 'global' } }, 'shared quota'), [
    [250, 'fixed'],
  ])
})

test('a stage that the operation does not use is listed as inactive, without values', () => {
  const cache = explain(pay.authorize).find(({ name }) => name === 'cache')

  assert.deepEqual([cache?.isActive, cache?.numbers], [false, []])
})
