/**
 * The fault schedule. The seed determines the faults, their order, targets and durations. It does
 * not determine the timing of real processes, so two runs with one seed can still differ.
 */
import { FAULT_NAMES, type FaultName } from './faults.ts'
import type { Options } from './options.ts'
import { Choices } from './random.ts'

/** Faults that are in effect together. */
export interface Step {
  readonly faults: readonly FaultName[]
  /** If true, the faults last until another node accepts writes. */
  readonly expectsFailover: boolean
  /** How long the faults last, after the failover if there is one. */
  readonly holdMs: number
}

/** Every run starts with this fault, which makes asynchronous replication lose writes. */
const FIRST: FaultName = 'cut replication, then kill the primary'

const SHORT: readonly Step[] = [
  { faults: [FIRST], expectsFailover: true, holdMs: 0 },
  {
    faults: [
      'skew the clock of an application',
      'pause the leader with a database lease',
      'pause the leader with an etcd lease',
      'separate orders from payments',
      'kill an application',
    ],
    expectsFailover: false,
    holdMs: 2_000,
  },
  { faults: ['drop what the primary sends'], expectsFailover: true, holdMs: 0 },
]

/** Yields steps without end. `isDone` decides when the run has had enough of them. */
export function* scheduleSteps({ seed, isShort }: Options): Generator<Step, never> {
  const choices = new Choices(`${seed} schedule`)
  yield* isShort ? SHORT : SHORT.slice(0, 1)
  const failovers = choices.cycle(FAULT_NAMES.failover)
  const applications = choices.cycle(FAULT_NAMES.application)
  const infrastructure = choices.cycle(FAULT_NAMES.infrastructure)
  for (;;) {
    const additional = choices.between(1, 3) === 1 ? [applications.next().value] : []
    yield {
      faults: [...additional, failovers.next().value],
      expectsFailover: true,
      holdMs: choices.between(0, 5_000),
    }
    yield {
      faults: [infrastructure.next().value, applications.next().value],
      expectsFailover: false,
      holdMs: choices.between(3_000, 15_000),
    }
  }
}

/** True if the run has lasted as long, and has had as many failovers, as the options require. */
export function isDone(
  options: Options,
  run: { readonly steps: number; readonly failovers: number; readonly elapsedMs: number },
): boolean {
  return (
    run.steps >= (options.isShort ? SHORT.length : 1) &&
    run.failovers >= options.failovers &&
    run.elapsedMs >= options.minutes * 60_000
  )
}
