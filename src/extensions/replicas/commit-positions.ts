/**
 * Reads the primary's position after each commit of a request.
 *
 * Invariants:
 *   position-is-read-after-commit: The position is read after COMMIT. Inside the transaction it would precede the
 *     commit record, and a replica could reach it without having the write.
 *   position-uses-the-committing-connection: It is read on the connection that committed. Another one could lead to a
 *     new primary that has lost the write.
 *   position-has-own-round-trip: It is a round trip of its own, so that its failure is not taken for a failed commit.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import type { Connection, ConnectionPool, Statement } from '../../core/db/connection.ts'
import { runTogether } from '../../core/db/pooled-connection.ts'
import type { WalState } from '../../core/db/wal-state.ts'
import type { Rows } from '../../core/model/executor.ts'
import { readStateBetween } from './server-state.ts'

/** What the commits of one request have reported. */
export interface Commits {
  /** The state after the last commit. It is `'unknown'` if that could not be read. */
  last: WalState | 'unknown' | undefined
}

interface Recording extends Commits {
  /** Background work that a request wakes inherits its context, and outlives it. */
  isOpen: boolean
}

const storage = new AsyncLocalStorage<Recording>()

/** Runs `work`, and returns what its commits on a pool from `withCommitPositions` reported. */
export async function recordCommits<T>(
  work: () => Promise<T>,
): Promise<Commits & { readonly value: T }> {
  const recording: Recording = { last: undefined, isOpen: true }
  try {
    const value = await storage.run(recording, work)
    return { value, last: recording.last }
  } finally {
    recording.isOpen = false
  }
}

/** Returns a view of the pool whose commits report to `recordCommits`. */
export function withCommitPositions(pool: ConnectionPool): ConnectionPool {
  return {
    exclusive: pool.exclusive,
    isServer: pool.isServer === true,
    async acquire(waitMsMax) {
      const recording = storage.getStore()
      const connection = await pool.acquire(waitMsMax)
      return recording?.isOpen === true ? recordingConnection(connection, recording) : connection
    },
    ...(pool.listen && { listen: pool.listen.bind(pool) }),
    ...(pool.openDedicated && { openDedicated: pool.openDedicated.bind(pool) }),
    ...(pool.usage && { usage: pool.usage.bind(pool) }),
    close: async () => pool.close(),
  }
}

function recordingConnection(connection: Connection, recording: Recording): Connection {
  return {
    schema: connection.schema,
    address: connection.address,
    hasLoadedCitus: connection.hasLoadedCitus,
    query: (...args) => connection.query(...args),
    script: (text) => connection.script(text),
    release: (options) => connection.release(options),
    async runPipelined<Row>(
      statements: readonly Statement[],
      completed?: Rows<Row>[],
    ): Promise<readonly Rows<Row>[]> {
      const results = await runTogether(connection, statements, completed)
      if (statements.at(-1)?.text === 'commit') await recordPosition(connection, recording)
      return results
    },
  }
}

async function recordPosition(connection: Connection, recording: Recording): Promise<void> {
  const wal = await readStateBetween(connection, { wal: true, heartbeat: false }).then(
    ({ state }) => state.wal,
    () => undefined,
  )
  const { last } = recording
  if (wal === undefined || last === 'unknown') recording.last = 'unknown'
  else if (last === undefined || last.incarnation !== wal.incarnation || last.lsn < wal.lsn)
    recording.last = wal
}
