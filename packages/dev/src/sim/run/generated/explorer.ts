/**
 * Chooses the steps of a workload while it runs without faults, one request at a time.
 *
 * It prefers operations that have not succeeded, and those that have just reached new statements or
 * workflow steps. After a write it often sends a similar request, which the race check can overlap with it.
 *
 * Invariants:
 *   X1. The steps depend only on the seed and the system, not on other seeds, so a seed replays alone.
 */
import { assert } from 'holdfast/internal'
import { listQuantities, normalize } from '../../checks/data/compare.ts'
import { toWords } from '../../checks/data/names.ts'
import { NOT_REPRODUCED } from '../../requests/catalog.ts'
import { Choices } from '../../requests/choices.ts'
import {
  type Draft,
  InputGenerator,
  listOwnIds,
  toInput,
  toSimplestInput,
} from '../../requests/input-generator.ts'
import { KnownValues } from '../../requests/known-values.ts'
import { type RecordedStep, SECRET } from '../../requests/recording.ts'
import { formatStatus, outcomeOf } from '../../requests/reply.ts'
import { findToken } from '../../requests/session.ts'
import { fieldOf, mapLeaves } from '../../requests/json-leaves.ts'
import { type Endpoint, renumberReferences, type Step, STEPS_MAX } from '../../requests/step.ts'
import type { TracedRequest } from '../../requests/traces.ts'
import { ADMIN, findSignIn, OUTSIDER, STRANGER } from '../../requests/users.ts'
import type { Experiment } from './experiment.ts'
import { type Player, type Sent, toOutput, type Turn } from './player.ts'

/** A step of the run without faults, which the other runs are compared with. */
export interface Baseline extends Sent {
  readonly turn: Turn
  /** The request of a trace that it stands for. */
  readonly traced?: TracedRequest | undefined
}

/** The number of generated requests in a workload. */
const LENGTH = { perEndpoint: 2.5, min: 12, max: 60 }
/** The most repetitions with which the workload tries to use up a quantity. */
const REPEATS_MAX = 10
/** The most attempts to find values with which a required request succeeds. */
const GUESSES_MAX = 5

/** The probabilities of the workload's choices. They were tuned on the injected bugs. */
const CHANCE = {
  owner: 0.8,
  firstUser: 0.5,
  noFollowUp: 0.15,
  sameUser: 0.6,
  variation: 0.45,
  variationOfSetter: 0.8,
  usingUp: 0.7,
  manyRepeats: 0.15,
  repeatOfRecorded: 0.5,
}
/** How much an operation is preferred, by what its requests have achieved. */
const WEIGHT = { untried: 6, failing: 3, answered: 0.3, writingMax: 8 }

/** Plays a single step. */
export async function playStep(player: Player, step: Step): Promise<Baseline> {
  const turn = await player.play({ steps: [step] })
  const [sent] = turn.sent
  assert(sent !== undefined, 'a move sends each of its steps')
  return { ...sent, turn }
}

/** True if a step succeeded and changed something. */
export function hasEffect({ reply, turn }: Baseline): boolean {
  const { changes, activity } = turn
  return (
    reply.kind === 'ok' &&
    (changes.length > 0 || activity.hasJobs || activity.workflowEvents.length > 0)
  )
}

/** Generates the workload of one seed. */
export class Explorer {
  readonly #experiment: Experiment
  readonly #player: Player
  readonly #played: Baseline[]
  readonly #random: Choices
  readonly #known: KnownValues
  readonly #inputs: InputGenerator
  #isStuck = false
  readonly #reached = new Set<string>()
  readonly #weights = new Map<Endpoint, number>()
  /** The users who have been let in where another was not. */
  readonly #permitted = new Map<Endpoint, string>()

  /** Each step is appended to `played`, which therefore survives a run that ends at a violation. */
  constructor(experiment: Experiment, player: Player, played: Baseline[]) {
    this.#experiment = experiment
    this.#player = player
    this.#played = played
    this.#random = new Choices(experiment.seed, 'workload')
    this.#known = new KnownValues(player.read())
    this.#inputs = new InputGenerator(
      this.#random,
      this.#known,
      experiment.options.generate?.fields,
    )
  }

  async explore(): Promise<void> {
    const { seed, catalog } = this.#experiment
    const { endpoints, recordings, traced } = catalog
    await this.#replay(recordings[seed % recordings.length] ?? [])
    const signIn = findSignIn(endpoints)
    if (!this.#player.hasGivenUsers && !this.#played.some(({ step }) => step.signsIn))
      for (const user of ['user-1', 'user-2']) await this.#signIn(signIn, user)
    const length = Math.min(Math.max(endpoints.length * LENGTH.perEndpoint, LENGTH.min), LENGTH.max)
    // A trace may need data that it does not create, so every other seed first generates some.
    const end = this.#played.length + (traced.length > 0 && seed % 2 === 1 ? 0 : length)
    // Its own operations could use that data up, so half of those seeds leave them out.
    const candidates = endpoints.filter(
      (each) => seed % 4 === 0 || !traced.some(({ endpoint }) => endpoint === each),
    )
    while (this.#played.length < end && !this.#isOver) {
      const isEarly = this.#played.length < end - length / 2
      const endpoint = this.#random.pickWeighted(candidates, (each) => this.#weigh(each, isEarly))
      if (endpoint === undefined) break
      await this.#try(endpoint, signIn.includes(endpoint))
    }
    await this.#follow(traced)
    if (this.#isStuck) this.#player.run.stop()
    else if (this.#isOver) {
      const reason =
        this.#played.length >= STEPS_MAX ? `it had ${STEPS_MAX} requests` : 'the system stayed busy'
      this.#experiment.count(
        'notes',
        `a workload ended at ${this.#played.at(-1)?.step.endpoint.name}, because ${reason}`,
      )
    }
  }

  /** A system that does not come to rest is left to the liveness check. */
  get #isOver(): boolean {
    return (
      this.#isStuck ||
      this.#played.length >= STEPS_MAX ||
      this.#played.at(-1)?.turn.backlog === Infinity
    )
  }

  get #users(): readonly string[] {
    const all = [...this.#player.sessions].filter(
      ([name]) => name !== STRANGER && name !== OUTSIDER,
    )
    const signedIn = all.filter(([, { hasCredentials }]) => hasCredentials)
    const usable = signedIn.length > 0 && !this.#player.hasGivenUsers ? signedIn : all
    return usable.map(([name]) => name)
  }

  /** Reading and deleting need data, so they mostly wait for the second half. */
  #weigh(endpoint: Endpoint, isEarly: boolean): number {
    const route = toWords(endpoint.route)
    const weight = this.#weights.get(endpoint) ?? WEIGHT.untried
    if (/(?:log|sign)_?out/.test(route)) return isEarly ? 0.01 : weight / 4
    return isEarly && (endpoint.isQuery || route.startsWith('delete')) ? weight / 8 : weight
  }

  #chooseUser({ endpoint, fields }: Draft): string | undefined {
    const owner = fields.findLast(({ source }) => (source?.user ?? ADMIN) !== ADMIN)?.source?.user
    const regular = this.#users.filter((name) => name !== ADMIN)
    const usual = this.#random.chance(owner === undefined ? CHANCE.firstUser : CHANCE.owner)
      ? (owner ?? regular[0])
      : undefined
    return this.#permitted.get(endpoint) ?? usual ?? this.#random.pick(regular) ?? this.#users[0]
  }

  /** Sends a new request, and sometimes similar ones after it. */
  async #try(endpoint: Endpoint, isAnonymous: boolean): Promise<void> {
    const random = this.#random
    const draft = this.#inputs.create(endpoint)
    const first = await this.#sendAsPermitted(
      draft,
      isAnonymous ? undefined : this.#chooseUser(draft),
    )
    this.#inputs.learn(draft, endpoint.isQuery ? first.reply.kind === 'ok' : hasEffect(first))
    if (!hasEffect(first) || random.chance(CHANCE.noFollowUp)) return
    const keepsUser = isAnonymous || this.#permitted.has(endpoint) || random.chance(CHANCE.sameUser)
    const others = this.#users.filter((name) => name !== first.step.user && name !== ADMIN)
    const user = (keepsUser ? undefined : random.pick(others)) ?? first.step.user
    // Repeating a request that only sets a value shows little.
    const isSetter = this.#played.some(
      (each) => each.step.endpoint === endpoint && each.reply.kind === 'ok' && !hasEffect(each),
    )
    if (random.chance(isSetter ? CHANCE.variationOfSetter : CHANCE.variation))
      return void (await this.#send(this.#inputs.vary(draft), user))
    for (let left = this.#chooseRepeats(first); left > 0 && !this.#isOver; left -= 1) {
      const next = await this.#send(this.#inputs.repeat(draft), user)
      if (!hasEffect(next) || outcomeOf(next.reply) !== outcomeOf(first.reply)) return
    }
  }

  /** Races happen at limits, so a quantity that is nearly used up is used up. */
  #chooseRepeats({ turn }: Baseline): number {
    const falling = turn.changes
      .flatMap(listQuantities)
      .filter(({ from, to }) => to < from && to >= 0)
    const needed = Math.min(...falling.map(({ from, to }) => Math.floor(to / (from - to)) + 1))
    if (needed <= REPEATS_MAX && this.#random.chance(CHANCE.usingUp)) return needed
    return this.#random.chance(CHANCE.manyRepeats) ? REPEATS_MAX / 2 : 1
  }

  async #sendAsPermitted(draft: Draft, user: string | undefined): Promise<Baseline> {
    const first = await this.#send(draft, user)
    if (first.reply.status !== 403 || user === ADMIN || !this.#users.includes(ADMIN)) return first
    const second = await this.#send(draft, ADMIN)
    const isForAll = this.#played.some(
      ({ step, reply }) =>
        step.endpoint === draft.endpoint && step.user !== ADMIN && reply.kind === 'ok',
    )
    if (second.reply.status !== 403 && !isForAll) this.#permitted.set(draft.endpoint, ADMIN)
    return second
  }

  async #send(draft: Draft, user: string | undefined): Promise<Baseline> {
    const hasOwnId = listOwnIds(draft).some(
      (field) => !draft.optional.includes(draft.fields.indexOf(field)),
    )
    return this.#play({
      endpoint: draft.endpoint,
      user,
      input: toInput(draft),
      simplest: toSimplestInput(draft),
      hasOwnId,
    })
  }

  async #play(partial: Omit<Step, 'id'>): Promise<Baseline> {
    const step = { ...partial, id: this.#played.length + 1 }
    this.#experiment.steps.push(step)
    const played = await playStep(this.#player, step)
    const { input, reply, turn } = played
    this.#played.push(played)
    // The compensation check reports this. The liveness check would first retry it for an hour.
    if (
      turn.activity.stuckReason !== undefined &&
      !this.#experiment.allows('compensations', step.endpoint.name)
    )
      this.#isStuck = true
    if (hasEffect(played) || (reply.kind === 'ok' && step.endpoint.isQuery))
      this.#known.addStep(step, input, toOutput(reply, turn.changes))
    const isNew = [...turn.activity.reached].some((each) => !this.#reached.has(each))
    for (const each of turn.activity.reached) this.#reached.add(each)
    const weight = weighResults(this.#played.filter((each) => each.step.endpoint === step.endpoint))
    this.#weights.set(step.endpoint, isNew ? 2 * weight : weight)
    return played
  }

  async #signIn([register, logIn]: readonly Endpoint[], user: string): Promise<void> {
    if (register === undefined) return
    for (let guess = 0; guess < GUESSES_MAX; guess += 1) {
      const input = toInput(this.#inputs.create(register, { isNew: true }))
      const { reply } = await this.#play({ endpoint: register, user, input, signsIn: true })
      if (reply.kind !== 'ok') continue
      if (logIn === undefined || findToken(reply.body) !== undefined) return
      const credentials = toInput(withValues(this.#inputs.create(logIn), input, fieldOf))
      return void (await this.#play({ endpoint: logIn, user, input: credentials, signsIn: true }))
    }
  }

  /** Plays a recording, and sends some of its writes twice. */
  async #replay(recording: readonly RecordedStep[]): Promise<void> {
    const ids = new Map<number, number>()
    let hasRepeated = false
    for (const { succeeds, ...step } of recording) {
      let played: Baseline | undefined
      const recorded = this.#inputs.fillSecrets(step.endpoint, renumberReferences(step.input, ids))
      for (const input of this.#guessSecrets(recorded)) {
        if (this.#isOver) return
        played = await this.#play({ ...step, input })
        if (played.reply.kind === 'ok' || !succeeds) break
      }
      if (played === undefined) continue
      ids.set(step.id, played.step.id)
      // A request can rightly fail after an earlier one was sent twice.
      if (succeeds && !hasRepeated) this.#countRecorded(step.id, played)
      if (hasEffect(played) && this.#random.chance(CHANCE.repeatOfRecorded))
        hasRepeated = hasEffect(await this.#play(played.step)) || hasRepeated
    }
  }

  #countRecorded(id: number, { step, reply }: Baseline): void {
    const name = `recorded request ${id} (${step.endpoint.name})`
    this.#experiment.count('recorded', name, Number(reply.kind === 'ok'))
    if (reply.kind !== 'ok')
      this.#experiment.count('notes', `${name} now gets status ${formatStatus(reply)}`)
  }

  /** Returns the input with each of the latest tokens and codes that the system has produced. */
  #guessSecrets(input: unknown): readonly unknown[] {
    if (!JSON.stringify(input).includes(SECRET)) return [input]
    const tokens = this.#known.filter(
      ({ name, value, input: written }) =>
        written !== value &&
        (/token|code|otp/.test(name) || String(normalize(value)).startsWith('<id>')),
    )
    const distinct = [...new Map(tokens.map((each) => [each.value, String(each.input)])).values()]
    const guesses =
      distinct.length === 0 ? ['unknown'] : distinct.toReversed().slice(0, GUESSES_MAX)
    return guesses.map((guess) =>
      mapLeaves(input, (leaf) =>
        typeof leaf === 'string' ? leaf.replaceAll(SECRET, guess) : leaf,
      ),
    )
  }

  /** Sends the requests of a trace, with its values if they work on this data. */
  async #follow(requests: readonly TracedRequest[]): Promise<void> {
    let last: Draft | undefined
    for (const traced of requests) {
      const { endpoint, input } = traced
      // Requests that overlapped probably competed, so the second may well be refused.
      const rival = traced.overlapsPrevious && last?.endpoint === endpoint ? last : undefined
      for (let guess = 0; guess < GUESSES_MAX && !this.#isOver; guess += 1) {
        const draft =
          rival === undefined ? this.#inputs.create(endpoint) : this.#inputs.repeat(rival)
        last = guess === 0 ? withValues(draft, input, String) : draft
        const played = await this.#sendAsPermitted(last, this.#chooseUser(last))
        const hasWorked = played.reply.kind === 'ok' || rival !== undefined
        this.#inputs.learn(last, hasWorked)
        if (hasWorked) this.#played.splice(-1, 1, { ...played, traced })
        if (hasWorked) break
        if (guess === 0 && input !== undefined)
          this.#experiment.count(
            'notes',
            `${NOT_REPRODUCED} the input of ${endpoint.name}, which got status ${formatStatus(played.reply)}`,
          )
      }
    }
  }
}

/** Returns the weight of an operation after these requests to it. */
function weighResults(own: readonly Baseline[]): number {
  // A request that leads to many commits has many places for faults.
  const commits = Math.max(...own.map(({ turn }) => turn.activity.commits.length))
  if (own.some(hasEffect)) return Math.min(commits + 0.5, WEIGHT.writingMax)
  const isAnswered = own.some(({ step, reply }) => step.endpoint.isQuery && reply.kind === 'ok')
  return isAnswered ? WEIGHT.answered : WEIGHT.failing / own.length
}

/** Gives each field of a draft the value that has the same key in `source`, unless that was redacted. */
function withValues(
  draft: Draft,
  source: unknown,
  keyOf: (path: readonly string[]) => string,
): Draft {
  const values = new Map<string, unknown>()
  mapLeaves(
    source,
    (value, path) => /^\[.*\]$/.test(String(value)) || values.set(keyOf(path), value),
  )
  const fields = draft.fields.map((field) => ({
    ...field,
    value: values.get(keyOf(field.path)) ?? field.value,
  }))
  return { ...draft, fields }
}
