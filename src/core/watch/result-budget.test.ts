import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ResultBudget } from './result-budget.ts'

test('an account with large answers gets fewer and goes last, until the backlog ends', () => {
  const budget = new ResultBudget()
  const lookups = [{ account: 'greedy' }, { account: 'modest' }]
  budget.end(Array.from({ length: budget.begin() }, () => ({ account: 'greedy', chars: 100_000 })))
  assert.deepEqual(budget.order(lookups), lookups.toReversed())
  assert.equal(budget.begin(), 10)
  budget.end([])
  assert.deepEqual(budget.order(lookups), lookups)
  assert.equal(budget.begin(), 20)
})

test('a statement that has failed is repeated for one answer', () => {
  const budget = new ResultBudget()
  assert.deepEqual([budget.begin(), budget.begin()], [200, 1])
})
