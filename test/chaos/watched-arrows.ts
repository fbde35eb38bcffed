/**
 * The ledger of the simulation over real processes: deadlines that only shrink, retries within the budget
 * of their edge, no attempt before `Retry-After`, one effect for each key.
 *
 * A process is loaded with `--import` of this file and the variable `ARROWS`, a file: each arrow that was
 * used is written there, and each rule that it broke, at once, because such a process may be killed in the
 * next moment. `nothingBroken` reads it.
 *
 * Invariants:
 *   W1. What is judged is what is handed to the network, and what came from it.
 *   W2. A slow machine breaks no rule: of two moments the one counts that speaks for the arrow.
 */
import assert from 'node:assert/strict'
import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import { serverStages } from '../../packages/holdfast/src/rpc/server/server-pipeline.ts'
import { clientStages } from '../../packages/holdfast/src/rpc/client/client-pipeline.ts'
import { isHoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import type { System } from '../../packages/holdfast/src/model/index.ts'
import { type IncomingRequest, nodeClock } from '../../packages/holdfast/src/world/index.ts'
import type {
  ServerContext,
  Interceptor as Hop,
} from '../../packages/holdfast/src/rpc/server/types.ts'
import type {
  EdgeRuntime,
  AsyncStage,
  CallContext,
} from '../../packages/holdfast/src/rpc/client/types.ts'
import { Monitors } from '../../packages/dev/src/sim/monitors/monitors.ts'
import type {
  MonitorViolation,
  InstanceIdentity,
  Participant,
  ObservedMessage,
} from '../../packages/dev/src/sim/monitors/observed-message.ts'

/** Node's timers may ring so much too early, in ms. */
const EARLY_MS = 1

/** One line of the file. */
type Line = { readonly used: string } | { readonly broken: MonitorViolation }

/** Asserts that the arrows of these processes broke no rule, and gives the names of those that were used. */
export function nothingBroken(file: string): ReadonlySet<string> {
  const text = existsSync(file) ? readFileSync(file, 'utf8') : ''
  const lines = text.split('\n').filter((line) => line !== '')
  const told: readonly Line[] = lines.map((line) => JSON.parse(line))
  const broken = told.flatMap((line) => ('broken' in line ? [line.broken] : []))
  // The first few say enough: whoever breaks a rule breaks it in each call.
  assert.deepEqual(broken.slice(0, 3), [], `an arrow broke a rule ${broken.length} times`)
  return new Set(told.flatMap((line) => ('used' in line ? [line.used] : [])))
}

/** A service of this process, at the moment of the message that is looked at. */
class Resident implements Participant {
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

/** What the services of this process say to others, and hear from them. */
class Watch {
  readonly #file: string
  readonly #residents = new Map<string, Resident>()
  readonly #used = new Set<string>()
  #ledger: Monitors | undefined

  constructor(file: string) {
    this.#file = file
  }

  /** A process runs one system, and is told which before anything is sent. */
  ledgerOf(system: System): Monitors {
    const onViolation = (broken: MonitorViolation): void => this.#write({ broken })
    this.#ledger ??= new Monitors({
      system,
      previousVersion: undefined,
      nowMs: () => nodeClock.monotonicMs(),
      onViolation,
    })
    return this.#ledger
  }

  get ledger(): Monitors {
    assert(this.#ledger, 'a service calls others once it is there')
    return this.#ledger
  }

  resident(service: string): Resident {
    const known = this.#residents.get(service) ?? new Resident(service)
    this.#residents.set(service, known)
    return known
  }

  used(edge: string): void {
    if (this.#used.has(edge)) return
    this.#used.add(edge)
    this.#write({ used: edge })
  }

  #write(line: Line): void {
    appendFileSync(this.#file, `${JSON.stringify(line)}\n`)
  }
}

/** When something was heard, at the latest that counts. */
function heardMs(): number {
  return nodeClock.monotonicMs() - EARLY_MS
}

/** The last stage before the network, and what it hands over and hears. */
function watchedTransport(plain: AsyncStage, arrow: EdgeRuntime, watch: Watch): AsyncStage {
  const { caller, reference, upstream } = arrow
  const { target: service } = reference
  const sight = (call: CallContext, nowMs: number): ObservedMessage => {
    assert(call.request, 'a request is written before it is sent')
    // Where there is no other instance, "elsewhere" is no way out.
    const target = { service, name: upstream.hasChoice ? call.origin : service }
    return { from: watch.resident(caller.name).at(nowMs), target, request: call.request }
  }
  return {
    start: (call) => {
      watch.used(`${caller.name}>${service}`)
      // Its time was measured then.
      watch.ledger.onSend(sight(call, call.nowMs))
      return plain.start(call)
    },
    onResolved: (call, answer) => {
      watch.ledger.onCallEnd(sight(call, heardMs()), answer)
      return plain.onResolved(call, answer)
    },
    onRejected: (call, error) => {
      const code = isHoldfastError(error) ? error.code : 'HF_CONNECTION_LOST'
      watch.ledger.onCallEnd(sight(call, heardMs()), code)
      return plain.onRejected(call, error)
    },
  }
}

/** The first hop behind the network, and what passes it in both directions. */
function watchedEntrance(plain: Hop, { serviceContext }: ServerContext, watch: Watch): Hop {
  const ledger = watch.ledgerOf(serviceContext.system)
  const { name } = serviceContext.service
  const { onTelemetry } = serviceContext
  const heard = (fact: Parameters<typeof onTelemetry>[0]): void => {
    ledger.onTelemetry(fact)
    onTelemetry(fact)
  }
  Object.assign(serviceContext, { onTelemetry: heard })
  const sight = (request: IncomingRequest, caller: string, body?: Uint8Array): ObservedMessage => {
    const { method, path, headers } = request
    const target = { name, service: name }
    return { from: watch.resident(caller), target, request: { method, path, headers, body } }
  }
  const served = (seen: ObservedMessage): void =>
    ledger.onServe(seen, watch.resident(name).at(nodeClock.monotonicMs()))
  return {
    ...plain,
    onRequest: (arrived) => {
      const { request, caller, route } = arrived
      if (route.kind === 'events') onceRead(request, (body) => served(sight(request, caller, body)))
      else served(sight(request, caller))
      return plain.onRequest?.(arrived)
    },
    onResponse: (arrived, reply, nowMs) => {
      if (reply !== undefined) ledger.onResponse(sight(arrived.request, arrived.caller), reply)
      plain.onResponse?.(arrived, reply, nowMs)
    },
  }
}

/** The traces of events stand in the body, which is read later. */
function onceRead(request: IncomingRequest, tell: (body: Uint8Array) => void): void {
  const { readBody } = request
  const told = (body: Uint8Array): Uint8Array => {
    tell(body)
    return body
  }
  const seen: IncomingRequest['readBody'] = (bytesMax) => {
    const body = readBody(bytesMax)
    return body instanceof Promise ? body.then(told) : told(body)
  }
  Object.assign(request, { readBody: seen })
}

function watchArrows(file: string): void {
  const watch = new Watch(file)
  const transport = clientStages.find(({ name }) => name === 'transport')
  const entrance = serverStages[0]
  assert(transport && entrance)
  const { create } = transport
  const { create: step } = entrance
  Object.assign(transport, {
    create: (arrow: EdgeRuntime) => {
      const plain = create(arrow)
      assert(plain !== undefined && 'start' in plain)
      return watchedTransport(plain, arrow, watch)
    },
  })
  Object.assign(entrance, {
    step: (given: ServerContext) => watchedEntrance(step(given) ?? {}, given, watch),
  })
}

const arrows = process.env['ARROWS']
if (arrows !== undefined) watchArrows(arrows)
