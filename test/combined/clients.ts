/** What tenants and an operator do to the combined system when it runs in real processes. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { createTestIssuer } from 'holdfast-dev/tokens'
import { spawnCli } from '../support/command-line.ts'
import { byLevel } from '../support/level.ts'
import { assertNothingLostOrLeaked, type ReadRows } from './checks.ts'
import { combined } from './system.ts'
import type { Driver, Request, Response, Tenant } from './tenants.ts'

/** The pause before each request of a chaos test. Each round adds hostile work, which is retried until the end. */
export const PAUSE_MS: number = byLevel({ push: 100, full: 0 })

/** Longer than the deadline of a public request, so that a running server always responds first. */
const REQUEST_TIMEOUT_MS = 7_000

/** Pass its `environment` to the instances. */
export const issuer = createTestIssuer({ system: combined })

export type Environment = Readonly<Record<string, string>>

/** The databases, as the CLI and the checks reach them. */
export interface Databases {
  readonly environment: Environment
  readonly read: ReadRows
}

/** One HTTP request. The times are those of `performance.now()`. */
export interface Exchange {
  readonly origin: string
  readonly request: Request
  /** `undefined` if none arrived. */
  readonly response: Response | undefined
  readonly startedMs: number
  readonly endedMs: number
}

interface DriverOptions {
  /** Returns the instances that receive requests now. */
  readonly origins: () => readonly string[]
  /** The pause before each request, which limits the load. */
  readonly pauseMs?: number
  readonly onExchange?: (exchange: Exchange) => void
  readonly signal?: AbortSignal
}

/** Sends requests to the instances in turn. */
export function createDriver({ origins, pauseMs = 0, onExchange, signal }: DriverOptions): Driver {
  let count = 0
  return {
    token: (claims) => issuer.token(claims),
    sleep: (ms) => sleep(ms, undefined, { signal }),
    async request(_, request) {
      await sleep(pauseMs)
      const origin = origins()[(count += 1) % origins().length] ?? assert.fail()
      const startedMs = performance.now()
      const response = await send(origin, request).catch(() => undefined)
      onExchange?.({ origin, request, response, startedMs, endedMs: performance.now() })
      return response ?? assert.fail('no response')
    },
  }
}

async function send(origin: string, { method, path, headers, body }: Request): Promise<Response> {
  const response = await fetch(`${origin}${path}`, {
    method,
    headers: { ...headers, 'content-type': 'application/json' },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
  })
  return {
    status: response.status,
    headers: Object.fromEntries(response.headers),
    text: await response.text(),
  }
}

/**
 * Runs a `holdfast` command and returns its output. Throws if it fails. The command has its own process,
 * because commands can overlap, and `profile.ts` reads the environment when it is imported.
 */
export async function operate({ environment }: Databases, ...args: string[]): Promise<string> {
  const { code, out, errors } = await spawnCli([...args, 'test/combined'], environment)
  assert.equal(code, 0, out + errors)
  return out
}

/** Asserts that all work has taken effect once. */
export async function assertSettled(
  { read }: Databases,
  tenants: readonly Tenant[],
): Promise<void> {
  await assertNothingLostOrLeaked(read, tenants, { mayWorkflowsBeCanceled: false })
}
