/**
 * One run of a rule, on a subject of its own. It sends the requests and counts their effects.
 *
 * A response does not show what a service did: a repeated effect can return the same output. Effects
 * are therefore read with the probe's `measure`, which must first prove that it can count.
 *
 * Invariants:
 *   measure-is-calibrated-first: Effects are counted only after two distinct requests have each changed the measure by
 *     the same amount, which is not zero. A constant or a "row exists" flag would hide a duplicate.
 *   uncounted-trial-is-marked: A trial that had to count effects and could not has `isBlind` set.
 */
import {
  header,
  type Operation,
  plural,
  readProblem,
  readRetryAfterMs,
  sleep,
  type WireResponse,
} from 'holdfast/internal'
import { buildRequest, createId, describeResponse, expectSuccess } from './messages.ts'
import { nameOf, type Probe, type ProbeContext } from './probe.ts'
import { NotObserved, type ProbeRequest, type Target, Violation } from './target.ts'

const ATTEMPTS_MAX = 5
const RETRY_MS = { default: 200, max: 3_000 }
const CALLBACK_MS_MAX = 10_000

/** The requests and effects of one subject. */
export class Trial {
  readonly target: Target
  readonly probe: Probe['~probe']
  readonly operation: Operation
  isBlind = false
  readonly #subject: string
  /** How much one effect changes the measure, if that is known (measure-is-calibrated-first). */
  readonly #step: number | undefined
  #initial = 0

  private constructor(target: Target, probe: Probe['~probe'], step: number | undefined) {
    this.target = target
    this.probe = probe
    this.operation = probe.operation
    this.#subject = createId(target)
    this.#step = step
  }

  /** Sets up a new subject. */
  static async start(target: Target, probe: Probe['~probe'], step?: number): Promise<Trial> {
    const trial = new Trial(target, probe, step)
    if (probe.setup !== undefined) await trial.#runCallback('setup', probe.setup)
    if (step !== undefined) trial.#initial = await trial.#measure()
    return trial
  }

  /** Starts a trial of the same probe on another subject. */
  async startAnother(): Promise<Trial> {
    return Trial.start(this.target, this.probe, this.#step)
  }

  /**
   * Returns how much one effect changes the measure.
   * @throws NotObserved unless `measure-is-calibrated-first` holds.
   */
  async calibrate(): Promise<number> {
    const first = await this.#measure()
    await this.succeed(await this.request())
    const second = await this.#measure()
    await this.succeed(await this.request())
    const third = await this.#measure()
    if (second !== first && third - second === second - first) return second - first
    throw new NotObserved(
      `\`measure\` returned ${first}, ${second} and ${third} around two successful requests, but each must change it equally. Correct the probe, or commit before responding`,
    )
  }

  /** Builds a request for this subject. */
  async request({
    id = createId(this.target),
    input = this.probe.input,
  }: {
    readonly id?: string
    readonly input?: Probe['~probe']['input']
  } = {}): Promise<ProbeRequest> {
    const value = await this.#runCallback('input', async ({ subject }) => input({ subject, id }))
    return buildRequest(this.target, this.operation, {
      input: value,
      id,
      principal: this.probe.principal,
    })
  }

  /** Sends a request, and repeats it while the service asks for that. */
  async send(request: ProbeRequest): Promise<WireResponse> {
    for (let attempt = 1; ; attempt += 1) {
      const response = await this.target.send(request)
      if (!asksForRetry(response)) return response
      if (attempt === ATTEMPTS_MAX)
        throw new NotObserved(`${attempt} attempts received ${describeResponse(response)}`)
      const askedMs = readRetryAfterMs(response.headers[header.retryAfter], undefined)
      await this.sleep(Math.min(askedMs ?? RETRY_MS.default, RETRY_MS.max))
    }
  }

  /** Sends a new, valid request and returns its output. */
  async succeed(request: ProbeRequest): Promise<unknown> {
    const response = await this.send(request)
    if (readProblem(response)?.refusal !== undefined || [401, 403].includes(response.status))
      throw new NotObserved(
        `a request from '${request.identity}' received ${describeResponse(response)}. Correct the probe, or allow that caller`,
      )
    return expectSuccess(this.operation, response, 'a valid request')
  }

  /** Completes all requests at the same moment, so that connecting does not spread them out. */
  async sendTogether(requests: readonly ProbeRequest[]): Promise<readonly WireResponse[]> {
    const { promise, resolve } = Promise.withResolvers<void>()
    const waiting = new Set(requests.keys())
    const responses = requests.map(async (request, index) => {
      const beforeLastByte = async (): Promise<void> => {
        waiting.delete(index)
        if (waiting.size === 0) resolve()
        return promise
      }
      return this.send({ ...request, beforeLastByte })
    })
    return Promise.all(responses).finally(resolve)
  }

  /** @throws Violation unless the subject has had this many effects that were not undone. */
  async expectEffects(expected: number, after: string): Promise<void> {
    if (this.operation.kind === 'query') return
    if (this.#step === undefined) {
      this.isBlind = true
      return
    }
    const value = await this.#measure()
    const found = (value - this.#initial) / this.#step || 0
    if (found !== expected)
      throw new Violation(
        `${after} left ${plural(found, 'effect')} instead of ${expected} (the measure went from ${this.#initial} to ${value})`,
      )
  }

  async sleep(ms: number): Promise<void> {
    return sleep(this.target.world.timers, ms)
  }

  async #measure(): Promise<number> {
    const { measure } = this.probe
    if (measure === undefined) throw new NotObserved('the probe has no `measure`')
    const value = await this.#runCallback('measure', measure)
    if (Number.isSafeInteger(value)) return value
    throw new NotObserved(`\`measure\` returned the ${typeof value} ${value}, not an integer`)
  }

  async #runCallback<T>(name: string, callback: (context: ProbeContext) => Promise<T>): Promise<T> {
    const {
      target,
      probe: { principal },
    } = this
    const call: ProbeContext['call'] = async (operation, input) => {
      const request = await buildRequest(target, operation, {
        input,
        id: createId(target),
        principal,
      })
      // The output schema of this operation has parsed the value.
      return (await expectSuccess(operation, await this.send(request), nameOf(operation))) as never
    }
    const { promise: timeout, reject } = Promise.withResolvers<never>()
    const cancel = target.world.timers.after(CALLBACK_MS_MAX, () =>
      reject(new Error(`it took more than ${CALLBACK_MS_MAX} ms`)),
    )
    try {
      return await Promise.race([callback({ subject: this.#subject, call }), timeout])
    } catch (error) {
      throw new NotObserved(
        `\`${name}\` failed: ${error instanceof Error ? error.message : String(error)}`,
      )
    } finally {
      cancel()
    }
  }
}

function asksForRetry(response: WireResponse): boolean {
  if (response.status !== 409) return response.status === 429 || response.status === 503
  const code = readProblem(response)?.code
  return code !== undefined && code !== 'HF_IDEMPOTENCY_KEY_CANCELLED'
}
