/**
 * The admin API, through which the console and the command line run operations on an instance.
 *
 * A request is `POST /v1/<method>` with a bearer token and JSON parameters. A failure is a JSON
 * object with the field `error`, and with `code`, `detail` and `fix` if it is a `HoldfastError`.
 *
 * Invariants:
 *   admin-token-is-checked-first: Nothing about a request is examined before its token has been accepted. Tokens are
 *     compared in constant time.
 *   read-only-admins-cannot-write: A read-only token changes nothing and reads no payloads.
 *   admin-changes-commit-with-audit: Every change commits together with its audit entry, which names the token.
 *   admin-database-calls-are-bounded: At most `DATABASE_CALLS_MAX` requests use a database at once, so that consoles
 *     cannot take the connection pool away from its service.
 */
import { createHash, timingSafeEqual } from 'node:crypto'
import type { Code } from '../../base/errors/code.ts'
import { isHoldfastError } from '../../base/errors/error.ts'
import {
  type AdminToken,
  isPermitted,
  type OperationGroup,
  type RegisteredOperation,
  registerOperations,
  runOperation,
} from '../../operate/registry.ts'
import type { TelemetryListener } from '../../telemetry/events.ts'
import type { IncomingRequest, WireResponse } from '../../base/world/network.ts'
import { sleep } from '../../base/world/wait.ts'
import { utf8 } from '../../base/world/node.ts'
import { uuid } from '../../base/world/random.ts'
import type { World } from '../../base/world/world.ts'
import { Parameters } from '../../operate/parameters.ts'
import { type Batches, Recorder } from './recorder.ts'
import type { JudgedObjective } from './tally.ts'
import type { OperationTarget } from '../../operate/operation.ts'
import type { WorkerSnapshot } from '../../metrics/snapshot.ts'

/** Identifies one run of one process. */
export interface InstanceIdentity {
  readonly id: string
  readonly system: string
  readonly release: string | null
  readonly services: readonly string[]
  readonly startedAtMs: number
}

/** The result of the method `poll`. */
export interface PollResult {
  readonly instance: InstanceIdentity
  readonly nowMs: number
  readonly canWrite: boolean
  /** True once the services have drained, so no further records will follow. */
  readonly isStopped: boolean
  readonly batches: Batches
}

/** The dependencies of the admin API. */
export interface AdminApiOptions extends Pick<InstanceIdentity, 'system' | 'release' | 'services'> {
  readonly world: Omit<World, 'network'>
  readonly tokens: readonly AdminToken[]
  readonly operations: readonly OperationGroup[]
  readonly objectives: readonly JudgedObjective[]
  /** Receives unexpected errors. */
  readonly onTelemetry: TelemetryListener
}

/** A worker or a service that has started. */
export interface AdministeredWorker {
  readonly target: OperationTarget
  inspect(): Promise<WorkerSnapshot>
}

const BUFFERS = ['spans', 'logs', 'changes', 'failures', 'counts'] as const
const REJECTIONS: ReadonlySet<Code> = new Set([
  'HF_USAGE',
  'HF_BODY_TOO_LARGE',
  'HF_SHARD_KEY_INVALID',
  'HF_MOVE_REFUSED',
  'HF_MOVE_UNKNOWN',
])
const BODY_BYTES_MAX = 32_768
const DATABASE_CALLS_MAX = 4
/** How long a stopping instance waits for an attached console to read its last records. */
const LAST_POLL_MS = 2_000

/** Handles the requests to the admin port of one process. */
export class AdminApi {
  readonly recorder: Recorder
  readonly #options: AdminApiOptions
  readonly #instance: InstanceIdentity
  readonly #hosts = new Map<string, AdministeredWorker>()
  readonly #callsByService = new Map<string, number>()
  readonly #lastPoll = new AbortController()
  readonly #operations: ReadonlyMap<string, RegisteredOperation>
  #polledMs = -Infinity
  #isStopped = false

  constructor(options: AdminApiOptions) {
    const { world, system, release, services } = options
    const startedAtMs = world.clock.wallMs()
    this.#options = options
    const id = uuid(world.random, startedAtMs)
    this.#instance = { id, system, release, services, startedAtMs }
    this.#operations = registerOperations(options.operations)
    this.recorder = new Recorder(world.clock, options.objectives)
  }

  /** Makes a worker available. */
  add(worker: AdministeredWorker): void {
    this.#hosts.set(worker.target.work.name, worker)
  }

  readonly handle = async (request: IncomingRequest): Promise<WireResponse> => {
    const token = this.#authenticate(request.headers['authorization'])
    if (token === undefined) return failure(401, 'The admin token is missing or not accepted.')
    if (request.headers['origin'] !== undefined)
      return failure(403, 'The admin API does not accept requests from browsers.')
    const name = request.method === 'POST' ? /^\/v1\/([\w.]+)$/.exec(request.path)?.[1] : undefined
    try {
      if (name === 'poll') return respond(200, this.#poll(await readJson(request), token))
      if (name === 'inspect')
        return respond(
          200,
          await Promise.all([...this.#hosts.values()].map(async (host) => host.inspect())),
        )
      const operation = this.#operations.get(name ?? '')
      if (operation === undefined)
        return failure(404, 'No such method. Use the same version of both Holdfast packages.')
      if (!isPermitted(operation, token)) return failure(403, 'The admin token is read-only.')
      return await this.#run(operation, await readJson(request), token)
    } catch (error) {
      return this.#toFailure(error)
    }
  }

  /** Call it after the services have drained, and close the port when it resolves. */
  async stop(): Promise<void> {
    const { clock, timers } = this.#options.world
    this.#isStopped = true
    this.#hosts.clear()
    if (clock.monotonicMs() - this.#polledMs > LAST_POLL_MS) return
    await sleep(timers, LAST_POLL_MS, this.#lastPoll.signal).catch(() => undefined)
  }

  #authenticate(header: string | undefined): AdminToken | undefined {
    const presented = hash(/^Bearer +(\S+)$/i.exec(header ?? '')?.[1] ?? '')
    return this.#options.tokens.filter(({ secret }) => timingSafeEqual(hash(secret), presented))[0]
  }

  #poll(json: unknown, { canWrite }: AdminToken): PollResult {
    const { clock } = this.#options.world
    const parameters = new Parameters(json, ['instanceId', ...BUFFERS])
    // The cursors of an earlier process at the same address mean nothing here.
    const names = parameters.optionalText('instanceId') === this.#instance.id ? BUFFERS : []
    const batches = this.recorder.read(
      Object.fromEntries(names.map((name) => [name, Math.floor(parameters.number(name) ?? 0)])),
    )
    const isStopped = this.#isStopped && BUFFERS.every((name) => !batches[name].hasMore)
    this.#polledMs = clock.monotonicMs()
    if (isStopped) this.#lastPoll.abort()
    return { instance: this.#instance, nowMs: clock.wallMs(), canWrite, isStopped, batches }
  }

  async #run(
    operation: RegisteredOperation,
    json: unknown,
    token: AdminToken,
  ): Promise<WireResponse> {
    const service = new Parameters(json, operation.parameters).text('service')
    const host = this.#hosts.get(service)
    if (host === undefined) return failure(503, `'${service}' is not running on this instance.`)
    const countCall = (change: number): number => {
      const calls = (this.#callsByService.get(service) ?? 0) + change
      this.#callsByService.set(service, calls)
      return calls
    }
    try {
      if (countCall(1) > DATABASE_CALLS_MAX)
        return failure(503, 'Too many admin requests are in progress. Try again.')
      return respond(200, await runOperation(operation, host.target, json, token))
    } finally {
      countCall(-1)
    }
  }

  #toFailure(error: unknown): WireResponse {
    if (isHoldfastError(error)) {
      const { code, detail, fix } = error
      return REJECTIONS.has(code)
        ? respond(400, { error: detail, code, detail, fix })
        : respond(500, { error: `${code}: ${detail}`, code, detail, fix })
    }
    const [service = ''] = this.#instance.services
    const event = { service, operation: 'admin', code: undefined, error, traceId: undefined }
    this.#options.onTelemetry({ type: 'error', ...event })
    return failure(500, "An unexpected error occurred. See the instance's log.")
  }
}

/** Returns `undefined` for invalid JSON, which `Parameters` rejects. */
async function readJson(request: IncomingRequest): Promise<unknown> {
  const text = new TextDecoder().decode(await request.readBody(BODY_BYTES_MAX))
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

function hash(text: string): Uint8Array {
  return createHash('sha256').update(text).digest()
}

function failure(status: number, error: string): WireResponse {
  return respond(status, { error })
}

function respond(status: number, value: unknown): WireResponse {
  const headers = { 'content-type': 'application/json', 'cache-control': 'no-store' }
  return { status, headers, body: utf8(JSON.stringify(value)) }
}
