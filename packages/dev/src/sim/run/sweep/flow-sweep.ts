/**
 * Runs and judges the disturbances of one flow on one database engine.
 *
 * A difference is reported only if nothing innocent explains it. The explanations are tried cheapest first:
 *   1. Another of the right results is the same.
 *   2. The difference is in values that also differ between two undisturbed runs, as in Twitter's Diffy.
 *   3. The difference disappears when all runs go on until each schedule has run again, and then for a day.
 *
 * Invariants:
 *   sweep-verdicts-are-reproducible: A verdict depends only on the flow and the disturbance, so any process can produce
 *     it.
 *   unjudged-runs-never-pass: A run that has nothing to be compared with is reported as not judged, and never as
 *     passed.
 *   repeated-effects-have-no-excuse: A second effect at a vendor is a finding before any of this is tried.
 */
import { type Difference, formatValue } from '../../checks/data/compare.ts'
import { type Allow, isCallAllowed, nameDifference, withRace } from '../../checks/verdict/allow.ts'
import { hasPreviousRelease } from '../../cluster/rolling-deploy.ts'
import { shortHash } from '../../kernel/faults/fault.ts'
import { CALLED_FROM } from '../../kernel/stack.ts'
import { withLongStacks } from '../../node/long-stacks.ts'
import { Comparer } from './differences.ts'
import {
  type Disturbance,
  type DisturbanceKind,
  listCommands,
  listFaults,
  listRaces,
  nameRequest,
  replacing,
} from './disturbances.ts'
import { findExcuse, wasCompleted } from './excuses.ts'
import { findLeftover, findLoneCommand, isAcceptedLeftover } from './leftovers.ts'
import { type Plan, play, type Played, type Stage, StartFailure } from './play.ts'
import {
  combineProblems,
  describeDifference,
  describeRepeat,
  formatSent,
  type Problem,
  type Repeat,
  RESPONSES,
  type Site,
} from './problem.ts'
import { describeReach, type Reach } from './reach.ts'
import { lastReply, outcomeOf } from './reply.ts'
import { fits, hasSameReplies } from './responses.ts'
import {
  findSharedKey,
  isMessage,
  listRepeatedCalls,
  toRow,
  type VendorCall,
} from './vendor-calls.ts'

/** The races of a flow can run on another engine than its other disturbances. */
export type Group = 'faults' | 'races'

/** The result of one run. `unreliable` means that the run itself cannot be trusted. */
export type Verdict = Exclude<Judgment, { status: 'failed' }> | Failure

/** A run whose result is wrong. */
export interface Failure extends Required<Omit<Problem, 'sites'>> {
  readonly status: 'failed'
  readonly disturbance: string
  readonly line?: string | undefined
}

/** A verdict whose places have not been turned into lines yet. */
type Judgment =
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
    /** True in the later rounds of a loop, which are not run. */
    readonly isRedundant?: boolean | undefined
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
  /** The symptoms that have been located. Only the first run with them is printed in full. */
  readonly #located = new Set<string>()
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
        verdict: await this.#locate(
          failed(UNDISTURBED, { detail: baseline.message, evidence: [] }),
        ),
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
    if (verdict !== undefined) return { verdict: await this.#locate(verdict), disturbances: [] }
    const disturbances = (await this.#list(group)).map((each) => ({
      id: shortHash(each.description),
      kind: each.kind,
      description: each.description,
      isRedundant: each.isRedundant,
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
    const { plan } = disturbance
    const actual = await this.#play(plan)
    const hasHappened = plan.at
      ? actual.disturbed
      : !plan.ending || actual.result.faultsFired.length > 0
    if (!hasHappened)
      return {
        status: 'unreliable',
        reason: 'a run did not repeat itself, so a flow or a vendor may keep state between runs',
      }
    if (actual.hasLeftJob)
      return {
        status: 'unreliable',
        reason:
          'a job was not waited for, because the application keeps setting short timeouts. Poll with setInterval',
      }
    const judgment = await this.#judgeAll(disturbance, actual)
    if (judgment.status === 'passed' && actual.wasSerialized)
      return {
        status: 'unreliable',
        reason: 'PGlite cannot overlap some of these transactions, so install PostgreSQL',
      }
    if (judgment.status !== 'failed') return judgment
    const disturbed = actual.disturbed && { played: actual, place: actual.disturbed }
    const { detail, symptoms = [nameDifference(disturbance.operations, detail)] } = judgment
    return this.#locate(findUnreliable(actual) ?? { ...judgment, symptoms }, disturbed)
  }

  /** A repeated call may be harmless, so the rest of the result is also judged, as if that call were allowed. */
  async #judgeAll(disturbance: Disturbance, actual: Played): Promise<Judgment> {
    const { allow: own = {} } = this.#stage.options
    const allow = disturbance.isRace === true ? withRace(own, disturbance.operations) : own
    const repeat = await this.#findRepeat(disturbance, actual, allow)
    const calls = [...(allow.calls ?? []), ...(repeat?.calls ?? [])]
    const rest = await this.#check(disturbance, actual, { ...allow, calls })
    if (repeat === undefined) return rest
    const { calls: _, ...alone } = repeat
    const problem = rest.status === 'failed' ? combineProblems(repeat, rest) : alone
    return failed(disturbance.description, problem)
  }

  async #check(disturbance: Disturbance, actual: Played, allow: Allow): Promise<Judgment> {
    const { kind, plan, description } = disturbance
    // The same fault has been tried with a client that retries.
    if (
      kind === 'abandon' &&
      actual.sent.slice(plan.until).some((each) => lastReply(each).kind === 'ok')
    )
      return { status: 'passed' }
    if (actual.abandoned !== undefined)
      return unjudged(`${actual.abandoned} has a single attempt, and then waits for an operator`)
    if (plan.at?.fault === 'outage' && actual.stuck.length > 0)
      return unjudged('the outage has outlasted the retries of a step')
    if (typeof plan.deployAfter === 'number' && !actual.hasDeployed)
      return unjudged('the previous release does not pass the flow up to the deploy')
    const judgment =
      this.#checkAlone(actual, description) ?? (await this.#judge(disturbance, actual, allow))
    return judgment.status === 'passed' && kind === 'webhook' && wasRefusedAsStale(actual)
      ? {
          status: 'unreliable',
          reason: `${disturbance.operations.join()} refuses a late webhook. If its signature expires, make \`headers\` a function`,
        }
      : judgment
  }

  /** See `repeated-effects-have-no-excuse`. */
  async #findRepeat(
    disturbance: Disturbance,
    actual: Played,
    allow: Allow,
  ): Promise<Repeat | undefined> {
    const { kind, plan } = disturbance
    const wasResent =
      kind === 'repeat' ||
      (kind === 'fault' && actual.sent.slice(plan.until).some(({ replies }) => replies.length > 1))
    const calls = actual.vendorCalls.filter(({ name }) => !isCallAllowed(allow, name))
    const listRepeats = (runs: readonly Played[]): readonly VendorCall[] =>
      listRepeatedCalls(
        calls,
        runs.map(({ vendorCalls }) => vendorCalls),
        { wasResent },
      )
    // The other references of a fault are the request sent twice, and no request.
    const plans = disturbance.references.slice(0, kind === 'fault' ? 1 : undefined)
    const references: Played[] = []
    for (const each of plans) {
      if (listRepeats(references).length === 0) return undefined
      let reference = await this.#play(each)
      // A timer that calls again and again does so more often in the run that has lasted longer.
      const isTimed = listRepeats([...references, reference]).some(
        ({ place }) => place.phase === 'timer',
      )
      if (isTimed && actual.endedAtUs > reference.endedAtUs)
        reference = await this.#play({
          ...each,
          actions: [...(each.actions ?? []), { untilUs: actual.endedAtUs }],
        })
      // A run that a violation has ended has no effects to compare with.
      if (reference.result.violations.length > 0) return undefined
      references.push(reference)
    }
    const [[reference], repeated] = [references, listRepeats(references)]
    if (reference === undefined || repeated.length === 0) return undefined
    const differences = new Comparer(allow).compare(actual, reference)
    return describeRepeat(disturbance, { actual, reference, differences }, repeated)
  }

  /** Puts the user's frames for the disturbed place and for each site before the evidence. */
  async #locate(judgment: Judgment, disturbed?: Site): Promise<Verdict> {
    if (judgment.status !== 'failed') return judgment
    const { sites = [], symptoms = [judgment.detail], ...rest } = judgment
    const isFirst = !this.#located.has(String(symptoms))
    this.#located.add(String(symptoms))
    const replays = new Map<Played, Played>()
    const titles = new Map<string, string>()
    for (const { played, place } of disturbed ? [disturbed, ...sites] : sites) {
      if (isFirst && !replays.has(played)) {
        const baseline = played === this.#baseline ? undefined : this.#baseline
        replays.set(
          played,
          await withLongStacks(async () => play(this.#stage, played.plan, baseline)),
        )
      }
      const replayed = replays.get(played)?.places.find(({ id }) => id === place.id)
      const line = replayed?.findLine() ?? place.findLine() ?? place.findHandler()
      if (line !== undefined && !titles.has(line)) titles.set(line, place.name)
    }
    const stacks = [...titles].flatMap(([line, title]) => [
      `${title.replace(/^the/, 'The')}:`,
      ...line.split(CALLED_FROM).map((frame) => `  at ${frame}`),
    ])
    return {
      ...rest,
      symptoms,
      line: [...titles.keys()][0],
      evidence: [...stacks, ...rest.evidence],
    }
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

  /** Makes the checks that need no other run. */
  #checkAlone(played: Played, disturbance: string): Judgment | undefined {
    const { allow } = this.#stage.options
    const { result, error, stuck, vendorCalls, sent, plan } = played
    const [violation] = [...result.violations, ...result.unconfirmed]
    // A client that repeats an idempotent request must get a response in the end.
    const broken = sent.find(
      (each) =>
        lastReply(each).status === 500 &&
        (plan.until === undefined ||
          (each.index === plan.until &&
            each.request.isIdempotent &&
            plan.at?.fault !== 'hold' &&
            plan.givesUp !== true)),
    )
    const shared = findSharedKey(vendorCalls.filter(({ name }) => !isCallAllowed(allow, name)))
    const evidence = sent.slice(-3).map(formatSent)
    let problem: Problem | undefined
    if (violation !== undefined)
      problem = {
        detail: `“${violation.check}” does not hold: ${violation.detail}`,
        evidence: violation.evidence ?? evidence,
      }
    else if (error !== undefined)
      problem = { detail: `the flow has thrown ${error}`, evidence: [...stuck, ...evidence] }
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
        symptoms: [`shared key ${shared[0].name}`],
        sites: shared.map(({ place }) => ({ played, place })),
      }
    else problem = findLeftover(played, allow) ?? findLoneCommand(played, allow)
    return problem && (findUnreliable(played) ?? failed(disturbance, problem))
  }

  async #judge(disturbance: Disturbance, actual: Played, allow: Allow): Promise<Judgment> {
    if (disturbance.kind === 'ending') {
      // This is what would be reported if the run had failed by itself.
      const left = findLeftover({ ...actual, plan: {} }, this.#stage.options.allow)
      return left
        ? unjudged(`${left.detail}. It has no cleanup, so an operator has to finish it`)
        : { status: 'passed' }
    }
    const comparer = new Comparer(allow)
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

  async #compare(disturbance: Disturbance, actual: Played, comparer: Comparer): Promise<Judgment> {
    const passed = { status: 'passed', noise: [...comparer.noise] } as const
    const { allow } = this.#stage.options
    const fitsResponses = (reference: Played): boolean =>
      fits(disturbance, actual, reference) ||
      (actual.plan.at?.fault === 'hold' &&
        reference.sent.length === actual.sent.length &&
        allow?.races?.includes(nameDifference(disturbance.operations, RESPONSES)) === true)
    const hasFailed =
      ['fault', 'abandon'].includes(disturbance.kind) &&
      actual.sent.slice(actual.plan.until).some((each) => lastReply(each).kind !== 'ok')
    const listDifferences = (reference: Played): readonly Difference[] =>
      comparer.compare(actual, reference).filter((each) => {
        if (disturbance.kind === 'webhook')
          return !onlyLacksMessages(each, reference) && !isRunningTotal(each, actual)
        return !(hasFailed && isAcceptedLeftover(each, { actual, reference }, allow))
      })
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
      if (fitsResponses(reference) && listDifferences(reference).length === 0) return passed
    }
    const baseline = await this.#play({})
    const excuse = findExcuse({ disturbance, actual, references, baseline, listDifferences })
    if (excuse !== undefined) return unjudged(excuse)
    let fitting = references.filter(fitsResponses)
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
    // What the request has left behind says more than what it has not done, unless other work has completed it.
    if (disturbance.kind === 'abandon') {
      const isCompleted = wasCompleted(actual, listDifferences(references[0] ?? baseline))
      fitting = isCompleted ? references.slice(0, 1) : references.slice(-1)
    }
    const closest = (fitting.length > 0 ? fitting : references.slice(0, 1))
      .map((reference) => ({ actual, reference, differences: listDifferences(reference) }))
      .reduce((best, each) =>
        countRows(each.differences) < countRows(best.differences) ? each : best,
      )
    return failed(disturbance.description, describeDifference(disturbance, closest))
  }
}

/** A handler that ignores an outdated webhook rightly sends no message about it. */
function onlyLacksMessages({ actual, expected }: Difference, { vendorCalls }: Played): boolean {
  const messages = vendorCalls.filter(isMessage).map(({ name }) => name)
  return actual.length === 0 && expected.every((row) => messages.includes(String(row['call'])))
}

/** The totals in a ledger, whose rows are never updated, rightly depend on the order of its entries. */
function isRunningTotal(
  { table, columns = [], actual: [row] }: Difference,
  { commits }: Played,
): boolean {
  const isUpdated = commits.some(({ changes }) =>
    changes.some((each) => each.table === table && each.before !== undefined),
  )
  return (
    !isUpdated && columns.length > 0 && columns.every((each) => typeof row?.[each] === 'number')
  )
}

/** True if the last copy of a webhook was refused with a status that a signature check would give. */
function wasRefusedAsStale({ plan, sent }: Played): boolean {
  const last = sent.at(-1)
  return (
    plan.until === undefined &&
    last !== undefined &&
    [400, 401, 403].includes(lastReply(last).status)
  )
}

function findUnreliable({ result }: Played): Judgment | undefined {
  const limit = result.engineLimits.find(({ isUnreliable }) => isUnreliable)
  return (
    limit && {
      status: 'unreliable',
      reason: `the database engine cannot check ${limit.subject}: ${limit.reason}`,
    }
  )
}

function countRows(differences: readonly Difference[]): number {
  return differences.reduce((sum, { actual, expected }) => sum + actual.length + expected.length, 0)
}

function failed(disturbance: string, problem: Problem): Judgment {
  return { status: 'failed', disturbance, ...problem }
}

function unjudged(reason: string): Judgment & Verdict {
  return { status: 'unjudged', reason }
}
