/**
 * The liveness and readiness checks of a service.
 *
 * `/livez` shows that the event loop is responsive. It never queries the database, because a
 * database outage would then restart every process that depends on it.
 *
 * `/readyz` writes a row, because a database that has become read-only still responds to `select 1`
 * (`docs/failures/read-only-database.md`). It reports reads and writes separately. It also fails
 * while the relay is stalled, because the service would accept commands whose events are not
 * delivered. A consumer or broker that is down is reported but does not make the producer unready.
 *
 * Invariants:
 *   L1. At most one probe runs at a time, and its result is cached for one second, so that health
 *       checks cannot overload the database.
 */
import type { RelayHealth } from '../messaging/index.ts'
import { isHoldfastError } from '../errors/index.ts'
import type { Database } from '../db/index.ts'
import type { IncomingRequest, WireResponse, World } from '../world/index.ts'

/** The lifecycle phase of a service host. */
export type Phase = 'starting' | 'ready' | 'draining' | 'stopped'

/** The response body of `/readyz`. */
export interface Readiness {
  readonly ready: boolean
  readonly phase: Phase
  readonly reads: 'up' | 'down'
  readonly writes: 'up' | 'down'
  /** The error code, if the database probe failed. */
  readonly code?: string
  /** Present while the relay has problems. */
  readonly relay?: RelayHealth
}

/** The health checks of one service. */
export interface Health {
  readiness(): Promise<Readiness>
  /**
   * Handles `/livez` and `/readyz`, and rejects all other requests while the service is starting or
   * stopped. Otherwise it returns `undefined`.
   */
  handle(request: Pick<IncomingRequest, 'path'>): Promise<WireResponse | undefined>
  /**
   * Like `/readyz`, but ignores the relay: a service can consume events while it cannot send its
   * own.
   */
  consumerReadiness(): Promise<WireResponse>
}

const PROBE_TIMEOUT_MS = 1_000
const PROBE_CACHE_MS = 1_000

/** A database probe. `endedMs` is `undefined` while it is running. */
interface Probe {
  endedMs: number | undefined
  readonly result: Promise<Omit<Readiness, 'phase'>>
}

/** Creates the health checks of a service. `phase` returns its current lifecycle phase. */
export function createHealth(
  database: Database,
  world: World,
  phase: () => Phase,
  relayHealth: () => RelayHealth | undefined = () => undefined,
): Health {
  let cached: Probe | undefined
  const startProbe = (): Probe => {
    const started: Probe = { endedMs: undefined, result: probeDatabase(database) }
    void started.result.finally(() => {
      started.endedMs = world.clock.monotonicMs()
    })
    return started
  }
  const databaseReadiness = async (): Promise<Readiness> => {
    const now = world.clock.monotonicMs()
    if (phase() !== 'ready') return { ready: false, phase: phase(), reads: 'down', writes: 'down' }
    if (cached === undefined || now - (cached.endedMs ?? now) > PROBE_CACHE_MS)
      cached = startProbe()
    return { ...(await cached.result), phase: phase() }
  }
  const readiness = async (): Promise<Readiness> => {
    const result = await databaseReadiness()
    const relay = result.phase === 'ready' ? relayHealth() : undefined
    if (relay === undefined) return result
    return { ...result, ready: result.ready && relay.status !== 'stalled', relay }
  }
  const handle = async ({
    path,
  }: Pick<IncomingRequest, 'path'>): Promise<WireResponse | undefined> => {
    if (path === '/livez') return json(200, { alive: true, phase: phase() })
    if (path === '/readyz') return toResponse(await readiness())
    return phase() === 'starting' || phase() === 'stopped' ? notReadyResponse(phase()) : undefined
  }
  const consumerReadiness = async (): Promise<WireResponse> => toResponse(await databaseReadiness())
  return { readiness, handle, consumerReadiness }
}

function toResponse(readiness: Readiness): WireResponse {
  return json(readiness.ready ? 200 : 503, readiness)
}

async function probeDatabase(database: Database): Promise<Omit<Readiness, 'phase'>> {
  try {
    await database.query(
      `insert into hf.lease (name, token, holder, expires_at) values ('beat', 0, '', clock_timestamp())
       on conflict (name) do update set expires_at = clock_timestamp()`,
      [],
      { timeoutMs: PROBE_TIMEOUT_MS },
    )
    return { ready: true, reads: 'up', writes: 'up' }
  } catch (error) {
    const code = isHoldfastError(error) ? error.code : 'HF_DB_UNREACHABLE'
    return { ready: false, reads: await probeReads(database), writes: 'down', code }
  }
}

async function probeReads(database: Database): Promise<'up' | 'down'> {
  try {
    await database.query('select 1', [], { timeoutMs: PROBE_TIMEOUT_MS })
    return 'up'
  } catch {
    // Only the status matters here. The failed write has already provided the error code.
    return 'down'
  }
}

function notReadyResponse(phase: Phase): WireResponse {
  const problem = {
    type: 'urn:holdfast:error:HF_DRAINING',
    title: phase === 'starting' ? 'the service is starting' : 'the service has stopped',
    status: 503,
    code: 'HF_DRAINING',
    effect: 'none',
  }
  const response = json(503, problem)
  return {
    ...response,
    headers: {
      'content-type': 'application/problem+json',
      'retry-after': '1',
      'cache-control': 'no-store',
    },
  }
}

function json(status: number, value: unknown): WireResponse {
  return {
    status,
    headers: { 'content-type': 'application/json', 'cache-control': 'no-store' },
    body: new TextEncoder().encode(JSON.stringify(value)),
  }
}
