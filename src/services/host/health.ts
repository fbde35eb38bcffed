/**
 * The liveness and readiness checks of a service.
 *
 * `/livez` shows that the event loop is responsive. It never queries the database, because a
 * database outage would then restart every process that depends on it.
 *
 * `/readyz` reports reads and writes separately, and passes while reads work. All instances share
 * the database, so failing while it is read-only would remove them all and stop queries too
 * (`docs/failures/read-only-database.md`). It fails while the relay is stalled, because the service
 * would accept commands whose events are not delivered. A consumer or broker that is down is
 * reported but does not make the producer unready.
 *
 * Invariants:
 *   health-probes-are-cached: At most one probe of each kind runs at a time, and its result is cached for one second,
 *     so that health checks cannot overload the database.
 *   readiness-writes-nothing: `/readyz` writes no row.
 */
import type { RelayHealth } from '../../core/events/delivery/health.ts'
import { isHoldfastError } from '../../core/base/errors/error.ts'
import type { Database } from '../../core/db/database.ts'
import type { IncomingRequest, WireResponse } from '../../core/base/world/network.ts'
import type { World } from '../../core/base/world/world.ts'
import { ROW_WRITE } from '../../core/db/write-probe.ts'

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
  /** Present after `failReadiness`. */
  readonly stopping?: true
  /** The state of each shard of a sharded service. The other fields describe one of them. */
  readonly shards?: Readonly<Record<string, Pick<Readiness, 'reads' | 'writes' | 'code' | 'relay'>>>
}

/** The health checks of one service. */
export interface Health {
  readiness(): Promise<Readiness>
  /**
   * Handles `/livez` and `/readyz`, and rejects all other requests while the service is starting or
   * stopped. Otherwise it returns `undefined`.
   */
  handle(request: Pick<IncomingRequest, 'method' | 'path'>): Promise<WireResponse | undefined>
  /**
   * Tells a relay whether the service can consume events. It writes a row, so that a full disk is
   * not mistaken for a bad event. It ignores the service's own relay.
   */
  consumerReadiness(): Promise<WireResponse>
  /**
   * Makes `/readyz` fail from now on, while requests are still served. Call it some seconds before
   * `drain`, so that load balancers stop sending requests first. `serve` does this itself.
   */
  failReadiness(): void
}

const PROBE_TIMEOUT_MS = 1_000
const PROBE_CACHE_MS = 1_000

/** A server that rejects writes rejects this statement too, although it changes no row. */
const EMPTY_WRITE = 'update hf.lease set token = token where false'

type DatabaseStatus = Pick<Readiness, 'reads' | 'writes' | 'code'>

/** A database probe. `endedMs` is `undefined` while it is running. */
interface Probe {
  endedMs: number | undefined
  readonly result: Promise<DatabaseStatus>
}

/** The two questions that the health checks ask about the databases. */
export interface HealthChecks {
  /** Whether the instance should receive requests. */
  instance(): Promise<Readiness>
  /** Whether the service can consume events. */
  consumer(): Promise<Readiness>
}

/** Creates the health checks of a service. `phase` returns its current lifecycle phase. */
export function createHealth(
  database: Database,
  world: World,
  phase: () => Phase,
  relayHealth: () => RelayHealth | undefined = () => undefined,
): Health {
  return serveHealth(checkDatabase(database, world, phase, relayHealth), phase)
}

/** Creates the checks of one database. */
export function checkDatabase(
  database: Database,
  world: World,
  phase: () => Phase,
  relayHealth: () => RelayHealth | undefined,
): HealthChecks {
  const probeEmptyWrite = cacheProbe(world, () => probeDatabase(database, EMPTY_WRITE))
  const probeRowWrite = cacheProbe(world, () => probeDatabase(database, ROW_WRITE))
  const databaseReadiness = async (needs: 'reads' | 'writes'): Promise<Readiness> => {
    if (phase() !== 'ready') return { ready: false, phase: phase(), reads: 'down', writes: 'down' }
    const status = await (needs === 'reads' ? probeEmptyWrite() : probeRowWrite())
    return { ready: status[needs] === 'up', phase: phase(), ...status }
  }
  const instance = async (): Promise<Readiness> => {
    const result = await databaseReadiness('reads')
    const relay = result.phase === 'ready' ? relayHealth() : undefined
    if (relay === undefined) return result
    // No relay can work without writes, so another instance would do no better.
    const isStalled = relay.status === 'stalled' && result.writes === 'up'
    return { ...result, ready: result.ready && !isStalled, relay }
  }
  return { instance, consumer: () => databaseReadiness('writes') }
}

/** Responds to health requests with the results of `checks`. */
export function serveHealth(checks: HealthChecks, phase: () => Phase): Health {
  let isStopping = false
  const readiness = async (): Promise<Readiness> => {
    const result = await checks.instance()
    return isStopping ? { ...result, ready: false, stopping: true } : result
  }
  const handle: Health['handle'] = async ({ method, path }) => {
    const isRead = method === 'GET' || method === 'HEAD'
    if (isRead && path === '/livez') return json(200, { alive: true, phase: phase() })
    if (isRead && path === '/readyz') return toResponse(await readiness())
    return phase() === 'starting' || phase() === 'stopped' ? notReadyResponse(phase()) : undefined
  }
  return {
    readiness,
    handle,
    consumerReadiness: async () => toResponse(await checks.consumer()),
    failReadiness() {
      isStopping = true
    },
  }
}

/** Implements `health-probes-are-cached`. */
function cacheProbe(
  { clock }: World,
  probe: () => Promise<DatabaseStatus>,
): () => Promise<DatabaseStatus> {
  let cached: Probe | undefined
  return () => {
    const now = clock.monotonicMs()
    if (cached !== undefined && now - (cached.endedMs ?? now) <= PROBE_CACHE_MS)
      return cached.result
    const started: Probe = { endedMs: undefined, result: probe() }
    void started.result.finally(() => {
      started.endedMs = clock.monotonicMs()
    })
    cached = started
    return started.result
  }
}

function toResponse(readiness: Readiness): WireResponse {
  return json(readiness.ready ? 200 : 503, readiness)
}

async function probeDatabase(database: Database, write: string): Promise<DatabaseStatus> {
  try {
    await database.query(write, [], { timeoutMs: PROBE_TIMEOUT_MS })
    return { reads: 'up', writes: 'up' }
  } catch (error) {
    const code = isHoldfastError(error) ? error.code : 'HF_DB_UNREACHABLE'
    return { reads: await probeReads(database), writes: 'down', code }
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

/** Creates a JSON response that must not be cached. */
export function json(status: number, value: unknown): WireResponse {
  return {
    status,
    headers: { 'content-type': 'application/json', 'cache-control': 'no-store' },
    body: new TextEncoder().encode(JSON.stringify(value)),
  }
}
