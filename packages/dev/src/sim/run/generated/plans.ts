/**
 * Chooses which steps of a workload run concurrently, and which faults each step gets.
 */
import { allowedFaultKinds } from '../../cluster/rolling-deploy.ts'
import { CLIENT } from '../../kernel/process.ts'
import { Choices } from '../../requests/choices.ts'
import { outcomeOf } from '../../requests/reply.ts'
import { listLeaves } from '../../requests/json-leaves.ts'
import { isIdempotent, listDependencies } from '../../requests/step.ts'
import { describeFault, type DirectedFault, listFaults } from './disturbance.ts'
import type { Experiment } from './experiment.ts'
import { type Baseline, hasEffect } from './explorer.ts'
import type { Move } from './player.ts'
import { listCostlyTables } from './verdict.ts'

/** The most requests in one race. Three already have six serial orders. */
const RACE_SIZE_MAX = 3

/** Faults that leave an outcome unknown find the most bugs. */
const WEIGHTS: Readonly<Record<Exclude<DirectedFault['kind'], 'clock-jump'>, number>> = {
  'one-way-partition': 6,
  'response-loss': 2,
  crash: 2,
  delay: 1,
  'connection-refused': 1,
}

/** Groups neighboring steps that may conflict. */
export function planRaces(experiment: Experiment, baseline: readonly Baseline[]): readonly Move[] {
  const random = new Choices(experiment.seed, 'races')
  const candidates = baseline
    .map((_, index) => baseline.slice(index, index + (random.chance(0.1) ? RACE_SIZE_MAX : 2)))
    .filter(
      (group) =>
        canRace(group) && !group.some(({ step }) => experiment.allows('races', step.endpoint.name)),
    )
    .map((group) => ({ group, rank: rankRace(group) + 1.5 * random.float() }))
    .toSorted((one, other) => other.rank - one.rank)
  const groups: (readonly Baseline[])[] = []
  for (const { group } of candidates)
    if (!groups.flat().some((each) => group.includes(each))) groups.push(group)
  const mayRefuse = allowedFaultKinds(experiment.options).includes('connection-refused')
  return groups.map((group) => {
    // An event that has to be sent again can be overtaken by one with another ordering key.
    const call = random.pick(
      group[0]?.turn.activity.calls.filter(({ kind }) => kind === 'event') ?? [],
    )
    const isReordered =
      call !== undefined && mayRefuse && group.every(hasEffect) && random.chance(0.6)
    return {
      steps: group.map(({ step }) => step),
      pace: 'concurrent',
      faults: isReordered ? [{ kind: 'connection-refused', call }] : [],
    }
  })
}

function canRace(group: readonly Baseline[]): boolean {
  const [first, ...others] = group
  if (first === undefined || others.length === 0 || !hasEffect(first)) return false
  const values = new Set(listLeaves(first.input).map(([, value]) => value))
  return others.every(({ step, input, reply, turn }) => {
    if (reply.kind === 'failed' || listDependencies(step.input).some((id) => id >= first.step.id))
      return false
    if (step.endpoint.name === first.step.endpoint.name) return true
    // A request that meets another's running workflow has no serial counterpart.
    if (
      group.some(
        (each) => each.step.signsIn === true || each.turn.activity.workflowEvents.length > 0,
      )
    )
      return false
    if (step.endpoint.isQuery || step.endpoint.service !== first.step.endpoint.service) return false
    return (
      listLeaves(input).some(([, value]) => values.has(value)) ||
      turn.changes.some(({ table }) => first.turn.changes.some((each) => each.table === table))
    )
  })
}

/** The best race is between the last request that succeeds and the first that does not. */
function rankRace(group: readonly Baseline[]): number {
  if (new Set(group.map(({ step }) => step.endpoint.name)).size > 1) return 0.5
  const outcomes = group.map(({ reply, turn }) => `${outcomeOf(reply)} ${turn.changes.length}`)
  return new Set(outcomes).size > 1 ? 3 : 1
}

/** Gives each step that writes one fault, preferably at a place that has had none. */
export function planFaults(experiment: Experiment, baseline: readonly Baseline[]): readonly Move[] {
  const random = new Choices(experiment.seed, 'faults')
  const kinds = allowedFaultKinds(experiment.options)
  const used = new Set<string>()
  const weigh = (fault: DirectedFault): number =>
    ('service' in fault ? 0.7 : WEIGHTS[fault.kind]) *
    ('call' in fault && fault.call.isExternal ? 8 : 1) *
    (used.has(describeFault(fault)) ? 0.02 : 1)
  return baseline.flatMap(({ step, reply, turn }) => {
    const { activity, changes } = turn
    const isSkipped =
      step.signsIn === true ||
      reply.kind === 'failed' ||
      experiment.allows('effects', step.endpoint.name)
    if (isSkipped || changes.length === 0) return []
    // A contract can declare a key, and HTTP defines PUT and DELETE as idempotent.
    const couldBeSafe = step.endpoint.isDeclared || /^(?:PUT|DELETE) /.test(step.endpoint.route)
    const isRetried = isIdempotent(step) || (couldBeSafe && listCostlyTables(turn).length > 0)
    const all = listFaults(activity.calls, activity.commits).filter(
      ({ kind }) => kinds.includes(kind) && (isRetried || kind !== 'response-loss'),
    )
    for (const fault of all) experiment.count('faults', describeFault(fault), 0)
    const fault = random.pickWeighted(all, weigh)
    if (fault === undefined) return []
    used.add(describeFault(fault))
    return [{ steps: [step], faults: [fault], isRetried }]
  })
}

/** Gives the steps that stand for a trace its overlaps and its failed calls. */
export function planTrace(experiment: Experiment, baseline: readonly Baseline[]): readonly Move[] {
  const { hosts = {} } = experiment.options
  const moves: Move[] = []
  const count = (part: string, isReproduced: boolean): void =>
    experiment.count('trace', part, Number(isReproduced))
  for (const request of experiment.catalog.traced) {
    const { name } = request.endpoint
    const played = baseline.find(({ traced }) => traced === request)
    count(`a successful request to ${name}`, played !== undefined)
    if (played === undefined) continue
    const { step, turn } = played
    const faults = request.faults.flatMap(({ kind, callee }) => {
      const call = turn.activity.calls.find((each) =>
        callee === name
          ? each.caller === CLIENT
          : each.operation === callee || each.callee === (hosts[callee] ?? callee),
      )
      count(`the failed call to ${callee} in ${name}`, call !== undefined)
      return call === undefined || experiment.allows('effects', name) ? [] : [{ kind, call }]
    })
    const isRetried = isIdempotent(step) || faults.some(({ call }) => call.caller === CLIENT)
    const last = moves.at(-1)
    const canOverlap =
      last?.steps.at(-1)?.id === step.id - 1 &&
      last.steps.length < RACE_SIZE_MAX &&
      !experiment.allows('races', name)
    if (request.overlapsPrevious)
      count(`the overlap of ${name} with the request before it`, canOverlap)
    if (request.overlapsPrevious && canOverlap)
      moves.splice(-1, 1, {
        steps: [...last.steps, step],
        pace: 'concurrent',
        faults: [...(last.faults ?? []), ...faults],
      })
    else moves.push({ steps: [step], faults, isRetried })
  }
  return moves
}
