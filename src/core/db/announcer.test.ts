import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { Announcer, type AnnouncerHost } from './announcer.ts'

/** Creates an announcer whose clock stands still. Its statements and timers end when the test says so. */
function setUp() {
  const sent: unknown[] = []
  const statements: PromiseWithResolvers<{ rows: never[]; rowCount: number }>[] = []
  const timers: (() => void)[] = []
  const host: AnnouncerHost = {
    database: {
      isServer: true,
      query(_text, params = []) {
        const statement = Promise.withResolvers<{ rows: never[]; rowCount: number }>()
        sent.push(params[0])
        statements.push(statement)
        return statement.promise
      },
    },
    world: {
      clock: { monotonicMs: () => 0, wallMs: () => 0 },
      timers: {
        after(_ms, run) {
          timers.push(run)
          return () => undefined
        },
      },
    },
  }
  return {
    announcer: new Announcer(host, 'hf.jobs', 20),
    sent,
    async endStatements(error?: Error): Promise<void> {
      for (const { resolve, reject } of statements.splice(0))
        if (error === undefined) resolve({ rows: [], rowCount: 0 })
        else reject(error)
      await setImmediate()
    },
    runTimers(): void {
      for (const run of timers.splice(0)) run()
    },
  }
}

test('first-announcement-is-immediate: the payloads that follow a notification share the next one', async () => {
  const rig = setUp()

  for (const name of ['a', 'b']) rig.announcer.send(name)
  await setImmediate()
  await rig.endStatements()
  for (const name of ['b', 'a', 'b', 'c']) rig.announcer.send(name)
  await setImmediate()
  assert.deepEqual(rig.sent, [['a', 'b']])
  rig.runTimers()

  assert.deepEqual(rig.sent, [
    ['a', 'b'],
    ['b', 'a', 'c'],
  ])
})

test('announcer-uses-one-connection: payloads wait for a slow statement, and are sent even if it fails', async () => {
  const rig = setUp()

  for (const name of ['a', 'b', 'c']) {
    rig.announcer.send(name)
    await setImmediate()
    rig.runTimers()
  }
  assert.deepEqual(rig.sent, [['a']])
  await rig.endStatements(new Error('the connection was lost'))
  rig.runTimers()

  assert.deepEqual(rig.sent, [['a'], ['b', 'c']])
})
