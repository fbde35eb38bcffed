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
import { incoming } from '../../packages/holdfast/src/rpc/server/server-pipeline.ts'
import { outgoing } from '../../packages/holdfast/src/rpc/client/client-pipeline.ts'
import { isHoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import type { System } from '../../packages/holdfast/src/model/index.ts'
import { type IncomingRequest, nodeClock } from '../../packages/holdfast/src/world/index.ts'
import type { Entrance, Step as Hop } from '../../packages/holdfast/src/rpc/server/types.ts'
import type { Arrow, Asking, Outgoing } from '../../packages/holdfast/src/rpc/client/types.ts'
import { Ledger } from '../../packages/dev/src/sim/monitors/monitors.ts'
import type {
  Breach,
  Named,
  Party,
  Sight,
} from '../../packages/dev/src/sim/monitors/observed-message.ts'

/** Node's timers may ring so much too early, in ms. */
const EARLY_MS = 1

/** One line of the file. */
type Line = { readonly used: string } | { readonly broken: Breach }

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
class Resident implements Party {
  readonly process: Named
  readonly world: Party['world'] = { clock: { monotonicMs: () => this.#nowMs } }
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
  #ledger: Ledger | undefined

  constructor(file: string) {
    this.#file = file
  }

  /** A process runs one system, and is told which before anything is sent. */
  ledgerOf(system: System): Ledger {
    const breached = (broken: Breach): void => this.#write({ broken })
    this.#ledger ??= new Ledger({
      system,
      older: undefined,
      nowMs: () => nodeClock.monotonicMs(),
      breached,
    })
    return this.#ledger
  }

  get ledger(): Ledger {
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
function watchedTransport(plain: Asking, arrow: Arrow, watch: Watch): Asking {
  const { caller, reference, neighbour } = arrow
  const { target: service } = reference
  const sight = (call: Outgoing, nowMs: number): Sight => {
    assert(call.request, 'a request is written before it is sent')
    // Where there is no other instance, "elsewhere" is no way out.
    const target = { service, name: neighbour.hasChoice ? call.origin : service }
    return { from: watch.resident(caller.name).at(nowMs), target, request: call.request }
  }
  return {
    ask: (call) => {
      watch.used(`${caller.name}>${service}`)
      // Its time was measured then.
      watch.ledger.sent(sight(call, call.nowMs))
      return plain.ask(call)
    },
    heard: (call, answer) => {
      watch.ledger.ended(sight(call, heardMs()), answer)
      return plain.heard(call, answer)
    },
    unheard: (call, error) => {
      const code = isHoldfastError(error) ? error.code : 'HF_CALL_LOST'
      watch.ledger.ended(sight(call, heardMs()), code)
      return plain.unheard(call, error)
    },
  }
}

/** The first hop behind the network, and what passes it in both directions. */
function watchedEntrance(plain: Hop, { site }: Entrance, watch: Watch): Hop {
  const ledger = watch.ledgerOf(site.system)
  const { name } = site.service
  const { observe } = site
  const heard = (fact: Parameters<typeof observe>[0]): void => {
    ledger.heard(fact)
    observe(fact)
  }
  Object.assign(site, { observe: heard })
  const sight = (request: IncomingRequest, caller: string, body?: Uint8Array): Sight => {
    const { method, path, headers } = request
    const target = { name, service: name }
    return { from: watch.resident(caller), target, request: { method, path, headers, body } }
  }
  const served = (seen: Sight): void =>
    ledger.served(seen, watch.resident(name).at(nodeClock.monotonicMs()))
  return {
    ...plain,
    pass: (arrived) => {
      const { request, caller, route } = arrived
      if (route.kind === 'events') onceRead(request, (body) => served(sight(request, caller, body)))
      else served(sight(request, caller))
      return plain.pass?.(arrived)
    },
    back: (arrived, reply, nowMs) => {
      if (reply !== undefined) ledger.answered(sight(arrived.request, arrived.caller), reply)
      plain.back?.(arrived, reply, nowMs)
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
  const transport = outgoing.find(({ name }) => name === 'transport')
  const entrance = incoming[0]
  assert(transport && entrance)
  const { stage } = transport
  const { step } = entrance
  Object.assign(transport, {
    stage: (arrow: Arrow) => {
      const plain = stage(arrow)
      assert(plain !== undefined && 'ask' in plain)
      return watchedTransport(plain, arrow, watch)
    },
  })
  Object.assign(entrance, {
    step: (given: Entrance) => watchedEntrance(step(given) ?? {}, given, watch),
  })
}

const arrows = process.env['ARROWS']
if (arrows !== undefined) watchArrows(arrows)
