/**
 * An explanation says all that is enforced, and who chose it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { edge, type Service } from '../model/index.ts'
import { payments } from '../../../../test/support/payments.ts'
import { explain, explainIncoming } from './explain.ts'
import { outgoing } from './client/client-pipeline.ts'

const pay = edge(payments, {
  deadline: '1s',
  concurrency: 7,
  criticality: 'sheddable',
  ops: { balance: { hedge: '80ms', cache: { fresh: '1s' }, retry: 2, fallback: { cents: 0 } } },
})

function leaves(value: unknown, path = ''): readonly string[] {
  if (typeof value === 'number' || typeof value === 'string') return [path]
  if (typeof value !== 'object' || value === null) return []
  return Object.entries(value).flatMap(([name, inner]) =>
    leaves(inner, path === '' ? name : `${path}.${name}`),
  )
}

test('the stages explained are the stages run, in their order', () => {
  const explained = explain(pay.balance).map(({ name, why }) => ({ name, why }))

  assert.deepEqual(
    explained,
    outgoing.map(({ name, why }) => ({ name, why })),
  )
})

test('every number of the policy is explained once', () => {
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

test('a number says whether the edge, the operation or nobody chose it', () => {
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

test('what carries a call is explained, and for a foreign callee it is HTTP', () => {
  const multiplexed = edge(payments, { deadline: '1s', transport: 'mux' })
  const carriers = [false, true].map((isForeign) =>
    explain(multiplexed.balance, { isForeign })
      .find(({ name }) => name === 'transport')
      ?.numbers.find(({ name }) => name === 'edge.transport'),
  )

  assert.deepEqual(
    carriers.map((each) => each?.value),
    ['mux', 'http'],
  )
})

test('what nobody can choose is explained, too: why the first attempt of a second is told 600 ms', () => {
  const numbers = explain(pay.balance).flatMap((stage) => stage.numbers)

  const firstShare = numbers.find(({ name }) => name === 'firstShare')
  assert.deepEqual(firstShare, { name: 'firstShare', value: 0.6, from: 'fixed' })
})

/** The numbers of one hop, and who chose each. */
const numbersIn = (service: Partial<Service>, hop: string): unknown => {
  const found = explainIncoming({ tellsTiming: false, declared: [], ...service }).find(
    ({ name }) => name === hop,
  )
  return found?.isActive === true ? found.numbers.map(({ value, from }) => [value, from]) : 'absent'
}

test('the way into a service is explained with its quota, where it has one', () => {
  const quota = { perSecond: 20, burst: 40, isShared: false }

  assert.equal(numbersIn({}, 'quota'), 'absent')
  assert.equal(numbersIn({}, 'telling'), 'absent')
  assert.deepEqual(numbersIn({ quota }, 'telling'), [])
  assert.deepEqual(numbersIn({ quota, declared: ['quota.perSecond'] }, 'quota'), [
    [20, 'service'],
    [40, 'default'],
  ])
  assert.equal(numbersIn({ quota }, 'shared quota'), 'absent')
  assert.deepEqual(numbersIn({ quota: { ...quota, isShared: true } }, 'shared quota'), [
    [250, 'fixed'],
  ])
})

test('what an operation does not have is named and has no numbers', () => {
  const cache = explain(pay.authorize).find(({ name }) => name === 'cache')

  assert.deepEqual([cache?.isActive, cache?.numbers], [false, []])
})
