/**
 * Runs one seed of a scenario that has no workload (ADR 0094).
 *
 * The first run generates the requests and is the baseline. Each stage then sends the same requests
 * again in its own runs. The seed ends at its first violation.
 */
import { assert, fnv1aString, HoldfastError, type System } from 'holdfast/internal'
import { formatValue } from '../../checks/data/compare.ts'
import { sumOutcomes } from '../../checks/verdict/outcomes.ts'
import { type Stage, STAGES } from '../../checks/violation.ts'
import { allowedFaultKinds } from '../../cluster/rolling-deploy.ts'
import { mergeLimits } from '../../database/engine-limit.ts'
import { loadCatalog } from '../../requests/catalog.ts'
import { listDependencies } from '../../requests/step.ts'
import type { RunOptions } from '../options.ts'
import { DEFAULT_DURATIONS } from '../phases.ts'
import type { SeedResult } from '../results.ts'
import { checkAccess } from './access.ts'
import { compareMoves, planMoves } from './comparison.ts'
import { checkCompensation } from './compensations.ts'
import { Experiment, formatSent, type RunOnce } from './experiment.ts'
import { type Baseline, Explorer, playStep } from './explorer.ts'
import { planFaults, planRaces, planTrace } from './plans.ts'
import type { Move } from './player.ts'
import { namesLog } from '../../checks/data/names.ts'

/** Without invariants, random faults find less than the other stages, so only every nth seed has them. */
const RANDOM_FAULTS_EVERY = 3

/** Loads the sources of the workload, and returns the function that runs a seed. */
export async function prepareGeneratedSeeds(
  system: System,
  options: RunOptions,
): Promise<(seed: number, runOnce: RunOnce) => Promise<SeedResult>> {
  const catalog = await loadCatalog(system, options)
  return async (seed, runOnce) =>
    runGeneratedSeed(new Experiment({ seed, system, catalog, options }, runOnce))
}

/** Runs the stages, and combines their runs into one result. */
async function runGeneratedSeed(experiment: Experiment): Promise<SeedResult> {
  const { options, catalog } = experiment
  const whole: Baseline[] = []
  const isReduced = (options.onlyClients ?? options.simplifiedSteps) !== undefined
  const first = await experiment.run(
    async (player) => {
      await new Explorer(experiment, player, whole).explore()
      if (isReduced) player.run.stop()
    },
    { rebuildsProjections: true },
  )
  validateAllowedData(experiment, whole)
  countBaseline(experiment, whole)
  const { value: baseline = [], result } =
    (isReduced ? await replaySubset(experiment) : first && { ...first, value: whole }) ?? {}
  // The plans are made for the whole workload, so that removing one step changes no other.
  const keep = (moves: readonly Move[]): readonly Move[] =>
    moves
      .map((move) => ({
        ...move,
        steps: move.steps.flatMap(
          ({ id }) => baseline.find(({ step }) => step.id === id)?.step ?? [],
        ),
      }))
      .filter(({ steps, pace }) => steps.length > (pace === 'concurrent' ? 1 : 0))
  const races = keep(planRaces(experiment, whole))
  const stages: Readonly<Record<Stage, () => Promise<void> | void>> = {
    serial: () => {
      const [finding] = baseline.flatMap(({ turn }) => checkCompensation(experiment, turn) ?? [])
      if (finding !== undefined && result !== undefined) experiment.report(finding, result)
    },
    trace: async () => compareMoves(experiment, baseline, keep(planTrace(experiment, whole))),
    compensations: async () => forceCompensations(experiment, baseline),
    effects: async () => compareMoves(experiment, baseline, keep(planFaults(experiment, whole))),
    races: async () => compareMoves(experiment, baseline, races),
    access: async () => checkAccess(experiment, baseline),
    faults: async () => injectRandomFaults(experiment, baseline, races),
  }
  const only =
    options.onlyStage ??
    (options.plan && 'faults') ??
    (catalog.traced.length > 0 ? 'trace' : undefined)
  const { ignored } = experiment
  let last: Stage = 'serial'
  for (const stage of only === undefined ? STAGES : new Set(['serial', only] as const)) {
    if (experiment.failure !== undefined) break
    last = stage
    // What one stage learns must not change another, because a repro token runs only one.
    experiment.ignored = new Set(ignored)
    await stages[stage]()
  }
  return combineRuns(experiment, last)
}

function validateAllowedData({ options, system }: Experiment, [first]: readonly Baseline[]): void {
  if (first === undefined) return
  const tables = [
    ...first.turn.before.keys(),
    ...system.external.map(({ name }) => `${name}.requests`),
  ]
  const unknown = options.allow?.data?.find(
    (name) => !tables.some((table) => `${name}.`.startsWith(`${table}.`)),
  )
  if (unknown === undefined) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `allow.data names the unknown table '${unknown}'`,
    fix: `Use one of these, optionally followed by a column: ${tables.join(', ')}.`,
  })
}

function countBaseline(experiment: Experiment, baseline: readonly Baseline[]): void {
  for (const [index, played] of baseline.entries()) {
    const { step, reply, turn } = played
    if (turn.backlog > (baseline[index - 1]?.turn.backlog ?? 0))
      experiment.count(
        'uncompared',
        `${step.endpoint.name}  leaves delayed work, whose effects need an invariant`,
      )
    experiment.count('operations', step.endpoint.name, Number(reply.kind === 'ok'))
    for (const each of turn.activity.reached)
      if (each.startsWith('sql ')) experiment.count('statements', each.slice(4))
    for (const { table } of turn.changes)
      if (namesLog(table)) experiment.count('uncompared', `${table}  is named like a log`)
    if (reply.kind === 'failed')
      experiment.errors[step.endpoint.name] ??= `seed ${experiment.seed}${formatSent(played)}`
  }
}

/** Makes a new baseline from the steps that shrinking has kept. */
async function replaySubset(
  experiment: Experiment,
): Promise<{ readonly value: readonly Baseline[]; readonly result: SeedResult } | undefined> {
  const { onlyClients: kept, simplifiedSteps = [], onlyStage = 'serial' } = experiment.options
  experiment.steps = experiment.steps
    .filter(({ id }) => kept?.includes(id) !== false)
    .map((step) =>
      simplifiedSteps.includes(step.id) ? { ...step, input: step.simplest ?? step.input } : step,
    )
  experiment.failure = undefined
  return experiment.run(
    async (player) => {
      const played: Baseline[] = []
      for (const step of experiment.steps) played.push(await playStep(player, step))
      // The final checks are slow, and only the serial stage can have failed them.
      if (onlyStage !== 'serial' || played.some(({ turn }) => checkCompensation(experiment, turn)))
        player.run.stop()
      return played
    },
    { rebuildsProjections: true },
  )
}

/** Refuses and cancels the steps of workflows in turn. */
async function forceCompensations(
  experiment: Experiment,
  baseline: readonly Baseline[],
): Promise<void> {
  const faults = allowedFaultKinds(experiment.options).filter(
    (kind) => kind === 'workflow-refusal' || kind === 'workflow-cancel',
  )
  if (faults.length === 0 || !baseline.some(({ turn }) => turn.activity.workflowEvents.length > 0))
    return
  const ended = await experiment.run(
    async (player) => {
      for (const move of planMoves(baseline, [])) {
        const finding = checkCompensation(experiment, await player.play(move))
        if (finding === undefined) continue
        player.run.stop()
        return finding
      }
      return undefined
    },
    { faults },
  )
  if (ended?.value !== undefined) experiment.report(ended.value, ended.result)
}

/** Runs the steps as an ordinary scenario would, for the built-in checks and the user's invariants. */
async function injectRandomFaults(
  experiment: Experiment,
  baseline: readonly Baseline[],
  races: readonly Move[],
): Promise<void> {
  const { always, finally: final, eventually } = experiment.options
  const {
    plan,
    previousVersion,
    faultDuration = DEFAULT_DURATIONS.faultDuration,
  } = experiment.options
  const hasOwnChecks = (plan ?? previousVersion ?? always ?? final ?? eventually) !== undefined
  if (!hasOwnChecks && experiment.seed % RANDOM_FAULTS_EVERY !== 0) return
  const faults = allowedFaultKinds(experiment.options)
  const reads = baseline.filter(({ step, reply }) => step.endpoint.isQuery && reply.kind === 'ok')
  const moves = planMoves(baseline, [...races, ...reads.map(({ step }) => ({ steps: [step] }))])
  const start = Math.max(
    0,
    moves.findIndex(({ steps }) => steps.some(({ signsIn }) => signsIn !== true)),
  )
  await experiment.run(
    async (player) => {
      for (const move of moves.slice(0, start)) await player.rush(move)
      player.run.startFaults()
      for (const move of moves.slice(start)) await player.rush(move)
    },
    { faults, faultDuration, ...(plan && { plan }), ...(previousVersion && { previousVersion }) },
  )
}

function combineRuns({ results, failure, exercised, steps }: Experiment, stage: Stage): SeedResult {
  const main = failure ?? results.at(-1)
  assert(main !== undefined, 'a seed has at least one run')
  const sum = (select: (result: SeedResult) => number): number =>
    results.reduce((total, each) => total + select(each), 0)
  const hashes = results.map(({ hash }) => hash).join()
  const requests = steps.map(({ id, endpoint, input, simplest = input, user, signsIn }) => ({
    id,
    text: `${endpoint.name} ${formatValue(input)}${user === undefined ? '' : ` as ${user}`}`,
    needs: [
      ...listDependencies(input),
      ...steps
        .filter((each) => !signsIn && each.signsIn && each.user === user)
        .map((each) => each.id),
    ],
    isSimplest: JSON.stringify(simplest) === JSON.stringify(input),
  }))
  return {
    ...main,
    hash: [hashes, `${hashes} `]
      .map((text) => fnv1aString(text).toString(16).padStart(8, '0'))
      .join(''),
    simulatedMs: sum(({ simulatedMs }) => simulatedMs),
    events: sum(({ events }) => events),
    writes: sum(({ writes }) => writes),
    faultsFired: failure?.faultsFired ?? [
      ...new Set(results.flatMap(({ faultsFired }) => faultsFired)),
    ],
    engineLimits: mergeLimits(results.flatMap(({ engineLimits }) => engineLimits)),
    reached: [...new Set(results.flatMap(({ reached }) => reached))],
    outcomes: sumOutcomes(results.map(({ outcomes }) => outcomes)),
    workflows: results.flatMap(({ workflows }) => workflows),
    jobs: results.flatMap(({ jobs }) => jobs),
    exercised,
    violations: main.violations.map((each) => ({ ...each, stage })),
    ...(failure && { requests }),
  }
}
