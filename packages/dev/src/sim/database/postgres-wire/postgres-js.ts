/**
 * Records the code that sends each statement through postgres.js. The driver's behavior does not change.
 */
import { captureDriverCall, type DriverCall } from '../driver-call.ts'
import type { WireSession } from '../wire-session.ts'

const QUERY_MODULE = /\/node_modules\/postgres(?:-\d+)?\/(?:cjs\/)?src\/query\.js$/

/** More statements than the driver pipelines on one connection. */
const PENDING_MAX = 1_000

interface Query {
  readonly executed: boolean
  /** Version 4 keeps the text here, and version 3 in `statement`. */
  readonly built?: { readonly text: string } | null
  readonly statement: { readonly string: string } | null
  handle: (this: Query) => unknown
  resolve: (value: unknown) => unknown
  reject: (error: unknown) => unknown
}

/** Observes the driver if `module` is the one that defines its queries. */
export function observePostgresJs(
  module: { readonly filename: string; readonly exports: unknown },
  sessions: ReadonlyMap<number, WireSession> | undefined,
): void {
  if (sessions === undefined || !QUERY_MODULE.test(module.filename)) return
  const prototype: Query = Object(module.exports).Query.prototype
  const { handle } = prototype
  const pendingBySession = new WeakMap<WireSession, Map<Query, DriverCall>>()
  prototype.handle = function (): unknown {
    if (this.executed) return handle.call(this)
    const call = captureDriverCall()
    onAssigned(this, (processId) => {
      const session = sessions.get(processId)
      if (session === undefined) return
      const pending = pendingBySession.get(session) ?? new Map<Query, DriverCall>()
      if (pending.size < PENDING_MAX) pendingBySession.set(session, pending.set(this, call))
      session.findCall = (text) =>
        (
          [...pending].find(([{ built, statement }]) =>
            (built?.text ?? statement?.string)?.includes(text),
          ) ?? [...pending][0]
        )?.[1]
      for (const key of ['resolve', 'reject'] as const) {
        const settle = this[key]
        this[key] = (value) => {
          pending.delete(this)
          return settle.call(this, value)
        }
      }
    })
    return handle.call(this)
  }
}

/** A connection sets the `state` of a query just before it sends it. */
function onAssigned(query: Query, listener: (processId: number) => void): void {
  let state: { readonly pid: number } | null = null
  Object.defineProperty(query, 'state', {
    get: () => state,
    set(assigned: typeof state) {
      state = assigned
      if (assigned !== null) listener(assigned.pid)
    },
  })
}
