/**
 * Runs one seed of a scenario that has no workload (ADR 0094).
 *
 * A seed explores first if no attack is waiting. It then takes a sequence, and plays it without faults as
 * the baseline. Each stage sends the same requests again in its own runs. The seed ends at its first violation.
 */
import { HoldfastError, type System } from 'holdfast/internal'
import { namesLog } from '../../checks/data/names.ts'
import { type Stage, STAGES } from '../../checks/violation.ts'
import { allowedFaultKinds } from '../../cluster/rolling-deploy.ts'
import type { Program } from '../../cluster/program.ts'
import { type Catalog, loadCatalog } from '../../requests/catalog.ts'
import {
  type Attack,
  decodeSequence,
  encodeSequence,
  selectSteps,
  type Sequence,
} from '../../requests/sequence.ts'
import { Campaign, type Exploration } from '../campaign.ts'
import type { RunControls } from '../driver.ts'
import type { RunOptions } from '../options.ts'
import { DEFAULT_DURATIONS } from '../phases.ts'
import type { SeedResult } from '../results.ts'
import { combineRuns } from '../summary.ts'
import { checkAccess } from './access.ts'
import { listAttacks } from './attacks.ts'
import { compareMoves, planMoves } from './comparison.ts'
import { checkCompensation } from './compensations.ts'
import { Experiment, formatSent, type RunOnce } from './experiment.ts'
import { Explorer } from './explorer.ts'
import { describeObstacles } from './obstacles.ts'
import { type Baseline, hasEffect, type Move } from './player.ts'
import { playDelayedWork, playRecording, playSaved, playTrace } from './scripts.ts'
import { checkShares } from './shares.ts'
import { type Visit, Walk } from './walk.ts'

/** The final checks are slow, and the walk has passed them, so only every nth baseline has them. */
const FINAL_CHECKS_EVERY = 3

/** The documents that programs have served. Asking for one takes a run. */
const served = new WeakMap<Program, string>()

/** Returns the function that runs a seed. */
export function prepareGeneratedSeeds(
  system: System,
  options: RunOptions,
): (seed: number, runOnce: RunOnce) => Promise<SeedResult> {
  let loaded: Catalog | undefined
  const { campaign = new Campaign() } = options
  return async (seed, runOnce) => {
    const failure = await readServedDocuments(seed, options, runOnce)
    if (failure !== undefined) return failure
    const catalog = (loaded ??= await loadCatalog(
      system,
      options,
      (program) => served.get(program) ?? '',
    ))
    const create = (): Experiment => new Experiment({ seed, system, catalog, options }, runOnce)
    if (options.sequence !== undefined) return attack(create(), decodeSequence(options.sequence))
    const results: SeedResult[] = []
    for (const exploration of campaign.takeExplorations())
      results.push(...(await exploreWithDelays(create, exploration, campaign)))
    const hasFailed = results.some(
      ({ violations, unconfirmed }) => violations.length + unconfirmed.length > 0,
    )
    if (hasFailed) return combineRuns(results)
    const sequence = campaign.take() ?? { steps: [], attacks: [] }
    const result = await attack(create(), sequence)
    campaign.record(sequence, result)
    return combineRuns([...results, result])
  }
}

/** Returns a result only if the run had a violation, as when a program does not start. */
async function readServedDocuments(
  seed: number,
  options: RunOptions,
  runOnce: RunOnce,
): Promise<SeedResult | undefined> {
  const { plan: _plan, previousVersion: _previous, programs = {}, ...settings } = options
  const missing = Object.entries(programs).filter(
    ([, each]) => typeof each.openapi === 'string' && !served.has(each),
  )
  if (missing.length === 0) return undefined
  let controls: RunControls | undefined
  const result = await runOnce({
    ...settings,
    programs,
    faults: [],
    driver: (run) => void (controls = run),
    workload: async (world) => {
      for (const [name, program] of missing)
        served.set(program, (await world.request(name, { path: String(program.openapi) })).text)
      controls?.stop()
    },
  })
  const sequence = encodeSequence({ steps: [], attacks: [] })
  const violations = result.violations.map((each) => ({
    ...each,
    seed,
    stage: 'serial' as const,
    sequence,
  }))
  return violations.length === 0 ? undefined : { ...result, violations }
}

/** Delayed work is awaited in runs of its own, because the credentials and rows of a long walk would expire. */
async function exploreWithDelays(
  create: () => Experiment,
  exploration: Exploration,
  campaign: Campaign,
): Promise<readonly SeedResult[]> {
  const main = create()
  let delaying: readonly Visit[] = []
  const results = [
    await explore(main, campaign, async (walk) => {
      await playWalk(walk, exploration)
      if (exploration.isExtended && main.catalog.traced.length === 0) delaying = listDelaying(walk)
    }),
  ]
  for (const { step } of delaying) {
    if (results.some(({ violations }) => violations.length > 0)) break
    const saved = selectSteps(main.save(), [step.id])
    results.push(await explore(create(), campaign, async (walk) => playDelayedWork(walk, saved)))
  }
  return results
}

/** Returns the first step of each operation that has left delayed work. */
function listDelaying({ visits }: Walk): readonly Visit[] {
  const all = visits.filter(
    ({ turn: { backlog } }, index) =>
      backlog < Infinity && backlog > (visits[index - 1]?.turn.backlog ?? 0),
  )
  return [...Map.groupBy(all, ({ step }) => step.endpoint).values()].flatMap(
    ([first]) => first ?? [],
  )
}

async function explore(
  experiment: Experiment,
  campaign: Campaign,
  script: (walk: Walk) => Promise<void>,
): Promise<SeedResult> {
  let visits: readonly Visit[] = []
  const ended = await experiment.run(
    async (player) => {
      const walk = new Walk(experiment, player)
      visits = walk.visits
      await script(walk)
      if (walk.isStuck) player.run.stop()
    },
    { rebuildsProjections: true },
  )
  countBaseline(experiment, visits)
  Object.assign(experiment.obstacles, describeObstacles(visits))
  for (const visit of visits)
    experiment.steps[visit.step.id - 1] = {
      ...visit.step,
      needs: visit.needs,
      outcome: toOutcome(visit),
    }
  if (ended !== undefined) reportLeftovers(experiment, visits, ended.result)
  // A search that goes on after a failure can still attack the steps before it.
  const attacks = listAttacks(experiment, visits)
  for (const { name } of attacks) experiment.count('attacks', name, 0)
  campaign.add(experiment.save(), attacks)
  return experiment.conclude('serial', [])
}

async function playWalk(walk: Walk, { round, saved, isExtended }: Exploration): Promise<void> {
  const { experiment } = walk
  const { endpoints, recordings, traced } = experiment.catalog
  await (saved
    ? playSaved(walk, saved)
    : playRecording(walk, recordings[round % recordings.length] ?? []))
  if (!isExtended) return
  await walk.signUpUsers()
  // A trace may need data that it does not create, so every other round first generates some.
  // Its own operations could use that data up, so half of those rounds leave them out.
  const wanted = endpoints.filter(
    (each) => round % 4 === 3 || !traced.some(({ endpoint }) => endpoint === each),
  )
  if (traced.length === 0 || round % 2 === 1)
    await new Explorer(walk, wanted).explore({ isThorough: saved === undefined })
  await playTrace(walk, traced)
  const last = walk.visits.at(-1)
  if (last?.turn.backlog === Infinity)
    experiment.count(
      'notes',
      `a workload ended at ${last.step.endpoint.name}, because the system stayed busy`,
    )
}

function toOutcome(played: Baseline): NonNullable<Sequence['steps'][number]['outcome']> {
  return hasEffect(played) ? 'effect' : played.reply.kind
}

/** Plays a sequence, and carries out its attacks. */
async function attack(experiment: Experiment, { steps, attacks }: Sequence): Promise<SeedResult> {
  const { seed, options } = experiment
  const only = options.onlyStage ?? (options.plan && 'faults')
  experiment.steps = [...experiment.load(steps)]
  const baseline: Baseline[] = []
  const ended = await experiment.run(
    async (player) => {
      for (const step of experiment.steps) baseline.push(await player.playStep(step))
      const isFinished =
        only === undefined
          ? attacks.length === 0 || seed % FINAL_CHECKS_EVERY === 0
          : only === 'serial'
      if (!isFinished || baseline.some(({ turn }) => checkCompensation(experiment, turn)))
        player.run.stop()
    },
    { rebuildsProjections: true },
  )
  countBaseline(experiment, baseline)
  const find = (id: number): readonly Baseline[] => baseline.filter(({ step }) => step.id === id)
  const missedSteps = experiment.steps
    .filter(({ id, outcome }) =>
      find(id).some((each) => toOutcome(each) !== (outcome ?? toOutcome(each))),
    )
    .map(({ id }) => id)
  // An attack on a request that has failed anyway would show nothing.
  const possible = attacks.filter(
    (each) =>
      each.stepIds.every((id) => find(id).length > 0) &&
      !missedSteps.includes(each.stepIds[0] ?? 0) &&
      !isAllowed(experiment, each),
  )
  const select = (stage: Stage): readonly Attack[] =>
    possible.filter((each) => each.stage === stage)
  const toMoves = (stage: Stage): readonly Move[] =>
    select(stage).map(({ stepIds, ...move }) => ({
      ...move,
      steps: stepIds.flatMap(find).map(({ step }) => step),
      ...(stepIds.length > 1 && { pace: 'concurrent' }),
    }))
  const stages: Readonly<Record<Stage, () => Promise<void> | void>> = {
    serial: () => ended && reportLeftovers(experiment, baseline, ended.result),
    trace: async () => compareMoves(experiment, baseline, toMoves('trace')),
    compensations: async () => forceCompensations(experiment, baseline, select('compensations')),
    effects: async () => compareMoves(experiment, baseline, toMoves('effects')),
    races: async () => compareMoves(experiment, baseline, toMoves('races')),
    access: async () => checkAccess(experiment, baseline, select('access')),
    faults: async () =>
      injectRandomFaults(experiment, baseline, toMoves('races'), select('faults')),
  }
  const { ignored } = experiment
  let last: Stage = 'serial'
  for (const stage of only === undefined ? STAGES : new Set(['serial', only] as const)) {
    if (experiment.failure !== undefined) break
    last = stage
    // What one stage learns must not change another, because a repro token runs only one.
    experiment.ignored = new Set(ignored)
    await stages[stage]()
  }
  return {
    ...experiment.conclude(last, [...select(last), ...(last === 'faults' ? select('races') : [])]),
    missedSteps,
  }
}

/** A saved token can be older than the scenario's `allow`. */
function isAllowed(experiment: Experiment, { stage, stepIds }: Attack): boolean {
  const option = stage === 'access' ? 'shared' : stage
  if (option !== 'shared' && option !== 'races' && option !== 'effects') return false
  return experiment.steps.some(
    ({ id, endpoint }) => stepIds.includes(id) && experiment.allows(option, endpoint.name),
  )
}

function reportLeftovers(
  experiment: Experiment,
  baseline: readonly Baseline[],
  result: SeedResult,
): void {
  const [finding] = baseline.flatMap(
    ({ turn }) => checkCompensation(experiment, turn) ?? checkShares(experiment, turn) ?? [],
  )
  if (finding !== undefined) experiment.report(finding, result)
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
  validateAllowedData(experiment, baseline)
  for (const played of baseline) {
    const { step, reply, turn } = played
    experiment.count('operations', step.endpoint.name, Number(reply.kind === 'ok'))
    for (const each of turn.activity.reached)
      if (each.startsWith('sql ')) experiment.count('statements', each.slice(4))
    for (const { table } of turn.changes)
      if (namesLog(table)) experiment.count('uncompared', `${table}  is named like a log`)
    if (reply.kind === 'failed')
      experiment.errors[step.endpoint.name] ??= `seed ${experiment.seed}${formatSent(played)}`
  }
}

/** Refuses and cancels the steps of workflows in turn. */
async function forceCompensations(
  experiment: Experiment,
  baseline: readonly Baseline[],
  attacks: readonly Attack[],
): Promise<void> {
  const faults = allowedFaultKinds(experiment.options).filter(
    (kind) => kind === 'workflow-refusal' || kind === 'workflow-cancel',
  )
  if (attacks.length === 0) return
  for (const { name = '' } of attacks) experiment.count('attacks', name)
  const ended = await experiment.run(
    async (player) => {
      for (const move of planMoves(baseline, [])) {
        const completed = baseline.find(({ step }) => move.steps.includes(step))?.turn
        const finding = checkCompensation(experiment, await player.play(move), { completed })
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
  attacks: readonly Attack[],
): Promise<void> {
  const { always, finally: final, eventually } = experiment.options
  const {
    plan,
    previousVersion,
    faultDuration = DEFAULT_DURATIONS.faultDuration,
  } = experiment.options
  const hasOwnChecks = (plan ?? previousVersion ?? always ?? final ?? eventually) !== undefined
  const faults = allowedFaultKinds(experiment.options)
  if (!hasOwnChecks && attacks.length === 0 && experiment.options.onlyStage !== 'faults') return
  for (const { name = '' } of attacks) experiment.count('attacks', name)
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
