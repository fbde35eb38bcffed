import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OperationLimiter } from './operation-limiter.ts'

test('started-operations-are-bounded: no more operations start than the limit allows', async () => {
  const limiter = new OperationLimiter(2)
  const started: number[] = []
  const operation = (n: number) => async () => void started.push(n)

  await limiter.run(operation(1))
  await limiter.run(operation(2))
  void limiter.run(operation(3))

  assert.deepEqual(started, [1, 2])
  assert.equal(limiter.count, 2)
})

test('closed-limiter-is-idle: the limiter closes once it has blocked an operation and none is in flight', async () => {
  const limiter = new OperationLimiter(1)
  const { promise, resolve } = Promise.withResolvers<void>()
  const first = limiter.run(async () => promise)
  void limiter.run(async () => undefined)

  assert.equal(limiter.isClosed, false, 'the first operation is still in flight')
  resolve()
  await first

  assert.equal(limiter.isClosed, true)
})

test('a limiter that has blocked nothing is not closed', async () => {
  const limiter = new OperationLimiter(Infinity)

  await limiter.run(async () => undefined)

  assert.equal(limiter.isClosed, false)
})
