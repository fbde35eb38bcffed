import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../../base/errors/error.ts'
import { Semaphore } from './semaphore.ts'

const unreachable = (pattern: RegExp) => (error: unknown) =>
  isHoldfastError(error, 'HF_DB_UNREACHABLE') && pattern.test(error.message)

/** Creates a semaphore whose timers fire only when `expire` is called. */
function createSemaphore(slotsMax: number, waitersMax: number) {
  const activeTimers = new Set<() => void>()
  const timers = {
    after: (_delayMs: number, run: () => void) => {
      activeTimers.add(run)
      return () => activeTimers.delete(run)
    },
  }
  const expire = (): void => {
    for (const run of activeTimers) run()
  }
  return {
    places: new Semaphore({ name: 'db', slotsMax, waitersMax, timers }),
    running: activeTimers,
    expire,
  }
}

test('semaphore-grants-in-order: slots are granted in the order of the requests', async () => {
  const { places: semaphore } = createSemaphore(1, 10)
  const order: number[] = []
  await semaphore.acquire(100)
  const waiting = [1, 2, 3].map(async (each) => {
    await semaphore.acquire(100)
    order.push(each)
    semaphore.release()
  })

  semaphore.release()
  await Promise.all(waiting)

  assert.deepEqual(order, [1, 2, 3])
  assert.ok(semaphore.hasFreeSlot)
})

test('semaphore-grants-in-order: a caller that timed out never gets a slot', async () => {
  const { places: semaphore, running: activeTimers, expire } = createSemaphore(1, 10)
  await semaphore.acquire(100)
  const late = assert.rejects(
    semaphore.acquire(100),
    unreachable(/none of its 1 connections.*within 100 ms/),
  )

  expire()
  await late
  semaphore.release()

  assert.ok(semaphore.hasFreeSlot)
  assert.equal(activeTimers.size, 0)
})

test('semaphore-is-bounded: a caller is rejected immediately when the wait queue is full', async () => {
  const { places: semaphore } = createSemaphore(1, 1)
  await semaphore.acquire(100)
  const waiting = semaphore.acquire(100)

  await assert.rejects(semaphore.acquire(100), unreachable(/1 callers are already waiting/))

  semaphore.release()
  await waiting
})

test('closing rejects both waiting callers and new callers', async () => {
  const { places: semaphore } = createSemaphore(1, 10)
  await semaphore.acquire(100)
  const waiting = assert.rejects(semaphore.acquire(100), unreachable(/closed/))

  semaphore.close()

  await waiting
  await assert.rejects(semaphore.acquire(100), unreachable(/closed/))
})
