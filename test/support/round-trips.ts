/** Records the round trips that a pool's connections make. */
import type { ConnectionPool } from '../../src/core/db/connection.ts'
import { runTogether } from '../../src/core/db/pooled-connection.ts'

/** A pool that records. */
export interface RecordedPool {
  readonly pool: ConnectionPool
  /** Returns the texts of the statements of each round trip since the last call. */
  take(): string[][]
}

/** Wraps a pool. PGlite's round trips are recorded as they would be on a server. */
export function recordRoundTrips(inner: ConnectionPool): RecordedPool {
  const trips: string[][] = []
  const pool: ConnectionPool = {
    exclusive: inner.exclusive,
    close: () => inner.close(),
    async acquire(waitMsMax) {
      const connection = await inner.acquire(waitMsMax)
      return {
        schema: connection.schema,
        release: (options) => connection.release(options),
        runPipelined: (statements, results) => {
          trips.push(statements.map(({ text }) => text))
          return runTogether(connection, statements, results)
        },
        query: (text, ...rest) => {
          trips.push([text])
          return connection.query(text, ...rest)
        },
        script: (text) => {
          trips.push([text])
          return connection.script(text)
        },
      }
    },
  }
  return { pool, take: () => trips.splice(0) }
}

/** Names the first write of each statement, or else its first word. Savepoints are left out. */
export function summarizeRoundTrip(texts: readonly string[]): string {
  return texts
    .filter((text) => !text.startsWith('savepoint'))
    .map(summarizeStatement)
    .join(', ')
}

function summarizeStatement(text: string): string | undefined {
  const write = /\b(insert|update|delete)(?: into| from)? (?!skip|set)([\w.]+)/.exec(text)
  return write?.slice(1).join(' ') ?? /\w+/.exec(text)?.[0]
}
