/**
 * Tests transactions against a slow, unresponsive or disconnected database, using a scripted
 * connection and a manual clock. The behavior of real databases is tested in
 * test/conformance/database.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { isHoldfastError } from '../base/errors/error.ts'
import type { Rows } from '../model/executor.ts'
import type { Connection, ConnectionPool } from './connection.ts'
import { openDatabase } from './create-database.ts'

const failsWith = (code: string, effect?: 'none' | 'unknown') => (error: unknown) =>
  isHoldfastError(error) && error.code === code && (effect ?? error.effect) === error.effect

/** A clock and timers that advance only when the test advances them. */
class ManualTime {
  nowMs = 0
  readonly #timers = new Set<{ readonly atMs: number; readonly run: () => void }>()

  readonly clock = { monotonicMs: () => this.nowMs, wallMs: () => this.nowMs }
  readonly random = { float: () => 0.5, bytes: (length: number) => new Uint8Array(length) }
  readonly timers = {
    after: (delayMs: number, run: () => void) => {
      const timer = { atMs: this.nowMs + delayMs, run }
      this.#timers.add(timer)
      return () => this.#timers.delete(timer)
    },
  }

  get pending(): number {
    return this.#timers.size
  }

  /** Advances the clock and runs every timer that becomes due. */
  async advance(ms: number): Promise<void> {
    this.nowMs += ms
    for (;;) {
      await setImmediate()
      const due = [...this.#timers].find(({ atMs }) => atMs <= this.nowMs)
      if (due === undefined) return
      this.#timers.delete(due)
      due.run()
    }
  }
}

/** The outcome of a statement: success, an error, or a promise that the test settles. */
type ScriptedOutcome = 'ok' | Error | Promise<unknown>

/** A pool whose connections follow a script and record the statements that they receive. */
class ScriptedPool implements ConnectionPool {
  readonly exclusive = true
  readonly statements: string[] = []
  readonly brokenOnRelease: boolean[] = []
  reply: (text: string) => ScriptedOutcome = () => 'ok'

  async acquire(): Promise<Connection> {
    return {
      query: async <Row>(text: string): Promise<Rows<Row>> => {
        await this.#execute(text)
        return { rows: [], rowCount: 0 }
      },
      script: (text) => this.#execute(text),
      release: ({ broken }) => void this.brokenOnRelease.push(broken),
    }
  }

  async close(): Promise<void> {}

  async #execute(text: string): Promise<void> {
    this.statements.push(text.split(/[;\s]/)[0] ?? '')
    const reply = this.reply(text)
    if (reply instanceof Error) throw reply
    if (reply !== 'ok') await reply
  }
}

function createScriptedDatabase(reply: (text: string) => ScriptedOutcome) {
  const [connections, time] = [new ScriptedPool(), new ManualTime()]
  connections.reply = reply
  return { connections, time, database: openDatabase(connections, time) }
}

const sqlError = (code: string): Error => Object.assign(new Error('driver message'), { code })
const options = { timeoutMs: 1_000 }

test('run-settles-by-the-deadline: the caller times out at the deadline if the database never responds', async () => {
  const stalled = Promise.withResolvers()
  const { connections, time, database } = createScriptedDatabase((text) =>
    text === 'slow' ? stalled.promise : 'ok',
  )
  const timedOut = assert.rejects(
    database.transaction(options, (tx) => tx.query('slow')),
    failsWith('HF_DB_TIMEOUT', 'none'),
  )
  await setImmediate()

  await time.advance(1_000)

  await timedOut
  assert.deepEqual(
    connections.brokenOnRelease,
    [],
    'connection-is-released-once: the connection is not released while the statement runs',
  )
  stalled.resolve(undefined)
  await setImmediate()
  assert.deepEqual(connections.statements, ['begin', 'slow', 'rollback'])
  assert.deepEqual(
    connections.brokenOnRelease,
    [false],
    'connection-is-released-once: the connection is released after the rollback',
  )
  assert.equal(time.pending, 0)
})

test('connection-is-released-once: a connection whose statement never finishes is discarded', async () => {
  const { connections, time, database } = createScriptedDatabase((text) =>
    text === 'slow' ? new Promise(() => {}) : 'ok',
  )
  const timedOut = assert.rejects(
    database.transaction(options, (tx) => tx.query('slow')),
    failsWith('HF_DB_TIMEOUT'),
  )
  await setImmediate()
  await time.advance(1_000)
  await timedOut

  await time.advance(5_000)

  assert.deepEqual(connections.brokenOnRelease, [true])
  assert.deepEqual(connections.statements, ['begin', 'slow'])
})

test('late-statements-are-never-sent: a statement that is still queued at the deadline is never sent', async () => {
  const stalled = Promise.withResolvers()
  const { connections, time, database } = createScriptedDatabase((text) =>
    text === 'slow' ? stalled.promise : 'ok',
  )
  const timedOut = assert.rejects(
    database.transaction(options, (tx) => Promise.all([tx.query('slow'), tx.query('next')])),
    failsWith('HF_DB_TIMEOUT'),
  )
  await setImmediate()

  await time.advance(1_000)
  await timedOut
  stalled.resolve(undefined)
  await setImmediate()

  assert.deepEqual(connections.statements, ['begin', 'slow', 'rollback'])
})

test('the timeouts are sent with BEGIN in one round trip', async () => {
  const texts: string[] = []
  const { database } = createScriptedDatabase((text) => {
    texts.push(text)
    return 'ok'
  })

  await database.transaction({ timeoutMs: 700, readOnly: true }, (tx) => tx.query('work'))

  assert.deepEqual(texts, [
    'begin isolation level read committed read only; set local statement_timeout = 700; ' +
      'set local lock_timeout = 700; set local idle_in_transaction_session_timeout = 1700',
    'work',
    'commit',
  ])
})

test('failed-commit-may-be-unknown: a connection lost before COMMIT has effect none and is discarded', async () => {
  const { connections, database } = createScriptedDatabase((text) =>
    text === 'work' ? sqlError('08006') : 'ok',
  )
  connections.reply = (text) => (text === 'work' || text === 'rollback' ? sqlError('08006') : 'ok')

  await assert.rejects(
    database.transaction(options, (tx) => tx.query('work')),
    failsWith('HF_DB_UNREACHABLE', 'none'),
  )

  assert.deepEqual(connections.brokenOnRelease, [true])
})

for (const code of ['08006', '57P01', 'ECONNRESET', '']) {
  test(`failed-commit-may-be-unknown: a COMMIT that fails with '${code}' has effect unknown`, async () => {
    const { database } = createScriptedDatabase((text) =>
      text === 'commit' ? sqlError(code) : 'ok',
    )

    await assert.rejects(
      database.transaction(options, (tx) => tx.query('work')),
      failsWith('HF_DB_COMMIT_UNKNOWN', 'unknown'),
    )
  })
}

test('failed-commit-may-be-unknown: a COMMIT that the server rejects with a SQLSTATE has effect none', async () => {
  const { database } = createScriptedDatabase((text) =>
    text === 'commit' ? sqlError('23505') : 'ok',
  )

  await assert.rejects(
    database.transaction(options, (tx) => tx.query('work')),
    failsWith('HF_DB_STATEMENT_FAILED', 'none'),
  )
})

test('failed-commit-may-be-unknown: a commit error has effect unknown if the server crashes afterwards', async () => {
  // After a PANIC, the commit record may already be in the WAL, and crash recovery then applies it.
  const { database } = createScriptedDatabase((text) =>
    text === 'commit' || text === 'alone'
      ? sqlError('53100')
      : text === 'rollback'
        ? sqlError('08006')
        : 'ok',
  )

  await assert.rejects(
    database.transaction(options, (tx) => tx.query('work')),
    failsWith('HF_DB_COMMIT_UNKNOWN', 'unknown'),
  )
  await assert.rejects(database.query('alone'), failsWith('HF_DB_FULL', 'unknown'))
})

test('failed-commit-may-be-unknown: a COMMIT with no response by the deadline has effect unknown', async () => {
  const { time, database } = createScriptedDatabase((text) =>
    text === 'commit' ? new Promise(() => {}) : 'ok',
  )
  const timedOut = assert.rejects(
    database.transaction(options, (tx) => tx.query('work')),
    failsWith('HF_DB_COMMIT_UNKNOWN', 'unknown'),
  )
  await setImmediate()

  await time.advance(1_000)

  await timedOut
})

test('COMMIT is not sent after the deadline', async () => {
  const { connections, time, database } = createScriptedDatabase(() => 'ok')

  await assert.rejects(
    database.transaction(options, async (tx) => {
      await tx.query('work')
      time.nowMs += 1_000
    }),
    failsWith('HF_DB_TIMEOUT', 'none'),
  )

  assert.deepEqual(connections.statements, ['begin', 'work', 'rollback'])
})

test('work-commits-at-most-once: a conflict at COMMIT is retried after a backoff, within the deadline', async () => {
  let commits = 0
  const { connections, time, database } = createScriptedDatabase((text) => {
    if (text !== 'commit') return 'ok'
    commits += 1
    return commits === 1 ? sqlError('40001') : 'ok'
  })
  const done = database.transaction(options, async (tx) => {
    tx.beforeCommit({ text: 'work', params: [] })
    return 'value'
  })
  await setImmediate()
  assert.equal(commits, 1)

  // The first backoff is at most 10 ms, and the test's random source always returns 0.5.
  await time.advance(5)

  assert.equal(await done, 'value')
  const oneAttempt = ['begin', 'work', 'commit']
  assert.deepEqual(connections.statements, [...oneAttempt, 'rollback', ...oneAttempt])
})

test('statements-run-only-during-work: a transaction without statements sends nothing to the database', async () => {
  const { connections, database } = createScriptedDatabase(() => 'ok')

  await database.transaction(options, (tx) =>
    tx.savepoint(async () => ({ keep: true, value: undefined })),
  )

  assert.deepEqual(connections.statements, [])
  assert.deepEqual(connections.brokenOnRelease, [false])
})

test('a savepoint is created with its first statement and released with the statement after it', async () => {
  const { connections, database } = createScriptedDatabase(() => 'ok')
  const written = { keep: true, value: undefined }
  const sent = (): string[] => connections.statements.splice(0)

  await database.transaction(options, async (tx) => {
    await tx.savepoint(async () => {
      assert.deepEqual(sent(), [])
      await tx.query('inside')
      assert.deepEqual(sent(), ['begin', 'savepoint', 'inside'])
      return written
    })
    assert.deepEqual(sent(), [])
    await tx.query('behind')
    assert.deepEqual(sent(), ['release', 'behind'])
    await tx.savepoint(async () => written)
    await tx.query('last')
    assert.deepEqual(sent(), ['last'])
  })

  assert.deepEqual(sent(), ['commit'])
})

test('a beforeCommit statement is sent with COMMIT, unless its savepoint is rolled back', async () => {
  const { connections, database } = createScriptedDatabase(() => 'ok')

  await database.transaction(options, async (tx) => {
    await tx.query('work')
    tx.beforeCommit({ text: 'last', params: [] })
    await tx.savepoint(async () => {
      tx.beforeCommit({ text: 'undone', params: [] })
      return { keep: false, value: undefined }
    })
  })

  assert.deepEqual(connections.statements, ['begin', 'work', 'last', 'commit'])
})

test('failed-commit-may-be-unknown: a failed beforeCommit statement fails the transaction with effect none', async () => {
  const { database } = createScriptedDatabase((text) =>
    text === 'last' ? sqlError('23505') : 'ok',
  )

  await assert.rejects(
    database.transaction(options, async (tx) => tx.beforeCommit({ text: 'last', params: [] })),
    failsWith('HF_DB_STATEMENT_FAILED', 'none'),
  )
})

test('work-commits-at-most-once: a conflict is not retried if the backoff would exceed the deadline', async () => {
  let runs = 0
  const { database } = createScriptedDatabase((text) =>
    text === 'work' ? sqlError('40P01') : 'ok',
  )

  const failing = database.transaction({ timeoutMs: 4 }, async (tx) => {
    runs += 1
    await tx.query('work')
  })

  await assert.rejects(failing, failsWith('HF_DB_CONFLICT', 'none'))
  assert.equal(runs, 1)
})

test('work-commits-at-most-once: a conflict that was rolled back to a savepoint does not cause a retry', async () => {
  let runs = 0
  const { database } = createScriptedDatabase((text) =>
    text === 'work' ? sqlError('40P01') : 'ok',
  )

  const failing = database.transaction(options, async (tx) => {
    runs += 1
    await tx.savepoint(async () => {
      await tx.query('work').catch(() => undefined)
      return { keep: false, value: undefined }
    })
    throw new RangeError('unrelated error')
  })

  await assert.rejects(failing, RangeError)
  assert.equal(runs, 1)
})

test('no transaction begins after the deadline has expired', async () => {
  const { connections, database } = createScriptedDatabase(() => 'ok')

  await assert.rejects(
    database.transaction({ timeoutMs: 0 }, async () => {}),
    failsWith('HF_DEADLINE_EXPIRED', 'none'),
  )

  assert.deepEqual(connections.statements, [])
})

test('transactions-forbid-direct-database-use: a task that outlives its transaction can use the database again', async () => {
  const { database } = createScriptedDatabase(() => 'ok')
  const started = Promise.withResolvers<void>()
  let later: Promise<unknown> = Promise.resolve()

  await database.transaction(options, async () => {
    later = started.promise.then(() => database.query('select 1'))
  })
  started.resolve()

  await later
})

test('a loop without `await` reaches the limit on queued statements', async () => {
  const { database } = createScriptedDatabase((text) => (text === 'slow' ? setImmediate() : 'ok'))

  const flooding = database.transaction(options, async (tx) => {
    await Promise.all(Array.from({ length: 1_002 }, () => tx.query('slow')))
  })

  await assert.rejects(flooding, /more than 1000 statements/)
})
