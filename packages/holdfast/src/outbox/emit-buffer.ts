/**
 * What a handler emitted, until its transaction flushes it to the outbox.
 */
import { durationMs } from '../time/index.ts'
import { assert, HoldfastError } from '../errors/index.ts'
import {
  type Contract,
  describeIssues,
  type EmitOptions,
  type Event,
  type Named,
} from '../model/index.ts'
import { currentContext, type Trace } from '../telemetry/index.ts'
import { unstorable, jsonOf, type Serialization, serialize } from '../serialization/index.ts'

/** One validated event on its way to the outbox. */
export interface Emission {
  /** Name of the event in its contract. */
  readonly event: string
  /** Ordering key; '' if the event declares none. */
  readonly key: string
  /** JSON data that was captured when the event was emitted. */
  readonly payload: unknown
  /** When it is due; absent: at once. */
  readonly due?: Due | undefined
  /** Of the work that emitted it; where absent, that of whoever writes it down. */
  readonly trace?: Trace | undefined
}

/** A delivery for later: so many ms after it is written down, or at a moment since 1970. */
export type Due = { readonly afterMs: number } | { readonly atMs: number }

/** The `emit` of one handler run, and what it collected. */
export interface Emitter {
  /**
   * `emit.placed(order)`, one function for each event of the contract. It captures the payload at once.
   *
   * @throws HF_EVENT_INVALID (effect none) if the payload cannot be serialized or breaks a synchronous schema.
   */
  readonly emit: Readonly<Record<string, (payload: unknown, options?: EmitOptions) => void>>
  /**
   * Ends the run and gives what was emitted, in order, validated and keyed.
   *
   * @throws HF_EVENT_INVALID (effect none) if a payload breaks an asynchronous schema.
   */
  collect(): Promise<readonly Emission[]>
}

/** Events that one transaction may emit. More is a batch job that wants its own table. */
const EMISSIONS_MAX = 1_000

/** An emitter for one run of one handler. After `collect`, `emit` is a bug and throws. */
export function emitter(contract: Contract): Emitter {
  const { name: service, operations } = contract['~contract']
  const emitted: (() => Emission | Promise<Emission>)[] = []
  let isOpen = true
  const events = Object.values(operations).filter((each) => each.kind === 'event')
  const emit = Object.fromEntries(
    events.map((event) => [
      event.name,
      (payload: unknown, options?: EmitOptions): void => {
        assert(isOpen, `${service}.${event.name} is emitted before its handler returns`)
        if (emitted.length >= EMISSIONS_MAX) {
          throw new HoldfastError('HF_EVENT_INVALID', {
            detail: `one transaction emitted more than ${EMISSIONS_MAX} events`,
          })
        }
        const due = options && dueOf(options)
        const result = serialize(event.payload, payload, 'event')
        if (result instanceof Promise) {
          // Judged in `collect`, so that no rejection is left unhandled if the handler throws first.
          emitted.push(async () => emissionOf(event, await result, due))
        } else {
          const emission = emissionOf(event, result, due)
          emitted.push(() => emission)
        }
      },
    ]),
  )
  const collect = async (): Promise<readonly Emission[]> => {
    isOpen = false
    const trace = currentContext()?.trace
    return Promise.all(emitted.map(async (emission) => ({ ...(await emission()), trace })))
  }
  return { emit, collect }
}

function dueOf(options: EmitOptions): Due {
  if ('after' in options) return { afterMs: durationMs(options.after) }
  const atMs = options.at.getTime()
  if (Number.isFinite(atMs)) return { atMs }
  throw new HoldfastError('HF_EVENT_INVALID', { detail: '`at` is not a valid moment' })
}

/**
 * An event with text that PostgreSQL cannot store. Such text usually comes from a client, so a command reports
 * it as a bad request rather than as a failure of its handler.
 */
export class UnstorableEvent extends HoldfastError {}

function emissionOf(event: Named<Event>, result: Serialization, due: Due | undefined): Emission {
  const name = `${event.contract}.${event.name}`
  if (result.issues !== undefined) {
    const facts = { detail: `${name}: ${describeIssues(result.issues)}`, cause: result.cause }
    if (result.isUnstorable === true) throw new UnstorableEvent('HF_EVENT_INVALID', facts)
    throw new HoldfastError('HF_EVENT_INVALID', facts)
  }
  // The key rule was declared for this schema's output, which this is. What it returns is checked.
  const key: unknown = event.key === undefined ? '' : event.key(result.parsed as never)
  if (typeof key !== 'string') {
    const detail = `${name}: the ordering key has the type ${typeof key}. Return a string from \`key\``
    throw new HoldfastError('HF_EVENT_INVALID', { detail })
  }
  const problem = unstorable(key)
  if (problem !== undefined)
    throw new UnstorableEvent('HF_EVENT_INVALID', {
      detail: `${name}: the ordering key ${problem}`,
    })
  return { event: event.name, key, payload: jsonOf(result), due }
}
