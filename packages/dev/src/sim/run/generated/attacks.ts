/**
 * Lists the races, faults and intruders that can be aimed at the steps of a walk.
 */
import { fnv1aString } from 'holdfast/internal'
import { namesId } from '../../checks/data/names.ts'
import { allowedFaultKinds } from '../../cluster/rolling-deploy.ts'
import { CLIENT } from '../../kernel/process.ts'
import type { DirectedFault } from '../../requests/directed-fault.ts'
import { fieldOf, listLeaves } from '../../requests/json-leaves.ts'
import { outcomeOf } from '../../requests/reply.ts'
import type { PlannedAttack } from '../../requests/sequence.ts'
import { isIdempotent, listDependencies } from '../../requests/step.ts'
import { isAccessCandidate } from './access.ts'
import { LITERAL } from './activity.ts'
import { describeFault, listFaults } from './disturbance.ts'
import type { Experiment } from './experiment.ts'
import { hasEffect } from './player.ts'
import { listCostlyTables } from './verdict.ts'
import type { Visit } from './walk.ts'

type Candidate = Omit<PlannedAttack, 'key' | 'stepIds'> & { readonly visits: readonly Visit[] }

/** The most requests in one race. Three already have six serial orders. */
const RACE_SIZE_MAX = 3
const STRETCH_MAX = 40

/** How many attacks with one name a walk contributes, each on steps that have behaved differently. */
const VARIANTS_MAX = {
  races: 5,
  access: 1,
  faults: 1,
  compensations: 1,
  effects: 1,
  trace: Infinity,
}

/** The ranks were tuned on the injected bugs. Faults that leave an outcome unknown find the most. */
const RANK = {
  raceAtLimit: 0,
  providerFault: 1,
  access: 1,
  compensations: 2,
  raceOnRow: 2,
  raceOfOperations: 3,
  mixedIds: 4,
  otherRace: 5,
  'one-way-partition': 2,
  'response-loss': 3,
  crash: 4,
  delay: 5,
  'connection-refused': 5,
  'clock-jump': 6,
  restart: 6,
  randomFaults: [3.5, 7],
}

/** Lists the attacks on a walk. Of steps that behave alike, it takes the one that needs the fewest others. */
export function listAttacks(
  experiment: Experiment,
  visits: readonly Visit[],
): readonly PlannedAttack[] {
  const { options, catalog } = experiment
  const candidates =
    catalog.traced.length > 0
      ? planTrace(experiment, visits)
      : [
          ...visits.flatMap((each) => [
            ...planRaces(experiment, each, visits),
            ...planFaults(experiment, each, visits),
            ...planCompensations(experiment, each),
            ...planIntrusions(experiment, each),
          ]),
          ...planRandomFaults(experiment, visits),
        ]
  const wanted = candidates.filter(({ stage }) => stage === (options.onlyStage ?? stage))
  return [...Map.groupBy(wanted, ({ name }) => name).values()].flatMap((own) => {
    const sorted = own.toSorted(
      (one, other) => one.rank - other.rank || sizeOf(one) - sizeOf(other),
    )
    const byBehavior = Map.groupBy(sorted, (each) => describeBehavior(each))
    return [...byBehavior.values()]
      .flatMap(([first]) => first ?? [])
      .filter(({ stage }, index) => index < VARIANTS_MAX[stage])
      .map(toAttack)
  })
}

/** Two races differ if their requests did different things, or differ from each other in other fields. */
function describeBehavior({ visits }: Candidate): string {
  const [first, last] = [visits[0], visits.at(-1)].map((each) =>
    listLeaves({ user: each?.step.user, input: each?.input }),
  )
  const relation = (last ?? []).flatMap(([path, value]) => {
    const [place = []] =
      first?.find(([own, old]) => old === value && own.join() === path.join()) ??
      first?.find(([, old]) => old === value) ??
      []
    return place.join() === path.join() ? [] : `${path.join()}<${place.join()}`
  })
  const isSameOperation = visits[0]?.step.endpoint === visits.at(-1)?.step.endpoint
  return [...visits.map(({ features }) => features), ...(isSameOperation ? relation : [])].join()
}

function sizeOf({ visits }: Candidate): number {
  return visits.at(-1)?.needs.length ?? 0
}

function toAttack({ visits, ...attack }: Candidate): PlannedAttack {
  const code = visits.flatMap(({ features, turn: { activity } }) => [
    ...features,
    ...activity.statements.map(({ text }) => text.replaceAll(LITERAL, '?')),
    ...activity.calls.map(({ operation }) => operation),
  ])
  const hash = fnv1aString([...new Set(code)].toSorted().join()).toString(16)
  return { ...attack, stepIds: visits.map(({ step }) => step.id), key: `${attack.name} ${hash}` }
}

/** Races a step with the last write that it depends on, and with the one before that. */
function planRaces(
  experiment: Experiment,
  last: Visit,
  all: readonly Visit[],
): readonly Candidate[] {
  const writes = last.needs.flatMap((id) => all[id - 1] ?? []).filter(hasEffect)
  const kinds = allowedFaultKinds(experiment.options)
  return [2, RACE_SIZE_MAX].flatMap((size) => {
    const visits = [...writes.slice(1 - size), last]
    const names = visits.map(({ step }) => step.endpoint.name)
    const isMixed = new Set(names).size > 1
    if (visits.length < size || (isMixed && size > 2) || !canRace(visits, all)) return []
    if (names.some((each) => experiment.allows('races', each))) return []
    const race = {
      stage: 'races' as const,
      visits,
      name: names.join(' with '),
      rank: rankRace(visits),
    }
    const calls = size === 2 && hasEffect(last) ? (visits[0]?.turn.activity.calls ?? []) : []
    const faults = [
      // An event that has to be sent again can be overtaken by one with another ordering key.
      ...calls
        .filter(({ kind }) => kind === 'event')
        .map((call) => ({ kind: 'connection-refused' as const, call })),
      // A lease or a check that an earlier call has obtained can be outdated when a later call arrives.
      ...calls
        .filter(({ caller, kind }) => caller !== CLIENT && kind === 'command')
        .slice(1, visits[0]?.turn.activity.workflowEvents.length === 0 ? undefined : 0)
        .map((call) => ({ kind: 'delay' as const, call })),
    ].filter(({ kind }) => kinds.includes(kind))
    return [
      race,
      ...faults.map((fault) => ({
        ...race,
        faults: [fault],
        name: `${race.name}, when ${describeFault(fault)}`,
        rank: RANK.raceOfOperations,
      })),
    ]
  })
}

function canRace([first, ...others]: readonly Visit[], all: readonly Visit[]): boolean {
  if (first === undefined || first.step.endpoint.isOrdered) return false
  if ([first, ...others].some(({ step }) => step.waits)) return false
  const values = new Set<unknown>(
    listLeaves(first.input).flatMap(([path, value]) => (namesId(fieldOf(path)) ? value : [])),
  )
  return others.every(({ step, input, reply, turn }) => {
    if (reply.kind === 'failed' || listDependencies(step.input).some((id) => id >= first.step.id))
      return false
    if (step.endpoint.name === first.step.endpoint.name) return true
    // A request that meets another's running workflow has no serial counterpart.
    if (
      [first, ...others].some(
        (each) => each.step.signsIn || each.turn.activity.workflowEvents.length > 0,
      )
    )
      return false
    if (step.endpoint.isQuery) return false
    const isShared = ({ table }: { readonly table: string }): boolean =>
      first.turn.changes.some((each) => each.table === table)
    if (step.endpoint.service !== first.step.endpoint.service) return turn.changes.some(isShared)
    if (turn.changes.length > 0)
      return turn.changes.some(isShared) || listLeaves(input).some(([, value]) => values.has(value))
    // It may have been refused because of the first request, if it writes the same table when it succeeds.
    return (
      reply.status !== 401 &&
      reply.status !== 403 &&
      all.some((each) => each.step.endpoint === step.endpoint && each.turn.changes.some(isShared))
    )
  })
}

function rankRace(visits: readonly Visit[]): number {
  if (visits.length > 2) return RANK.otherRace
  const [one, other] = visits.map(({ step, reply, turn }) => ({
    name: step.endpoint.name,
    outcome: `${outcomeOf(reply)} ${turn.changes.length}`,
    changesRow: turn.changes.some(({ before }) => before !== undefined),
    writes: turn.changes.length,
  }))
  if (one?.name !== other?.name) return one?.changesRow ? RANK.raceOfOperations : RANK.otherRace
  // The more a request writes, the more it can do twice.
  if (one?.outcome !== other?.outcome && other?.outcome.startsWith('refused'))
    return RANK.raceAtLimit + 1 / (1 + (one?.writes ?? 0))
  return other?.changesRow || one?.outcome !== other?.outcome ? RANK.raceOnRow : RANK.otherRace
}

function planFaults(
  experiment: Experiment,
  visit: Visit,
  all: readonly Visit[],
): readonly Candidate[] {
  const { step, reply, turn } = visit
  const { name, isDeclared, route } = step.endpoint
  const isSkipped =
    step.signsIn === true || reply.kind === 'failed' || experiment.allows('effects', name)
  if (isSkipped || turn.changes.length === 0) return []
  const isRepeat = visit.needs.some((id) => all[id - 1]?.step.endpoint === step.endpoint)
  const kinds = allowedFaultKinds(experiment.options)
  // A contract can declare a key, and HTTP defines PUT and DELETE as idempotent.
  const couldBeSafe = isDeclared || /^(?:PUT|DELETE) /.test(route)
  const isRetried = isIdempotent(step) || (couldBeSafe && listCostlyTables(turn).length > 0)
  const { calls, accepted, commits } = turn.activity
  const outages = accepted
    .filter(({ isExternal, workflowStep }) => isExternal && workflowStep !== undefined)
    .filter(({ callee }, index, own) => own.findIndex((each) => each.callee === callee) === index)
    .map(({ workflowStep: _step, ...call }) => ({
      kind: 'connection-refused' as const,
      call,
      isOutage: true,
    }))
  return [...listFaults(calls, commits), ...outages]
    .filter(({ kind }) => kinds.includes(kind) && (isRetried || kind !== 'response-loss'))
    .map((fault) => ({
      stage: 'effects',
      visits: [visit],
      faults: [fault],
      isRetried,
      name: `${step.waits ? 'the delayed work of ' : ''}${name} when ${describeFault(fault)}`,
      // A process forgets something, and a clock goes back, only after an earlier request.
      rank: rankFault(fault) - Number('service' in fault && isRepeat),
    }))
}

function rankFault(fault: DirectedFault): number {
  if ('service' in fault) return RANK.restart
  if ('isOutage' in fault) return RANK.providerFault
  const isToProvider = 'call' in fault && fault.call.isExternal
  return isToProvider ? RANK.providerFault + RANK[fault.kind] / 10 : RANK[fault.kind]
}

/** Each seed refuses or cancels another step, so a workflow gets as many turns as it has steps. */
function planCompensations({ options }: Experiment, visit: Visit): readonly Candidate[] {
  if (
    !allowedFaultKinds(options).some(
      (kind) => kind === 'workflow-refusal' || kind === 'workflow-cancel',
    )
  )
    return []
  const steps = new Set(
    visit.step.waits ? [] : visit.turn.activity.workflowEvents.map(({ step }) => step),
  )
  return Array.from(steps, (_, turn) => ({
    stage: 'compensations',
    visits: [visit],
    name: `${visit.step.endpoint.name} when its workflow is compensated (${turn + 1})`,
    rank: RANK.compensations + turn / 2,
  }))
}

/** The built-in checks need many requests under faults, so this takes a stretch of the walk. */
function planRandomFaults({ options }: Experiment, all: readonly Visit[]): readonly Candidate[] {
  const successes = all.filter(({ reply }) => reply.kind === 'ok')
  if (allowedFaultKinds(options).length === 0 || successes.length === 0) return []
  return RANK.randomFaults.map((rank, index) => ({
    stage: 'faults',
    visits:
      index === 0
        ? successes.slice(0, STRETCH_MAX)
        : successes.filter(({ isNew }) => isNew).slice(-STRETCH_MAX),
    name: `many requests under random faults (${index + 1})`,
    rank,
  }))
}

function planIntrusions(experiment: Experiment, visit: Visit): readonly Candidate[] {
  const { step, reply } = visit
  if (!isAccessCandidate(experiment, visit)) return []
  // A response with more kinds of field has more to disclose.
  const fields = new Set(listLeaves(reply.body).map(([path]) => fieldOf(path)))
  const bonus = 1 / (2 + (step.endpoint.isQuery ? fields.size : 0))
  const plain = {
    stage: 'access' as const,
    visits: [visit],
    name: `${step.endpoint.name} by other users`,
    rank: RANK.access + bonus,
  }
  const mixed = {
    ...plain,
    mixesIds: true,
    name: `${step.endpoint.name} with the IDs of two users`,
    rank: RANK.mixedIds + bonus,
  }
  const references = listDependencies(step.input).length
  // A command can also work on the sender's own data without naming it, such as a cart.
  return references > (step.endpoint.isQuery ? 1 : 0) && visit.needs.length > 1
    ? [plain, mixed]
    : [plain]
}

/** Gives the steps that stand for a trace its overlaps and its failed calls. */
function planTrace(experiment: Experiment, all: readonly Visit[]): readonly Candidate[] {
  const { hosts = {} } = experiment.options
  const moves: Candidate[] = []
  const count = (part: string, isReproduced: boolean): void =>
    experiment.count('trace', part, Number(isReproduced))
  for (const [index, request] of experiment.catalog.traced.entries()) {
    const { name } = request.endpoint
    const visit = all.find(({ traced }) => traced === request)
    count(`a successful request to ${name}`, visit !== undefined)
    if (visit === undefined) continue
    const { step, turn } = visit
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
      last?.visits.at(-1)?.step.id === step.id - 1 &&
      last.visits.length < RACE_SIZE_MAX &&
      !experiment.allows('races', name)
    if (request.overlapsPrevious)
      count(`the overlap of ${name} with the request before it`, canOverlap)
    if (request.overlapsPrevious && canOverlap)
      moves.splice(-1, 1, {
        ...last,
        visits: [...last.visits, visit],
        faults: [...(last.faults ?? []), ...faults],
        isRetried: false,
      })
    else
      moves.push({
        stage: 'trace',
        visits: [visit],
        faults,
        isRetried,
        name: `request ${index + 1} of the trace`,
        rank: 0,
      })
  }
  return moves
}
