/**
 * Compares moves that are concurrent or have faults with the same requests sent one at a time.
 *
 * One run makes many such moves, and stops at the first whose result differs from the baseline.
 * Further runs then repeat everything before that move (P1 in `player.ts`) and look for an innocent
 * explanation, cheapest first:
 *
 *   1. Another serial order gives the same result.
 *   2. The difference is in values that also differ between two serial runs.
 *   3. The difference disappears when background work gets more time.
 *
 * Based on Line-Up (Burckhardt et al., PLDI 2010), which takes a component's serial executions as
 * its specification.
 */
import {
  compareData,
  type Difference,
  findNoise,
  formatDifferences,
} from '../../checks/data/compare.ts'
import { outcomeOf } from '../../requests/reply.ts'
import { listDependencies, type Step } from '../../requests/step.ts'
import type { SeedResult } from '../results.ts'
import { checkCompensation } from './compensations.ts'
import { describeFault } from './disturbance.ts'
import { type Experiment, type Finding, formatSent } from './experiment.ts'
import { type Baseline, hasEffect, type Move, type Player, type Turn } from './player.ts'
import { isExplained, isJudged, listSerialMoves, repeatsIssuedValue } from './verdict.ts'

/** A move's result, and the run that it was part of. */
interface Observed {
  readonly value: Turn
  readonly result: SeedResult
}

/** A choice between two values is the same in this many runs once in a thousand times. */
const CONTROLS_MAX = 10

/**
 * How long background work may take to remove a difference. After a fault, that includes a lease
 * that has to expire, or a sweep every five minutes. The limit on events is for programs that poll often.
 */
const PATIENCE = {
  first: { ms: 10_000, events: 1_000 },
  fault: { ms: 330_000, events: 10_000 },
  race: { ms: 65_000, events: 2_000 },
}

/** Returns the moves that replay a workload with `disturbed` in it, without the steps that do not matter. */
export function planMoves(
  baseline: readonly Baseline[],
  disturbed: readonly Move[],
): readonly Move[] {
  const needed = new Set(baseline.flatMap(({ step }) => listDependencies(step.input)))
  const moves = baseline.flatMap((each) => {
    const { step, turn } = each
    const isNeeded =
      hasEffect(each) || turn.changes.length > 0 || step.signsIn === true || needed.has(step.id)
    return (
      disturbed.find(({ steps }) => steps.includes(step)) ?? (isNeeded ? { steps: [step] } : [])
    )
  })
  return [...new Set(moves)]
}

/** Plays the disturbed moves within their workload, and reports the first result that nothing explains. */
export async function compareMoves(
  experiment: Experiment,
  baseline: readonly Baseline[],
  disturbed: readonly Move[],
): Promise<void> {
  let remaining = disturbed
  // Each round goes on after the difference that the last one has explained.
  while (remaining.length > 0) {
    const all = planMoves(baseline, remaining)
    const moves = all.slice(0, all.findLastIndex((move) => remaining.includes(move)) + 1)
    const ignored = experiment.ignored.size
    const played = await new Comparison(experiment, baseline).check(moves)
    const left = remaining.filter((move) => moves.indexOf(move) >= played)
    // An undisturbed move has differed, and would in every further round. The summary lists these attacks as not tried.
    if (left.length === remaining.length && experiment.ignored.size === ignored) return
    remaining = left
  }
}

class Comparison {
  readonly #experiment: Experiment
  readonly #baseline: ReadonlyMap<number, Baseline>
  /** A copy, because what is learned later must not change how the prefix is played. */
  readonly #ignored: readonly string[]
  /** The moves that had the baseline's result. */
  readonly #prefix: Move[] = []

  constructor(experiment: Experiment, baseline: readonly Baseline[]) {
    this.#experiment = experiment
    this.#baseline = new Map(baseline.map((each) => [each.step.id, each]))
    this.#ignored = [...experiment.ignored]
  }

  /** Returns the number of moves that were played. */
  async check(moves: readonly Move[]): Promise<number> {
    const experiment = this.#experiment
    const ended = await experiment.run(async (player) => {
      for (const move of moves) {
        const turn = await this.#play(player, move)
        if (move.name !== undefined && turn.faults.length === (move.faults ?? []).length)
          experiment.count('attacks', move.name)
        if (move.pace === 'concurrent') experiment.count('checks', 'races')
        else if (turn.faults.length > 0) experiment.count('checks', 'effects')
        if (!this.#matches(player, turn)) {
          const wasCompleted = this.#findBaseline(turn).every(
            ({ activity }) => activity.compensations === 0,
          )
          const finding = checkCompensation(experiment, turn, {
            completed: this.#findBaseline(turn)[0],
            isCausedByFault: wasCompleted && turn.faults.length > 0,
          })
          // A system that is still busy gets the liveness check.
          if (finding !== undefined || turn.backlog < Infinity) player.run.stop()
          return { move, turn, finding }
        }
        this.#prefix.push(move)
      }
      return undefined
    })
    if (ended?.value === undefined) return moves.length
    const { move, turn, finding } = ended.value
    // The summary lists a statement that the database engine got wrong.
    if (ended.result.engineLimits.some(({ isUnreliable }) => isUnreliable)) return moves.length
    // An earlier fault can have left a trace in memory, which the serial runs would share. So the move is repeated without it.
    const isTainted = this.#prefix.some(({ faults = [] }) => faults.length > 0)
    if (finding === undefined && isTainted && experiment.catalog.traced.length === 0)
      return this.#prefix.length
    if (finding !== undefined) experiment.report(finding, ended.result)
    else if ([...this.#prefix, move].every(isUndisturbed))
      this.#ignoreNoise(this.#findBaseline(turn)[0] ?? turn, turn)
    else if (isJudged(turn, this.#findBaseline(turn)))
      await this.#judge(move, { value: turn, result: ended.result })
    return this.#prefix.length + 1
  }

  #findBaseline({ sent }: Turn): readonly Turn[] {
    return sent.flatMap(({ step }) => this.#baseline.get(step.id)?.turn ?? [])
  }

  async #play(player: Player, move: Move): Promise<Turn> {
    const isFaultless = (move.faults ?? []).length === 0
    const turn = await player.play(
      move,
      () => isFaultless && this.#hasBaselineData(player, move.steps),
    )
    if (turn.faults.length === 0 || turn.sent.length > 1) return turn
    const backlog = this.#findBaseline(turn).at(-1)?.backlog ?? 0
    const recovered = await wait(player, turn, PATIENCE.fault, (each) => each.backlog <= backlog)
    return wait(player, recovered, PATIENCE.first, (each) => this.#matches(player, each))
  }

  #matches(player: Player, { sent, backlog }: Turn): boolean {
    const expected = sent.flatMap(({ step }) => this.#baseline.get(step.id) ?? [])
    const last = expected.at(-1)?.turn
    const [ours, theirs] = [sent, expected].map((all) =>
      all
        .map(({ reply }) => outcomeOf(reply))
        .toSorted()
        .join(),
    )
    if (last === undefined || backlog > last.backlog || (sent.length > 1 && ours !== theirs))
      return false
    if (repeatsIssuedValue(sent, expected)) return false
    return this.#hasBaselineData(
      player,
      sent.map(({ step }) => step),
    )
  }

  #hasBaselineData(player: Player, steps: readonly Step[]): boolean {
    const expected = this.#baseline.get(steps.at(-1)?.id ?? 0)?.turn.after ?? new Map()
    return (
      compareData(player.read(), expected, new Set([...this.#ignored, ...player.incomparable]))
        .length === 0
    )
  }

  /** Repeats the prefix in a new run, and ends that run with `finish`. */
  async #branch(finish: (player: Player) => Promise<Turn>): Promise<Observed | undefined> {
    return this.#experiment.run(async (player) => {
      for (const move of this.#prefix) await this.#play(player, move)
      const turn = await finish(player)
      player.run.stop()
      return turn
    })
  }

  #compare(actual: Observed, serial: Observed): readonly Difference[] {
    return compareData(actual.value.after, serial.value.after, this.#experiment.ignored)
  }

  #explains(actual: Observed, serial: Observed): boolean {
    return isExplained(actual.value, serial.value, this.#compare(actual, serial))
  }

  /** Runs each serial order until `untilUs`. Returns `undefined` as soon as one explains the result. */
  async #runOrders(
    actual: Observed,
    untilUs = 0,
  ): Promise<ReadonlyMap<Move, Observed> | undefined> {
    const runs = new Map<Move, Observed>()
    for (const move of listSerialMoves(actual.value, this.#findBaseline(actual.value))) {
      const serial = await this.#branch(async (player) => {
        const turn = await player.play(move)
        return untilUs > turn.endedAtUs
          ? player.extend(turn, (untilUs - turn.endedAtUs) / 1_000)
          : turn
      })
      if (serial === undefined || this.#explains(actual, serial)) return undefined
      runs.set(move, serial)
    }
    return runs
  }

  async #judge(move: Move, early: Observed): Promise<void> {
    const orders = await this.#runOrders(early)
    if (orders === undefined) return
    if (await this.#isNoise(early, orders)) return
    const patience = move.steps.length === 1 ? PATIENCE.fault : PATIENCE.race
    const actual = await this.#branch(async (player) =>
      wait(player, await this.#play(player, move), patience, () => false),
    )
    if (actual === undefined || !isJudged(actual.value, this.#findBaseline(actual.value))) return
    if ([...orders.values()].some((serial) => this.#explains(actual, serial))) return
    const late = await this.#runOrders(actual, actual.value.endedAtUs)
    if (late === undefined) return
    const [, serial] = this.#findClosest(actual, late)
    const finding = toFinding(actual.value, serial.value, this.#compare(actual, serial))
    this.#experiment.report(finding, actual.result, serial.result)
  }

  /** Repeats the closest order with other times and random numbers, and ignores what then differs. */
  async #isNoise(actual: Observed, orders: ReadonlyMap<Move, Observed>): Promise<boolean> {
    const [move, closest] = this.#findClosest(actual, orders)
    const controls = mayBeRandom(actual.value, this.#compare(actual, closest)) ? CONTROLS_MAX : 1
    for (let draws = 1; draws <= controls; draws += 1) {
      const control = await this.#branch(async (player) => {
        await player.perturb(draws)
        return player.play(move)
      })
      if (control === undefined) return true
      this.#ignoreNoise(closest.value, control.value)
      if ([control, ...orders.values()].some((serial) => this.#explains(actual, serial)))
        return true
    }
    return false
  }

  /** What differs between two correct runs, such as a random order number, says nothing. */
  #ignoreNoise(one: Turn, other: Turn): void {
    const experiment = this.#experiment
    for (const { table } of compareData(one.after, other.after, experiment.ignored))
      experiment.count('uncompared', `${table}  has values that differ between two correct runs`)
    for (const name of findNoise(one.after, other.after)) experiment.ignored.add(name)
  }

  #findClosest(actual: Observed, orders: ReadonlyMap<Move, Observed>): readonly [Move, Observed] {
    const distance = ([, serial]: readonly [Move, Observed]): number =>
      this.#compare(actual, serial).flatMap((each) => [...each.actual, ...each.expected]).length
    return [...orders].reduce((best, each) => (distance(each) < distance(best) ? each : best))
  }
}

function isUndisturbed({ pace, faults = [] }: Move): boolean {
  return pace === undefined && faults.length === 0
}

/** True if only the values in new rows differ, as when one of a few colors is chosen at random. */
function mayBeRandom({ changes }: Turn, differences: readonly Difference[]): boolean {
  return (
    differences.length > 0 &&
    differences.every(
      ({ table, actual, expected }) =>
        actual.length === expected.length &&
        changes.some((each) => each.table === table && each.before === undefined),
    )
  )
}

/** Lets time pass until `isDone`, or until the patience is used up. */
async function wait(
  player: Player,
  first: Turn,
  patience: { readonly ms: number; readonly events: number },
  isDone: (turn: Turn) => boolean,
): Promise<Turn> {
  const { scheduler } = player.run
  const eventsMax = scheduler.eventCount + patience.events
  let turn = first
  for (;;) {
    const waitedMs = (turn.endedAtUs - first.endedAtUs) / 1_000
    if (isDone(turn) || waitedMs >= patience.ms || scheduler.eventCount >= eventsMax) return turn
    if (turn.backlog === 0 && !player.hasLaterWork) return turn
    turn = await player.extend(turn, 1_000 + waitedMs / 8)
  }
}

function toFinding(turn: Turn, serial: Turn, differences: readonly Difference[]): Finding {
  const names = [...new Set(turn.sent.map(({ step }) => step.endpoint.name))]
  const [name = ''] = names
  const tables = differences.map(({ table }) => table)
  const faults = [...new Set(turn.faults.map(describeFault))].join(', and ')
  const isRace = turn.sent.length > 1
  const subject = tables.length === 0 ? 'the responses' : `the rows of ${tables.join(', ')}`
  return {
    check: isRace ? `${names.join(' with ')} has no race` : `${name} takes effect exactly once`,
    detail: `${subject} differ from those of ${isRace ? 'every serial order' : 'the run without faults'}`,
    evidence: [
      isRace ? 'One at a time, in the closest order (-):' : 'Without faults (-):',
      ...serial.sent.map(formatSent),
      isRace ? `Concurrently${faults && `, when ${faults}`} (+):` : `When ${faults} (+):`,
      ...turn.sent.map(formatSent),
      ...formatDifferences(differences),
    ],
    allow: [isRace ? 'races' : 'effects', name],
    tables,
    turn,
  }
}
