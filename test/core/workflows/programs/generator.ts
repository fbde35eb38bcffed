/**
 * The fast-check arbitraries for programs, and for the faults of the workers that run them.
 */
import type { Arbitrary } from 'fast-check'
import * as fc from 'fast-check'
import type { Faults } from './faults.ts'
import { loseResponses } from './lost-responses.ts'
import {
  type Action,
  type Behavior,
  type Block,
  type Children,
  type Effect,
  indexTree,
  isJobKind,
  type Program,
  type Run,
  SECONDS,
  type Statement,
  WAYS,
} from './program.ts'

const STATEMENTS = { min: 5, max: 20 }

const between = (min: number, max: number) => fc.integer({ min, max })
const oneIn = (count: number) => between(1, count).map((each) => each === count)
const list = <T>(item: Arbitrary<T>, minLength: number, maxLength: number) =>
  fc.array(item, { minLength, maxLength })
const mix = <T>(...choices: (readonly [number, Arbitrary<T>])[]) =>
  fc.oneof(...choices.map(([weight, arbitrary]) => ({ weight, arbitrary })))

function weighted<const T extends string>(weights: Record<T, number>): Arbitrary<T> {
  // `Object.entries` loses the type of the keys.
  return mix(
    ...Object.entries<number>(weights).map(
      ([key, weight]) => [weight, fc.constant(key as T)] as const,
    ),
  )
}

const TRANSIENT = { slow: 8, hang: 2, error: 3, lost: 4, busy: 2, outage: 2, blackout: 2 }
const script = (behavior: Arbitrary<Behavior>, emptyWeight: number) =>
  mix<Behavior[]>([emptyWeight, fc.constant([])], [2, list(behavior, 1, 2)])

const effectWith = (
  role: Arbitrary<Effect['role']>,
  behaviors = script(weighted({ ...TRANSIENT, decline: 2, abort: 1 }), 4),
): Arbitrary<Effect> =>
  fc
    .record({
      kind: fc.constant('effect'),
      via: weighted({
        step: 9,
        'single attempt': 2,
        transaction: 4,
        call: 2,
        'vendor call': 2,
        job: 1,
        'refunding job': 1,
        'single job': 1,
      }),
      role,
      script: behaviors,
      undoScript: script(weighted(TRANSIENT), 8),
      isLarge: oneIn(8),
    })
    .map((each) => (isJobKind(each.via) ? Object.assign(each, { role: 'fee' }) : each))

const anyRole = weighted({ debit: 6, payout: 2, fee: 1 })
const effect = effectWith(anyRole)
const failing = effectWith(anyRole, list(weighted({ decline: 3, outage: 1, blackout: 2 }), 1, 1))
const sleep = fc.record({ kind: fc.constant('sleep'), seconds: between(1, 6) })
const wait = fc.record({
  kind: fc.constant('wait'),
  seconds: between(1, 9),
  type: weighted({ approval: 2, hold: 1 }),
  isOddOnly: oneIn(4),
})
const change = fc.record({
  kind: fc.constant('change'),
  removed: list(effect, 0, 1),
  added: list(effect, 0, 1),
  isUnguarded: oneIn(2),
})
const leaf = mix<Statement>(
  [36, effect],
  [5, sleep],
  [10, wait],
  [8, change],
  [1, fc.record({ kind: fc.constant('abort') })],
)

/** The usual form of a payment, which random statements would rarely have. */
const payment = fc.tuple(effectWith(fc.constant('debit')), effectWith(fc.constant('payout')))

const unknownPayout = effectWith(
  fc.constant('payout'),
  list(weighted({ hang: 2, lost: 1, blackout: 1 }), 1, 2),
)

/** Archives the entry of a child that is still paying. */
const archivedChild = fc.record({
  kind: fc.constant('later'),
  step: fc.record({
    kind: fc.constant('child'),
    runs: fc.tuple(runOf(payment)),
    maxFailures: fc.constant(0),
    isKept: oneIn(4),
  }),
  body: fc.tuple(effectWith(fc.constant('debit')).map((each) => ({ ...each, isLarge: true }))),
})

const endingInFailure = (block: Arbitrary<Block>) =>
  fc.tuple(block, failing).map(([first, last]) => first.concat(last))

function runOf(block: Arbitrary<Block>): Arbitrary<Run> {
  return fc.record({
    workflow: weighted({ plain: 4, notifying: 3, timed: 1 }),
    cycles: mix([5, list(block, 1, 1)], [1, list(block, 2, 3)]),
  })
}

function statementOf(depth: number): Arbitrary<Statement> {
  if (depth === 0) return leaf
  const inner = statementOf(depth - 1)
  const block = mix<Block>([3, list(inner, 1, 1)], [2, list(inner, 2, 2)])
  const risky = mix<Block>([2, block], [1, endingInFailure(list(inner, 0, 1))])
  const run = runOf(mix<Block>([2, block], [2, risky], [2, payment]))
  const children = mix<Children>(
    [
      2,
      fc.record({
        kind: fc.constant('child'),
        runs: list(run, 1, 1),
        maxFailures: fc.constant(0),
        isKept: oneIn(4),
      }),
    ],
    [
      1,
      fc.record({
        kind: fc.constant('fanOut'),
        runs: list(run, 2, 3),
        maxFailures: between(0, 2),
        isKept: oneIn(4),
      }),
    ],
  ).map((each) => ({
    ...each,
    runs: each.runs.map(({ cycles, workflow }) => ({
      cycles,
      workflow: each.runs[0]?.workflow ?? workflow,
    })),
  }))
  return mix<Statement>(
    [22, leaf],
    [7, children],
    [2, archivedChild],
    [
      6,
      fc.record({
        kind: weighted({ all: 3, allSettled: 2, race: 2, any: 2 }),
        branches: list(risky, 2, 3),
        isDirect: oneIn(2),
      }),
    ],
    [
      2,
      fc.record({
        kind: fc.constant('race'),
        branches: fc.tuple(
          mix<Block>([1, block], [1, fc.tuple(wait)], [1, fc.tuple(unknownPayout)]),
          fc.tuple(sleep),
        ),
        isDirect: oneIn(2),
      }),
    ],
    [5, fc.record({ kind: fc.constant('try'), body: risky, handler: list(inner, 0, 1) })],
    [1, fc.record({ kind: fc.constant('wrap'), body: risky })],
    [
      2,
      fc.record({
        kind: fc.constant('later'),
        step: mix<Effect | Children>([3, effect], [1, children]),
        body: block,
      }),
    ],
  )
}

const actionOf = (kind: Arbitrary<Action['kind']>, rival: 'wait' | 'payout'): Arbitrary<Action> => {
  const common = {
    kind,
    number: between(1, 3),
    target: mix([3, fc.constant(0)], [1, between(1, 3)]),
  }
  return fc.oneof(
    fc.record({ ...common, clock: weighted({ second: 2, line: 1 }), at: between(0, 16) }),
    fc.record({
      ...common,
      clock: fc.constant(rival),
      at: mix([2, fc.constant(1)], [2, between(2, 4)]),
    }),
  )
}

/** The first debit shows whether the run has gone back. */
const body = fc
  .tuple(list(effectWith(fc.constant('debit'), fc.constant([])), 0, 1), list(statementOf(3), 1, 4))
  .map((each) => each.flat())

/** A repair must not run the first step again. */
const fallback = fc.record({
  kind: fc.constant('try'),
  body: fc.tuple(effectWith(fc.constant('fee'), fc.constant(['outage']))),
  handler: fc.tuple(effectWith(fc.constant('fee'))),
})

/** Often leaves nothing to undo, so that the run ends as `failed`. */
const fees = fc
  .tuple(
    list(
      mix<Statement>([2, effectWith(fc.constant('fee'))], [1, statementOf(1)], [2, fallback]),
      1,
      3,
    ),
    effectWith(fc.constant('fee'), list(weighted({ outage: 1, blackout: 1 }), 1, 1)),
    payment,
  )
  .map((each) => each.flat())

/** The fee keeps the receipt of a debit, which a repair then takes again. */
const usedDebit = fc.tuple(
  effectWith(fc.constant('debit'), fc.constant([])),
  effectWith(fc.constant('fee'), fc.constant([])),
  failing,
)

const operator = {
  way: fc.constantFrom(...WAYS),
  whenStuck: weighted({ retry: 4, assume: 4, abandon: 1 }),
  whenEnded: weighted({ nothing: 1, restart: 2, correct: 2 }),
}

const workflowProgram: Arbitrary<Program> = fc.record({
  ...operator,
  isJob: fc.constant(false),
  run: mix(
    [
      12,
      runOf(mix<Block>([6, body], [2, endingInFailure(body)], [1, fees])).filter((run) => {
        const { size } = indexTree('', run).statements
        return size >= STATEMENTS.min && size <= STATEMENTS.max
      }),
    ],
    [1, runOf(usedDebit)],
  ),
  actions: fc
    .tuple(
      list(actionOf(weighted({ approval: 2, hold: 1 }), 'wait'), 1, 4),
      list(actionOf(weighted({ cancel: 6, start: 1 }), 'payout'), 0, 1),
    )
    .map((each) => each.flat()),
})

const jobProgram: Arbitrary<Program> = fc.record({
  ...operator,
  isJob: fc.constant(true),
  run: fc
    .tuple(
      mix([1, effect], [3, failing]),
      weighted({ job: 1, 'refunding job': 2, 'single job': 2 }),
    )
    .map(([each, via]) => ({ workflow: 'plain', cycles: [[{ ...each, via, role: 'fee' }]] })),
  actions: list(actionOf(fc.constant('cancel'), 'payout'), 0, 1),
})

const program = mix([4, workflowProgram], [1, jobProgram])

const faultOf = (kind: 'crash' | 'pause' | 'deploy') =>
  fc.record({
    kind: fc.constant(kind),
    at: between(2, SECONDS.faults - 16),
    release: between(1, 3),
  })

const faults: Arbitrary<Faults> = fc.record({
  hasOldReleases: fc.constant(true),
  losesConnections: fc.constant(true),
  workers: fc.tuple(faultOf('crash'), faultOf('pause'), faultOf('deploy'), faultOf('deploy')),
})

const holdingRun = runOf(
  fc.tuple(
    effectWith(fc.constant('debit'), fc.constant([])),
    fc.constant({ kind: 'sleep', seconds: 20 } as const),
  ),
)

const lostFee = effectWith(
  fc.constant('fee'),
  list(weighted({ blackout: 3, hang: 1, lost: 1 }), 1, 1),
)

const childOf = (run: Arbitrary<Run>): Arbitrary<Children> =>
  fc.record({
    kind: fc.constant('child'),
    runs: fc.tuple(run.map(({ workflow, cycles }) => ({ workflow, cycles: cycles.slice(0, 1) }))),
    maxFailures: fc.constant(0),
    isKept: oneIn(8),
  })

/** Sometimes moves a statement into a child or a grandchild. */
function nested(statement: Arbitrary<Statement>): Arbitrary<Statement> {
  const inChild = childOf(runOf(fc.tuple(statement)))
  return mix<Statement>([2, statement], [2, inChild], [1, childOf(runOf(fc.tuple(inChild)))])
}

/** A child that has something to undo waits beside a fee without a response, until their run is canceled or ends. */
const siblings = fc.record({
  kind: fc.constant('all'),
  branches: fc
    .tuple(nested(childOf(holdingRun)), nested(lostFee), list(statementOf(1), 0, 1), oneIn(2))
    .map(([holding, fee, others, isReversed]) => {
      const branches = [holding, fee, ...others].map((each) => [each])
      return isReversed ? branches.toReversed() : branches
    }),
  isDirect: oneIn(2),
})

const siblingsProgram: Arbitrary<Program> = fc.record({
  ...operator,
  isJob: fc.constant(false),
  run: runOf(fc.tuple(nested(siblings))),
  actions: fc.tuple(
    fc.record({
      kind: fc.constant('cancel'),
      number: fc.constant(1),
      target: mix([3, fc.constant(0)], [1, between(1, 3)]),
      clock: fc.constant('second'),
      at: between(2, 12),
    }),
  ),
})

/** A batch has one more program with siblings for this many others. */
const PROGRAMS_PER_SIBLINGS = 10

/** Programs that share a database and workers. The seed also decides the order of their statements. */
export interface Batch {
  readonly seed: number
  readonly programs: readonly Program[]
  readonly faults: Faults
}

/** Every third batch has reliable workers, which allows stricter checks of timing. */
export async function generateBatch(seed: number, size: number): Promise<Batch> {
  const reliable = fc.constant({ hasOldReleases: false, losesConnections: false, workers: [] })
  const batch = fc.record({
    faults: seed % 3 === 0 ? reliable : faults,
    programs: list(program, size, size),
  })
  const [sample] = await fc.sample(fc.noBias(batch), { seed, numRuns: 1 })
  // Statements are named by identity, so the copy must share no objects.
  const copy: Batch = { seed, ...JSON.parse(JSON.stringify(sample)) }
  // Every tenth batch stays as it is, which keeps the programs with which the seeds 212 and 222 have found faults.
  if (seed % 10 === 2) return copy
  await loseResponses(copy.programs, seed)
  const numRuns = Math.ceil(size / PROGRAMS_PER_SIBLINGS)
  const added = await fc.sample(fc.noBias(siblingsProgram), { seed, numRuns })
  return { ...copy, programs: [...copy.programs, ...JSON.parse(JSON.stringify(added))] }
}
