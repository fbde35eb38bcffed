/**
 * Runs the simulator's built-in monitors in real processes. They check that deadlines only shrink,
 * that retries stay within the edge's budget, that no attempt starts before `Retry-After`, and that
 * each idempotency key has one effect.
 *
 * Load this file with `--import` and set `EDGE_LOG` to a file path. Each edge that is used and each
 * violation is appended to that file synchronously, because the process may be killed at any time.
 * `checkEdgeLog` reads the file.
 *
 * Invariants:
 *   monitors-see-exact-traffic: The monitors see exactly what is passed to the network and what is received from it.
 *   slow-machine-causes-no-violation: A slow machine causes no violation. Where two timestamps are possible, the more
 *     lenient one is used.
 */
import assert from 'node:assert/strict'
import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import { serverStages } from '../../src/services/server/server-pipeline.ts'
import { clientStages } from '../../src/calls/client/client-pipeline.ts'
import { isHoldfastError } from '../../src/core/base/errors/error.ts'
import type { System } from '../../src/services/model/system.ts'
import type { IncomingRequest } from '../../src/core/base/world/network.ts'
import { nodeClock } from '../../src/core/base/world/node.ts'
import type { ServerContext, Interceptor } from '../../src/services/server/types.ts'
import type { EdgeRuntime, AsyncStage, CallContext } from '../../src/calls/client/types.ts'
import { Monitors } from '../../packages/dev/src/sim/checks/monitors/monitors.ts'
import type {
  MonitorViolation,
  InstanceIdentity,
  Participant,
  ObservedMessage,
} from '../../packages/dev/src/sim/kernel/monitor.ts'

/** How early a Node timer can fire, in ms. */
const EARLY_MS = 1

/** One line of the edge log. */
type LogEntry = { readonly used: string } | { readonly violation: MonitorViolation }

/**
 * Asserts that the edge log contains no violation, and returns the names of the edges that were
 * used.
 */
export function checkEdgeLog(file: string): ReadonlySet<string> {
  const text = existsSync(file) ? readFileSync(file, 'utf8') : ''
  const lines = text.split('\n').filter((line) => line !== '')
  const entries: readonly LogEntry[] = lines.map((line) => JSON.parse(line))
  const violations = entries.flatMap((line) => ('violation' in line ? [line.violation] : []))
  // Show only the first few, because a violation usually repeats on every call.
  assert.deepEqual(
    violations.slice(0, 3),
    [],
    `the edge monitors reported ${violations.length} violations`,
  )
  return new Set(entries.flatMap((line) => ('used' in line ? [line.used] : [])))
}

/** A service in this process, with its clock set to the time of the message being checked. */
class LocalService implements Participant {
  readonly process: InstanceIdentity
  readonly world: Participant['world'] = { clock: { monotonicMs: () => this.#nowMs } }
  #nowMs = 0

  constructor(service: string) {
    this.process = { name: service, service }
  }

  at(nowMs: number): this {
    this.#nowMs = nowMs
    return this
  }
}

/** Holds the monitors for this process and writes the edge log. */
class EdgeMonitor {
  readonly #file: string
  readonly #services = new Map<string, LocalService>()
  readonly #used = new Set<string>()
  #monitors: Monitors | undefined

  constructor(file: string) {
    this.#file = file
  }

  /**
   * Returns the monitors, creating them on first use. A process runs one system, which is known
   * before it sends any request.
   */
  monitorsFor(system: System): Monitors {
    const onViolation = (violation: MonitorViolation): void => this.#write({ violation })
    this.#monitors ??= new Monitors({
      system,
      previousVersion: undefined,
      nowMs: () => nodeClock.monotonicMs(),
      onViolation,
    })
    return this.#monitors
  }

  get monitors(): Monitors {
    assert(this.#monitors, 'a service must be started before it calls other services')
    return this.#monitors
  }

  localService(service: string): LocalService {
    const known = this.#services.get(service) ?? new LocalService(service)
    this.#services.set(service, known)
    return known
  }

  recordUse(edge: string): void {
    if (this.#used.has(edge)) return
    this.#used.add(edge)
    this.#write({ used: edge })
  }

  #write(line: LogEntry): void {
    appendFileSync(this.#file, `${JSON.stringify(line)}\n`)
  }
}

/** Returns the receive time of a response, adjusted for timers that fire early (slow-machine-causes-no-violation). */
function receivedAtMs(): number {
  return nodeClock.monotonicMs() - EARLY_MS
}

/** Wraps the client's transport stage to report requests and responses to the monitors. */
function monitorTransport(
  original: AsyncStage,
  runtime: EdgeRuntime,
  monitor: EdgeMonitor,
): AsyncStage {
  const { caller, reference, upstream } = runtime
  const { target: service } = reference
  const toMessage = (call: CallContext, nowMs: number): ObservedMessage => {
    assert(call.request, 'the request must be built before it is sent')
    // With a single instance, a retry cannot avoid `Retry-After` by choosing another endpoint.
    const target = { service, name: upstream.hasChoice ? call.origin : service }
    return { from: monitor.localService(caller.name).at(nowMs), target, request: call.request }
  }
  return {
    start: (call) => {
      monitor.recordUse(`${caller.name}>${service}`)
      // The remaining deadline was computed at `call.nowMs`.
      monitor.monitors.onSend(toMessage(call, call.nowMs))
      return original.start(call)
    },
    onResolved: (call, response) => {
      monitor.monitors.onCallEnd(toMessage(call, receivedAtMs()), response)
      return original.onResolved(call, response)
    },
    onRejected: (call, error) => {
      const code = isHoldfastError(error) ? error.code : 'HF_CONNECTION_LOST'
      monitor.monitors.onCallEnd(toMessage(call, receivedAtMs()), code)
      return original.onRejected(call, error)
    },
  }
}

/** Wraps the first server stage to report requests and responses to the monitors. */
function monitorServer(
  original: Interceptor,
  { serviceContext }: ServerContext,
  monitor: EdgeMonitor,
): Interceptor {
  const monitors = monitor.monitorsFor(serviceContext.system)
  const { name } = serviceContext.service
  const { onTelemetry } = serviceContext
  const forward = (event: Parameters<typeof onTelemetry>[0]): void => {
    monitors.onTelemetry(event)
    onTelemetry(event)
  }
  Object.assign(serviceContext, { onTelemetry: forward } satisfies Partial<typeof serviceContext>)
  const toMessage = (
    request: IncomingRequest,
    caller: string,
    body?: Uint8Array,
  ): ObservedMessage => {
    const { method, path, headers } = request
    const target = { name, service: name }
    return { from: monitor.localService(caller), target, request: { method, path, headers, body } }
  }
  const reportRequest = (message: ObservedMessage): void =>
    monitors.onServe(message, monitor.localService(name).at(nodeClock.monotonicMs()))
  return {
    ...original,
    onRequest: (incoming) => {
      const { request, caller, route } = incoming
      if (route.kind === 'events')
        onBodyRead(request, (body) => reportRequest(toMessage(request, caller, body)))
      else reportRequest(toMessage(request, caller))
      return original.onRequest?.(incoming)
    },
    onResponse: (incoming, response, nowMs) => {
      if (response !== undefined)
        monitors.onResponse(toMessage(incoming.request, incoming.caller), response)
      original.onResponse?.(incoming, response, nowMs)
    },
  }
}

/** Calls `onBody` when the body is read. Events carry their trace context in the body. */
function onBodyRead(request: IncomingRequest, onBody: (body: Uint8Array) => void): void {
  const { readBody } = request
  const report = (body: Uint8Array): Uint8Array => {
    onBody(body)
    return body
  }
  const readAndReport: IncomingRequest['readBody'] = (bytesMax) => {
    const body = readBody(bytesMax)
    return body instanceof Promise ? body.then(report) : report(body)
  }
  Object.assign(request, { readBody: readAndReport } satisfies Partial<IncomingRequest>)
}

function installEdgeMonitor(file: string): void {
  const monitor = new EdgeMonitor(file)
  const transport = clientStages.find(({ name }) => name === 'transport')
  const firstServerStage = serverStages[0]
  assert(transport && firstServerStage)
  const { create } = transport
  const { create: createFirst } = firstServerStage
  Object.assign(transport, {
    create: (runtime: EdgeRuntime) => {
      const original = create(runtime)
      assert(original !== undefined && 'start' in original)
      return monitorTransport(original, runtime, monitor)
    },
  } satisfies Partial<typeof transport>)
  Object.assign(firstServerStage, {
    create: (server: ServerContext) => monitorServer(createFirst(server) ?? {}, server, monitor),
  } satisfies Partial<typeof firstServerStage>)
}

const logFile = process.env['EDGE_LOG']
if (logFile !== undefined) installEdgeMonitor(logFile)
