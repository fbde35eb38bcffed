import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  ActiveOverride,
  enterOverrides,
  leaveOverrides,
  OperatorOverrides,
  type OverrideLimits,
} from './active-overrides.ts'

function override(id: string, limits: OverrideLimits, tenant = ''): ActiveOverride {
  const author = { actor: 'ann', reason: 'test', startsAtMs: 0, endsAtMs: 0 }
  return new ActiveOverride({ id, target: 'a', tenant, caller: '', limits, ...author }, 1_000)
}

test('setting an override again does not forget the work in flight', () => {
  const all = new OperatorOverrides()
  all.replace([override('1', { concurrency: 1 })])
  const first = all.find(0, ['a'])
  assert.equal(enterOverrides(first, 0), undefined)
  all.replace([override('2', { concurrency: 1 })])
  assert.equal(enterOverrides(all.find(0, ['a']), 0)?.stored.id, '2')
  leaveOverrides(first)
  assert.equal(enterOverrides(all.find(0, ['a']), 0), undefined)
})

test('a paused tenant uses none of the rate of the others, and the pause expires without a database', () => {
  const all = new OperatorOverrides()
  all.replace([override('1', { rate: 1 }), override('2', { pause: true }, 'acme')])
  assert.equal(enterOverrides(all.find(0, ['a'], 'acme'), 0)?.stored.id, '2')
  assert.equal(enterOverrides(all.find(0, ['a'], 'globex'), 0), undefined)
  assert.deepEqual(all.find(1_000, ['a'], 'acme'), [])
})
