/**
 * Runs and judges the disturbances of one flow on one database engine.
 *
 * A difference is reported only if nothing innocent explains it. The explanations are tried cheapest first:
 *   1. Another of the right results is the same.
 *   2. The difference is in values that also differ between two undisturbed runs, as in Twitter's Diffy.
 *   3. The difference disappears when all runs go on to the same time, at which each schedule has run again.
 *
 * Invariants:
 *   sweep-verdicts-are-reproducible: A verdict depends only on the flow and the disturbance, so any process can produce
 *     it.
 *   unjudged-runs-never-pass: A run that has nothing to be compared with is reported as not judged, and never as
 *     passed.
 */
import { type Difference, formatDifferences, formatValue } from '../../checks/data/compare.ts'
import { namesIssuedValue } from '../../checks/data/names.ts'
import { subtract } from '../../checks/data/snapshot.ts'
import { formatAllowLine, isCallAllowed } from '../../checks/verdict/allow.ts'
import { hasPreviousRelease } from '../../cluster/rolling-deploy.ts'
import { shortHash } from '../../kernel/faults/fault.ts'
import { formatStatus, NO_REPLY, outcomeOf, type Reply } from './reply.ts'
import { Comparer, isQuantityOff, overwritesNewerState, VENDOR_SUFFIX } from './differences.ts'
import {
  type Disturbance,
  type DisturbanceKind,
  listCommands,
  listFaults,
  listNewStates,
  listRaces,
  mustBeIdempotent,
  nameRequest,
  replacing,
} from './disturbances.ts'
import { findLeftover, findLoneCommand, listEnds, type Problem } from './leftovers.ts'
import { type Plan, play, type Played, type Sent, type Stage, StartFailure } from './play.ts'
import { describeReach, type Reach } from './reach.ts'
import { findSharedKey, isReversal, toRow } from './vendor-calls.ts'

/** The races of a flow can run on another engine than its other disturbances. */
export type Group = 'faults' | 'races'

/** The result of one run. `unreliable` means that the run itself cannot be trusted. */
export type Verdict =
  | { readonly status: 'passed'; readonly noise?: readonly string[] }
  | { readonly status: 'unjudged' | 'unreliable'; readonly reason: string }
  | ({ readonly status: 'failed'; readonly disturbance: string } & Problem)

/** What the undisturbed runs have shown. It is plain JSON. */
export interface Survey {
  readonly verdict: Verdict
  readonly reach?: Reach
  readonly disturbances: readonly {
    readonly id: string
    readonly kind: DisturbanceKind
    readonly description: string
    readonly skipped?: 'allowed' | 'redundant'
  }[]
}

const UNDISTURBED = 'Nothing is disturbed'

/** Variations with odd numbers also skip a value of each sequence. */
const VARIATIONS = [1, 2, 3, 4]

/** The number of undisturbed runs that are kept. Each holds on to the modules of its processes. */
const KEPT_MAX = 40

/** The sweep of one flow on one engine. Call one method at a time. */
export class FlowSweep {
  readonly #stage: Stage
  readonly #kept = new Map<string, Played>()
  readonly #lists = new Map<Group, readonly Disturbance[]>()
  #baseline: Played | undefined

  constructor(stage: Omit<Stage, 'layouts'>) {
    this.#stage = { ...stage, layouts: new Map() }
  }

  /** Checks the flow and each of its beginnings without a disturbance, and lists the disturbances. */
  async survey(group: Group): Promise<Survey> {
    const baseline = await this.#play({}).catch((error: unknown) => {
      if (error instanceof StartFailure) return error
      throw error
    })
    if (baseline instanceof StartFailure)
      return {
        verdict: failed(UNDISTURBED, { detail: baseline.message, evidence: [] }),
        disturbances: [],
      }
    const runs = [baseline]
    let verdict = this.#checkAlone(baseline, UNDISTURBED)
    for (const sent of listCommands(baseline)) {
      if (verdict !== undefined) break
      const played = await this.#play(replacing(baseline, sent, sent.index))
      runs.push(played)
      verdict = this.#checkAlone(played, `No request follows ${nameRequest(sent)}`)
    }
    if (verdict !== undefined) return { verdict, disturbances: [] }
    const disturbances = (await this.#list(group)).map((each) => ({
      id: shortHash(each.description),
      kind: each.kind,
      description: each.description,
      ...(each.isRedundant === true && { skipped: 'redundant' as const }),
      ...(this.#isAllowed(each) && { skipped: 'allowed' as const }),
    }))
    return {
      verdict: { status: 'passed' },
      reach: describeReach(this.#stage.options, runs),
      disturbances,
    }
  }

  /** Runs a disturbance of the survey. */
  async run(group: Group, id: string): Promise<Verdict> {
    const disturbance = (await this.#list(group)).find((each) => shortHash(each.description) === id)
    if (disturbance === undefined) return unjudged('the flow does not have this disturbance')
    const { plan, description } = disturbance
    const actual = await this.#play(plan)
    const hasHappened = plan.at
      ? actual.disturbed
      : !plan.ending || actual.result.faultsFired.length > 0
    if (!hasHappened)
      return {
        status: 'unreliable',
        reason: 'a run did not repeat itself, so a flow or a vendor may keep state between runs',
      }
    if (actual.abandoned !== undefined)
      return unjudged(`${actual.abandoned} has a single attempt, and then waits for an operator`)
    if (plan.at?.fault === 'outage' && actual.stuck.length > 0)
      return unjudged('the outage has outlasted the retries of a step')
    if (typeof plan.deployAfter === 'number' && !actual.hasDeployed)
      return unjudged('the previous release does not pass the flow up to the deploy')
    const verdict =
      this.#checkAlone(actual, description) ?? (await this.#judge(disturbance, actual))
    if (verdict.status === 'passed' && actual.wasSerialized)
      return {
        status: 'unreliable',
        reason: 'PGlite cannot overlap some of these transactions, so install PostgreSQL',
      }
    if (verdict.status !== 'failed') return verdict
    return findUnreliable(actual) ?? { ...verdict, line: verdict.line ?? findLine(actual) }
  }

  async #list(group: Group): Promise<readonly Disturbance[]> {
    const source = {
      baseline: await this.#play({}),
      hasPreviousRelease: hasPreviousRelease(this.#stage.options),
      play: async (plan: Plan) => this.#play(plan),
    }
    const list =
      this.#lists.get(group) ?? (await (group === 'races' ? listRaces : listFaults)(source))
    this.#lists.set(group, list)
    return list
  }

  async #play(plan: Plan): Promise<Played> {
    this.#baseline ??= await play(this.#stage, {})
    const key = JSON.stringify(plan)
    if (key === '{}') return this.#baseline
    const played = this.#kept.get(key) ?? (await play(this.#stage, plan, this.#baseline))
    this.#kept.delete(key)
    if ((plan.at ?? plan.ending) === undefined) this.#kept.set(key, played)
    const [oldest = ''] = this.#kept.keys()
    if (this.#kept.size > KEPT_MAX) this.#kept.delete(oldest)
    return played
  }

  #isAllowed({ plan, operations, call }: Disturbance): boolean {
    const { allow } = this.#stage.options
    const allowed = allow?.[plan.at?.fault === 'hold' ? 'races' : 'effects']
    return (
      (call !== undefined && isCallAllowed(allow, call)) ||
      operations.some((each) => allowed?.includes(each))
    )
  }

  /** Makes the checks that need no other run. */
  #checkAlone(played: Played, disturbance: string): Verdict | undefined {
    const { allow } = this.#stage.options
    const { result, error, stuck, vendorCalls, sent, plan } = played
    const [violation] = [...result.violations, ...result.unconfirmed]
    // A client that repeats an idempotent request must get a response in the end.
    const broken = sent.find(
      (each) =>
        lastReply(each).status === 500 &&
        (plan.until === undefined ||
          (each.index === plan.until && each.request.isIdempotent && plan.at?.fault !== 'hold')),
    )
    const shared = findSharedKey(vendorCalls.filter(({ name }) => !isCallAllowed(allow, name)))
    const evidence = sent.slice(-3).map(formatSent)
    let problem: Problem | undefined
    if (violation !== undefined)
      problem = {
        detail: `“${violation.check}” does not hold: ${violation.detail}`,
        evidence: violation.evidence ?? evidence,
      }
    else if (error !== undefined) problem = { detail: `the flow has thrown ${error}`, evidence }
    else if (broken !== undefined)
      problem = { detail: `${broken.request.name} fails`, evidence: [formatSent(broken)] }
    else if (played.hasDeadlock && sent.some(({ replies }) => replies[0]?.status === 500))
      problem = { detail: 'a request fails, because two transactions deadlock', evidence }
    else if (played.hasLeak)
      problem = { detail: 'a connection is not released to its pool after an error', evidence }
    else if (stuck.length > 0) problem = { detail: stuck.join('; '), evidence }
    else if (shared !== undefined)
      problem = {
        detail: `two different calls have the idempotency key '${shared[0].key}', so the vendor carries out only one`,
        evidence: shared.map((each) => `+ ${formatValue(toRow(each))}`),
        line: shared[1].place.findLine(),
      }
    else problem = findLeftover(played, allow) ?? findLoneCommand(played, allow)
    return problem && (findUnreliable(played) ?? failed(disturbance, problem))
  }

  async #judge(disturbance: Disturbance, actual: Played): Promise<Verdict> {
    if (disturbance.kind === 'ending') {
      // This is what would be reported if the run had failed by itself.
      const left = findLeftover({ ...actual, plan: {} }, this.#stage.options.allow)
      return left
        ? unjudged(`${left.detail}. It has no cleanup, so an operator has to finish it`)
        : { status: 'passed' }
    }
    const comparer = new Comparer(this.#stage.options.allow)
    const first = await this.#compare(disturbance, actual, comparer)
    if (first.status !== 'failed') return first
    for (const variation of VARIATIONS) {
      await this.#learnNoise(comparer, actual, variation)
      const next = await this.#compare(disturbance, actual, comparer)
      if (next.status !== 'failed') return next
    }
    // In another order, a request can write a row that the flow itself never writes.
    for (const plan of actual.plan.at?.fault === 'hold' ? disturbance.references.slice(1) : []) {
      const plain = await this.#play(plan)
      if (!fits(disturbance, actual, plain)) continue
      const varied = await this.#play({ ...plan, variesActions: true })
      if (varied.result.violations.length === 0 && hasSameReplies(plain, varied, outcomeOf))
        comparer.learnNoise(plain, varied)
      break
    }
    let endUs = actual.nextRoundUs
    for (const plan of disturbance.references)
      endUs = Math.max(endUs, (await this.#play(plan)).nextRoundUs)
    const references = disturbance.references.map((plan) => ({ ...plan, endUs }))
    return this.#compare(
      { ...disturbance, references },
      await this.#play({ ...actual.plan, endUs }),
      comparer,
    )
  }

  async #learnNoise(comparer: Comparer, { sent }: Played, variation: number): Promise<void> {
    const until = Math.max(-1, ...sent.map(({ index }) => index)) + 1
    const [plain, varied] = [await this.#play({ until }), await this.#play({ until, variation })]
    const isSamePath = varied.error === undefined && varied.result.violations.length === 0
    if (isSamePath && hasSameReplies(plain, varied, outcomeOf)) comparer.learnNoise(plain, varied)
  }

  async #compare(disturbance: Disturbance, actual: Played, comparer: Comparer): Promise<Verdict> {
    const passed = { status: 'passed', noise: [...comparer.noise] } as const
    const references: Played[] = []
    for (const plan of disturbance.references) {
      const reference = await this.#play(plan)
      // The previous release need not pass the flow. Another order of its requests must.
      if (reference.result.violations.length > 0 && plan.deployAfter === undefined)
        return (
          this.#checkAlone(reference, `${disturbance.description}, or comes before or after it`) ??
          passed
        )
      references.push(reference)
      if (fits(disturbance, actual, reference) && comparer.compare(actual, reference).length === 0)
        return passed
    }
    const excuse = await this.#findExcuse(disturbance, actual, references, comparer)
    if (excuse !== undefined) return unjudged(excuse)
    let fitting = references.filter((each) => fits(disturbance, actual, each))
    const { at, ...undisturbed } = actual.plan
    // A response can rightly show a state that exists only while the work is running.
    if (fitting.length === 0 && actual.disturbed?.phase !== 'request') {
      fitting = references.filter((each) => hasSameReplies(actual, each, ({ kind }) => kind))
      if (fitting.length === 0)
        return unjudged('a request was accepted only while the work was running')
    }
    let tables: readonly string[] | undefined
    if (disturbance.kind === 'deploy') tables = comparer.findMixed(actual, references)
    else if (at?.fault === 'hold' && fitting.length > 0)
      tables = comparer.findRaced(actual, fitting, await this.#play(undisturbed))
    if (tables?.length === 0) return passed
    const closest = (fitting.length > 0 ? fitting : references.slice(0, 1))
      .map((reference) => ({ reference, differences: comparer.compare(actual, reference) }))
      .reduce((best, each) =>
        countRows(each.differences) < countRows(best.differences) ? each : best,
      )
    return failed(disturbance.description, describeDifference(disturbance, actual, closest))
  }

  /** Returns the reason why a difference says nothing about correctness (unjudged-runs-never-pass). */
  async #findExcuse(
    { kind, call }: Disturbance,
    actual: Played,
    references: readonly Played[],
    comparer: Comparer,
  ): Promise<string | undefined> {
    const last = actual.sent.at(-1)
    if (kind === 'deploy' || last === undefined) return undefined
    if (kind === 'repeat') {
      const mustBe = mustBeIdempotent(await this.#play({}), last) && !hasNewTransition(actual)
      return mustBe
        ? undefined
        : `${last.request.name} has no idempotency key, and takes effect each time it is sent`
    }
    const isNew = (list: (played: Played) => readonly string[]): boolean =>
      list(actual).some((each) => !references.flatMap(list).includes(each))
    if (isNew(listEnds))
      return 'a workflow has ended at another step, so only its compensation was checked'
    // A server can turn a request away with a successful status, as in `{ outcome: 'busy' }`.
    const isSlow = actual.plan.at?.afterMs !== undefined
    const listOutcomes = ({ sent }: Played): readonly string[] =>
      sent
        .map(lastReply)
        .filter((each) => isSlow || each.kind === 'ok')
        .map(outcomeOf)
    if (kind === 'race' && actual.disturbed?.phase === 'request' && isNew(listOutcomes))
      return 'the application noticed the race, and gave a response that no serial order has'
    if (actual.plan.at?.fault === 'outage')
      return references.every(
        (each) =>
          each.sent.length < actual.sent.length ||
          comparer.compare(actual, each).some(isQuantityOff),
      )
        ? undefined
        : 'the result after an outage differs, but not in a quantity'
    if (!isNew(listOperations)) return undefined
    const reason =
      'the application noticed the disturbance, and ran code that no undisturbed run reaches'
    if (kind !== 'fault') return reason
    // It may undo a call whose outcome it does not know, or record an attempt that has failed.
    const isRecorded = references.some(
      (each) =>
        (each.sent.length === actual.sent.length || lastReply(last).kind !== 'ok') &&
        comparer.compare(actual, each).every(onlyAddsRows),
    )
    const isUndone = isNew(({ vendorCalls }) =>
      vendorCalls.filter(isReversal).map(({ name }) => name),
    )
    return isUndone || (call !== undefined && isRecorded) ? reason : undefined
  }
}

/** True if the responses of a run allow it to have the result of a reference. */
function fits({ kind, plan }: Disturbance, actual: Played, reference: Played): boolean {
  if (kind === 'repeat' || kind === 'deploy') return true
  const own = actual.sent.slice(plan.until)
  const times = reference.sent.slice(plan.until).length
  if (kind === 'fault')
    return own.every((each) =>
      times === 0 ? lastReply(each).kind !== 'ok' : times <= each.replies.length,
    )
  if (countRepeatedValues(actual) > countRepeatedValues(reference)) return false
  const isReversed = times === 2 && reference.sent.at(-1)?.index !== own.at(-1)?.index
  if (isReversed && overwritesNewerState(actual)) return false
  // Two copies of one request may both succeed, provided that the result is right.
  const isCopy = new Set(own.map(({ index }) => index)).size === 1
  return (isCopy && times === 2) || hasSameReplies(actual, reference, outcomeOf)
}

/** Counts the responses to different requests of one operation that have issued the same ID or number. */
function countRepeatedValues({ sent }: Played): number {
  const accepted = new Map(
    sent.filter((each) => lastReply(each).kind === 'ok').map((each) => [each.index, each]),
  )
  const issued = [...accepted.values()].flatMap((each) =>
    Object.entries(Object(lastReply(each).body))
      .filter(([name, value]) => namesIssuedValue(name) && typeof value !== 'object')
      .map((field) => JSON.stringify([each.request.name, field])),
  )
  return issued.length - new Set(issued).size
}

/** A request that was not accepted may be missing from the reference. */
function hasSameReplies(
  actual: Played,
  reference: Played,
  describe: (reply: Reply) => string,
): boolean {
  const keyOf = (sent: Sent): string => `${sent.index} ${describe(lastReply(sent))}`
  const unmatched = subtract(actual.sent, reference.sent, keyOf)
  const isComplete = subtract(reference.sent, actual.sent, keyOf).length === 0
  return isComplete && unmatched.every((each) => lastReply(each).kind !== 'ok')
}

/** True if the copy of a request without a key has made another move, as one for the next stage or row does. */
function hasNewTransition(played: Played): boolean {
  const { length } = played.sent
  const further = subtract(
    listNewStates(played, length - 1),
    listNewStates(played, length - 2),
    String,
  )
  return played.sent.at(-1)?.request.isIdempotent === false && further.length > 0
}

function onlyAddsRows({ table, expected }: Difference): boolean {
  return expected.length === 0 && !table.endsWith(VENDOR_SUFFIX)
}

function listOperations({ commits, vendorCalls }: Played): readonly string[] {
  const commands = vendorCalls.filter(({ kind }) => kind !== 'query')
  return [...commits.flatMap(({ writes }) => writes), ...commands.map(({ name }) => name)]
}

function describeDifference(
  { plan, operations }: Disturbance,
  actual: Played,
  {
    reference,
    differences,
  }: { readonly reference: Played; readonly differences: readonly Difference[] },
): Problem {
  const isRace = plan.at?.fault === 'hold'
  const isVendor = (table: string): boolean =>
    table.endsWith(VENDOR_SUFFIX) && !actual.rows.has(table)
  const subjects = differences.map(({ table }) =>
    isVendor(table)
      ? `the effects at ${table.slice(0, -VENDOR_SUFFIX.length)}`
      : `the rows of ${table}`,
  )
  const calls = differences
    .flatMap((each) => [...each.actual, ...each.expected])
    .map((row) => row['call'])
  const isAtVendors = calls.length > 0 && differences.every(({ table }) => isVendor(table))
  const [operation] = operations
  const allowLine = isAtVendors
    ? formatAllowLine('calls', String(calls[0]))
    : operation && formatAllowLine(isRace ? 'races' : 'effects', operation)
  const requests = (played: Played): readonly string[] =>
    played.sent.slice(plan.until ?? -3).map(formatSent)
  const [before, after] = [requests(reference), requests(actual)]
  const plain =
    before.length === 0 && after.length > 0 ? 'Without the request (-)' : 'Undisturbed (-)'
  const title = isRace ? 'In the closest serial order (-)' : plain
  const writer = actual.commits.findLast(({ changes }) =>
    changes.some(({ table }) => table === differences[0]?.table),
  )
  const caller = actual.vendorCalls.findLast(({ name }) => calls.includes(name))
  return {
    detail: `${subjects.join(' and ') || 'the responses'} differ${isRace ? ' from those of every serial order' : ''}`,
    evidence: [
      ...(String(before) === String(after)
        ? [`${title}, and disturbed (+):`]
        : [`${title}:`, ...before, 'Disturbed (+):', ...after]),
      ...formatDifferences(differences),
      ...(allowLine === undefined ? [] : [allowLine]),
    ],
    line: actual.disturbed?.findLine() ?? (caller ?? writer)?.place.findLine(),
  }
}

/** Returns the line of the disturbed place, or else of the last place before it that has one. */
function findLine({ places, disturbed, result }: Played): string | undefined {
  if (disturbed === undefined && result.violations.length > 0) return undefined
  const earlier = places.filter(({ atUs }) => atUs <= (disturbed?.atUs ?? Infinity))
  return earlier.findLast((each) => each.findLine() !== undefined)?.findLine()
}

function findUnreliable({ result }: Played): Verdict | undefined {
  const limit = result.engineLimits.find(({ isUnreliable }) => isUnreliable)
  return (
    limit && {
      status: 'unreliable',
      reason: `the database engine cannot check ${limit.subject}: ${limit.reason}`,
    }
  )
}

function formatSent(sent: Sent): string {
  const { request, replies } = sent
  const statuses = replies.map(formatStatus).join(', then ') || 'no response'
  const parts = [
    request.name,
    formatValue(request.input),
    '→',
    statuses,
    formatValue(lastReply(sent).body),
  ]
  return `  ${parts.filter((each) => each !== '').join(' ')}`
}

function lastReply({ replies }: Sent): Reply {
  return replies.at(-1) ?? NO_REPLY
}

function countRows(differences: readonly Difference[]): number {
  return differences.reduce((sum, { actual, expected }) => sum + actual.length + expected.length, 0)
}

function failed(disturbance: string, problem: Problem): Verdict {
  return { status: 'failed', disturbance, ...problem }
}

function unjudged(reason: string): Verdict {
  return { status: 'unjudged', reason }
}
