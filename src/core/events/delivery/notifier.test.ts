import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Database } from '../../db/database.ts'
import { Notifier } from './notifier.ts'

/** Creates a notifier with manual timers and a database that counts notifications. */
function setUp(): {
  readonly notifier: Notifier
  readonly notifications: () => number
  readonly runTimers: () => void
} {
  let notifications = 0
  const due: (() => void)[] = []
  const database: Database = {
    exclusive: false,
    query: async () => {
      notifications += 1
      return { rows: [], rowCount: 0 }
    },
    queryAll: () => Promise.reject(new Error('a notification must be a single statement')),
    transaction: () => Promise.reject(new Error('a notification must not use a transaction')),
    listen: () => () => {},
    close: async () => {},
  }
  const after = (_delayMs: number, run: () => void): (() => void) => {
    due.push(run)
    return () => due.splice(due.indexOf(run), 1)
  }
  const runTimers = (): void => {
    for (const run of due.splice(0)) run()
  }
  return {
    notifier: new Notifier(database, { after }, 'hf.outbox'),
    notifications: () => notifications,
    runTimers,
  }
}

test('notifications-are-debounced: a thousand transactions within the debounce interval send one notification', () => {
  const { notifier, notifications, runTimers } = setUp()
  notifier.listen(() => {})

  for (let n = 0; n < 1_000; n += 1) notifier.notify()
  assert.equal(notifications(), 0)
  runTimers()
  runTimers()

  assert.equal(notifications(), 1)
})

test('notifications-are-debounced: a transaction after a notification sends another one', () => {
  const { notifier, notifications, runTimers } = setUp()
  notifier.listen(() => {})

  notifier.notify()
  runTimers()
  notifier.notify()
  runTimers()

  assert.equal(notifications(), 2)
})

test('stopping cancels the pending notification and prevents new ones', () => {
  const { notifier, notifications, runTimers } = setUp()
  notifier.listen(() => {})

  notifier.notify()
  notifier.stop()
  notifier.notify()
  runTimers()

  assert.equal(notifications(), 0)
})
