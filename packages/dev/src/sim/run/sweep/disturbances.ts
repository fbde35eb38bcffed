/**
 * Lists the disturbances of a flow. Each is a plan, together with the undisturbed plans whose results would be right.
 *
 * The right results of a race are those of its serial orders, as in Line-Up (Burckhardt et al., PLDI 2010).
 */
import { namesId, namesState } from '../../checks/data/names.ts'
import { fieldOf, listLeaves } from './json-leaves.ts'
import { OUTAGE_US } from './observer.ts'
import type { Place, PlaceFault } from './place.ts'
import { isAcceptedWebhook, lastReply } from './reply.ts'
import type { Action, Plan, Played, Sent } from './play.ts'
import { listEffects } from './vendor-calls.ts'

/** The kinds of disturbance, in the order in which they are tried. */
export const DISTURBANCE_KINDS = [
  'repeat',
  'webhook',
  'fault',
  'abandon',
  'ending',
  'deploy',
  'race',
  'timeout',
] as const

/**
 * `abandon` is a fault after which the client gives up, `ending` fails or cancels a step, and `timeout` is a race with
 * the work that follows a timer.
 */
export type DisturbanceKind = (typeof DISTURBANCE_KINDS)[number]

/** One thing that can go wrong. */
export interface Disturbance {
  readonly kind: DisturbanceKind
  /** It is unique within a flow, and the same on both database engines. */
  readonly description: string
  readonly plan: Plan
  /** The most likely one comes first. */
  readonly references: readonly Plan[]
  /** The requests that take part. */
  readonly operations: readonly string[]
  /** The call that fails, if one does. */
  readonly call?: string | undefined
  /** True in the later rounds of a loop, which are not run. */
  readonly isRedundant?: boolean
  /** True if two things overlap or change places, so that `allow.races` applies. */
  readonly isRace?: boolean
}

/** What the list is derived from. */
export interface Source {
  readonly baseline: Played
  readonly hasPreviousRelease: boolean
  play(plan: Plan): Promise<Played>
}

/** The second round of a loop differs from the first, because it has one before it. */
const OCCURRENCES_MAX = 2

/** Places that follow each other within this time belong to the same timer. */
const BURST_US = 4_000_000

/** A request is sent this long before a timer, and is held until as long after it. That exceeds a worker's poll. */
const TIMER_LEAD_MS = 1_500

/** A call that is this slow stays within the usual deadlines. */
const SLOW_CALL_MS = 1_000

const FAULTS: readonly Exclude<PlaceFault, 'hold'>[] = ['crash', 'lost-response', 'unavailable']

/** Returns the requests that can change something. */
export function listCommands({ sent, commits, vendorCalls }: Played): readonly Sent[] {
  const writers = [...commits, ...vendorCalls.filter(({ kind }) => kind !== 'query')]
    .filter(({ place }) => place.phase === 'request')
    .map(({ place }) => place.request)
  return sent.filter(({ index, request }) => !request.isQuery || writers.includes(index))
}

/**
 * Returns the plan that stops the flow before a request, does something else, and then lets as much time pass
 * as the whole flow.
 */
export function replacing(baseline: Played, { index }: Sent, ...actions: readonly Action[]): Plan {
  const pauses = baseline.sent.slice(index).flatMap((each) => each.pausesUntilUs ?? [])
  return {
    until: index,
    actions: [...actions, ...pauses.slice(-1).map((untilUs) => ({ untilUs }))],
  }
}

/** Returns a request's name with its position, such as `POST /orders (request 2)`. */
export function nameRequest({ index, request }: Sent): string {
  return `${request.name} (request ${index + 1})`
}

/** Lists everything except races. */
export async function listFaults(source: Source): Promise<readonly Disturbance[]> {
  const { baseline } = source
  const all: Disturbance[] = [...listEarlyFaults(baseline)]
  // A timer that an early request has set fires after each later request too.
  const seen = new Set<string>()
  const isNew = (key: string): boolean => !seen.has(key) && Boolean(seen.add(key))
  for (const sent of listCommands(baseline)) {
    const { index, request } = sent
    const once = replacing(baseline, sent, index)
    const twice = replacing(baseline, sent, index, 'settle', index)
    const { places, endings } = await source.play(once)
    const operations = [request.name]
    const isIdempotent = mustBeIdempotent(baseline, sent)
    if (request.isDirect !== true) {
      const description = `The response to ${nameRequest(sent)} is lost, so it is sent twice`
      all.push({ kind: 'repeat', description, plan: twice, references: [once], operations })
    }
    if (baseline.sent.slice(0, index).some((each) => each.request.name === request.name)) {
      const description = `The clock jumps back before ${nameRequest(sent)}`
      const plan = replacing(baseline, sent, { clockBack: index })
      all.push({
        kind: 'fault',
        description,
        plan,
        references: [once, replacing(baseline, sent)],
        operations,
      })
    }
    // A webhook that is refused until its sender stops is lost.
    const without = isAcceptedWebhook(sent) ? [] : [replacing(baseline, sent)]
    const retried = [once, ...(isIdempotent ? [] : [twice]), ...without]
    for (const place of places.filter((each) => each.request === index)) {
      if (place.phase === 'timer' && !isNew(`${request.name} ${place.name} ${place.occurrence}`))
        continue
      const when = `${place.phase === 'request' ? 'During' : 'After'} ${nameRequest(sent)}`
      const faults = listFaultsAt(place, { when, plan: once, references: retried, operations })
      all.push(...faults)
      if (place.phase === 'request' && request.isDirect !== true && request.isWebhook !== true)
        all.push(...faults.map(withoutRetry))
    }
    for (const { fault, description } of endings.filter((each) => isNew(each.fault)))
      all.push({
        kind: 'ending',
        description: `After ${nameRequest(sent)}, ${description}`,
        plan: { ...once, ending: fault },
        references: [],
        operations,
      })
  }
  return [...all, ...listLateWebhooks(baseline), ...listDeploys(source)]
}

/** The right results are those with the whole request and without it. */
function withoutRetry(fault: Disturbance): Disturbance {
  const { description, plan, references } = fault
  return {
    ...fault,
    kind: 'abandon',
    description: `${description}, and the client gives up`,
    plan: { ...plan, givesUp: true },
    references: [...references.slice(0, 1), ...references.slice(-1)],
  }
}

/** Senders promise no order, and can deliver a webhook again long after it was acknowledged. */
function listLateWebhooks(baseline: Played): readonly Disturbance[] {
  const commands = listCommands(baseline)
  return commands.flatMap((first, position) => {
    if (!isAcceptedWebhook(first)) return []
    const late: Disturbance = {
      kind: 'webhook',
      description: `${nameRequest(first)} arrives again after the flow, and a day later`,
      plan: { actions: [first.index, 'next day', first.index] },
      references: [{ actions: ['next day'] }],
      operations: [first.request.name],
    }
    const second = commands[position + 1]
    if (
      second === undefined ||
      !isAcceptedWebhook(second) ||
      findReadyTime(baseline, second) > first.sentAtUs
    )
      return late
    return [
      late,
      {
        ...late,
        isRace: true,
        description: `${nameRequest(first)} is overtaken by ${nameRequest(second)}`,
        plan: replacing(baseline, first, second.index, 'settle', first.index),
        references: [replacing(baseline, first, first.index, 'settle', second.index)],
      },
    ]
  })
}

/** A flow may only let time pass, so that a schedule runs. */
function listEarlyFaults(baseline: Played): readonly Disturbance[] {
  const until = listCommands(baseline)[0]?.index ?? baseline.sent.length
  const common = { when: 'At the start', plan: { until }, references: [{ until }], operations: [] }
  return baseline.places
    .filter(({ request, phase }) => request < until && phase === 'timer')
    .flatMap((place) => listFaultsAt(place, common))
}

function listFaultsAt(
  place: Place,
  {
    when,
    plan,
    ...common
  }: Pick<Disturbance, 'plan' | 'references' | 'operations'> & { when: string },
): readonly Disturbance[] {
  const faults = place.kind === 'commit' || place.kind === 'call' ? [...FAULTS] : []
  if (place.role === 'event') faults.push('late')
  if (place.role === 'vendor' && place.step?.isCompensation === false) faults.push('outage')
  const name = namePlace(place)
  const texts = {
    late: `${name} is late`,
    outage: `${name} gets a 503 for ${OUTAGE_US / 1_000_000} s`,
    crash: `the process crashes after ${name}`,
    'lost-response': `the response to ${name} is lost`,
    unavailable:
      place.kind === 'call' ? `${name} gets a 503` : `the database disconnects before ${name}`,
  }
  return faults.map((fault) => ({
    ...common,
    kind: 'fault',
    description: `${when}, ${texts[fault]}`,
    plan: { ...plan, at: { place: place.id, fault } },
    call: fault === 'crash' ? undefined : place.call,
    isRedundant: place.occurrence >= OCCURRENCES_MAX,
  }))
}

/** Without a previous release, a deploy is a restart, which finds state that is kept only in memory. */
function listDeploys({ baseline, hasPreviousRelease }: Source): readonly Disturbance[] {
  const references: readonly Plan[] = hasPreviousRelease ? [{}, { deployAfter: 'never' }] : [{}]
  const event = hasPreviousRelease
    ? 'this release replaces the previous one'
    : 'the application restarts'
  return listCommands(baseline).flatMap((sent) => {
    const description = `After ${nameRequest(sent)}, ${event}`
    const plan = { deployAfter: sent.index }
    const deploy: Disturbance = {
      kind: 'deploy',
      description,
      plan,
      references,
      operations: [sent.request.name],
    }
    const hasWork = baseline.places.some(
      ({ request, phase }) => request === sent.index && phase === 'work',
    )
    if (!hasPreviousRelease || !hasWork) return deploy
    return [
      deploy,
      {
        ...deploy,
        description: `${description} and takes over its work`,
        plan: { ...plan, leavesWork: true },
      },
    ]
  })
}

/**
 * True if the second of two equal requests must have no effect. A request without a key is one of those if it
 * only moves a row to another state, as `POST /orders/7/refund` does, because that row identifies it.
 */
export function mustBeIdempotent(played: Played, { index, request }: Sent): boolean {
  const hasAmount = listLeaves(request.input).some(
    ([path, value]) => typeof value === 'number' && !namesId(fieldOf(path)),
  )
  return request.isIdempotent || (!hasAmount && listNewStates(played, index).length > 0)
}

/** Lists the states to which the request at a position has moved rows, except those that it has replaced. */
export function listNewStates({ commits }: Played, position: number): readonly string[] {
  const changes = commits
    .filter(({ place }) => place.request === position && place.phase === 'request')
    .flatMap((commit) => commit.changes)
  return changes
    .filter(({ table }) =>
      changes.every((each) => each.table !== table || each.before !== undefined),
    )
    .flatMap(({ table, before = {}, after = {} }) =>
      Object.keys(after)
        .filter((column) => namesState(column) && before[column] !== after[column])
        .map((column) => JSON.stringify([table, Object.values(after)[0], after[column]])),
    )
}

/** Races each request with itself, with the next one, and with any later one that writes the same table. */
export async function listRaces(source: Source): Promise<readonly Disturbance[]> {
  const { baseline } = source
  const commands = listCommands(baseline)
  const all: Disturbance[] = []
  const pairs = new Set<string>()
  for (const [position, first] of commands.entries()) {
    const alone = await source.play(replacing(baseline, first, first.index))
    for (const [distance, second] of commands.slice(position).entries()) {
      const readyAtUs = findReadyTime(baseline, second)
      const pair = `${first.request.name} ${second.request.name}`
      const isRelated = (): boolean =>
        // One route takes webhooks of every type.
        (second.request.isWebhook === true || !pairs.has(pair)) &&
        readyAtUs < (commands[position + 1]?.sentAtUs ?? 0) &&
        shareTable(baseline, first, second)
      if (distance === 0 ? first.request.isDirect === true : distance > 1 && !isRelated()) continue
      if (distance > 0) pairs.add(pair)
      const race = { baseline, first, second, readyAtUs }
      const holds = listHolds(race, alone, first, second)
      all.push(...holds.filter(({ kind }) => kind === 'race' || distance === 1))
      const isReversible = readyAtUs <= first.sentAtUs && first.request.name !== second.request.name
      if (!isReversible || !shareTable(baseline, first, second)) continue
      const reversed = await source.play(replacing(baseline, first, second.index))
      all.push(...listHolds(race, reversed, second, first).filter(({ kind }) => kind === 'race'))
    }
    if (first.request.isDirect === true) continue
    all.push(...listEarlyStarts(alone, first))
    all.push(...(await listTimersDuring(source, commands[position - 1], first)))
  }
  return all
}

/** Work that a request has stored can start before that request has finished. */
function listEarlyStarts(alone: Played, sent: Sent): readonly Disturbance[] {
  const isOwn = ({ request, phase }: Place): boolean =>
    request === sent.index && phase === 'request'
  const stored = alone.commits.find(({ place, storesWork }) => isOwn(place) && storesWork)
  return alone.places
    .filter((place) => isOwn(place) && place.atUs > (stored?.atUs ?? Infinity))
    .slice(0, 1)
    .map((place) => ({
      ...holdRequest(alone.plan, sent, place, `The work of ${nameRequest(sent)} starts`),
      references: [alone.plan],
    }))
}

/** Sends a request just before a timer that the earlier requests or a schedule have set, and holds it at each place. */
async function listTimersDuring(
  source: Source,
  previous: Sent | undefined,
  sent: Sent,
): Promise<readonly Disturbance[]> {
  const { baseline } = source
  const until = (previous ?? sent).index
  const endUs = Math.max(0, ...baseline.sent.slice(until).map((each) => each.pausesUntilUs ?? 0))
  const toPlan = (...actions: readonly Action[]): Plan => ({
    until,
    actions: [...(previous ? [until] : []), ...actions, ...(endUs > 0 ? [{ untilUs: endUs }] : [])],
  })
  const leadUs = TIMER_LEAD_MS * 1_000
  const all: Disturbance[] = []
  const earliestUs = (previous?.repliedAtUs ?? sent.sentAtUs) + BURST_US
  for (const timer of listTimers(await source.play(toPlan()), earliestUs)) {
    const before = toPlan({ skipToUs: timer.atUs - leadUs }, sent.index)
    const after = toPlan({ untilUs: timer.atUs + leadUs }, sent.index)
    const position = previous ? until + 1 : until
    const places = (await source.play(before)).places.filter(
      ({ request, phase }) => request === position && phase === 'request',
    )
    for (const place of places.slice(1))
      all.push({
        ...holdRequest(before, sent, place, `The timer with ${timer.name} fires`),
        references: [before, after, toPlan()],
      })
  }
  return all
}

/** Returns the first place of each timer that has an effect. One that has none could see half of a request. */
function listTimers(
  { places, commits, vendorCalls }: Played,
  earliestUs: number,
): readonly Place[] {
  const isTimer = ({ phase, atUs }: Place): boolean => phase === 'timer' && atUs > earliestUs
  const effects = [
    ...commits.filter(({ changes }) => changes.length > 0),
    ...listEffects(vendorCalls),
  ]
    .map(({ place }) => place)
    .filter(isTimer)
    .toSorted((one, other) => one.atUs - other.atUs)
  const firsts = effects.filter(({ name, atUs }, index) =>
    effects.slice(0, index).every((each) => each.name !== name && each.atUs < atUs - BURST_US),
  )
  return firsts.length > 0 ? firsts : places.filter(isTimer).slice(0, 1)
}

function holdRequest(
  plan: Plan,
  sent: Sent,
  place: Place,
  event: string,
): Omit<Disturbance, 'references'> {
  return {
    kind: 'timeout',
    isRace: true,
    description: `${event} while ${nameRequest(sent)} is held before ${namePlace(place)}`,
    plan: { ...plan, at: { place: place.id, fault: 'hold', afterMs: 2 * TIMER_LEAD_MS } },
    operations: [sent.request.name],
    isRedundant: place.occurrence >= OCCURRENCES_MAX,
  }
}

interface Race {
  readonly baseline: Played
  readonly first: Sent
  readonly second: Sent
  /** The time from which the client knows the IDs in the second request. */
  readonly readyAtUs: number
}

function listHolds(race: Race, alone: Played, held: Sent, arriving: Sent): readonly Disturbance[] {
  const own = alone.places.filter(({ request }) => request === race.first.index)
  const subject = held === arriving ? `A copy of ${held.request.name}` : nameRequest(arriving)
  // To hold a request before it has done anything gives a serial order.
  const places = own.filter(
    ({ phase, atUs }, index) => atUs >= race.readyAtUs && (index > 0 || phase !== 'request'),
  )
  // A lease that an earlier call to another service has obtained can be outdated when a later call arrives.
  const laterCalls = own
    .filter(({ kind, phase, role }) => kind === 'call' && phase === 'request' && !role)
    .slice(1)
  return places.flatMap((place) => {
    const owner = { request: '', work: 'the work of ', timer: 'the timer after ' }[place.phase]
    const at = { place: place.id, fault: 'hold', arrival: arriving.index } as const
    const hold: Disturbance = {
      kind: place.phase === 'timer' ? 'timeout' : 'race',
      isRace: true,
      description: `${subject} arrives while ${owner}${nameRequest(held)} is held before ${namePlace(place)}`,
      plan: { ...alone.plan, at },
      references:
        place.phase === 'timer' ? listOrdersAroundTimer(race, own, place) : listOrders(race),
      operations: [arriving.request.name, held.request.name],
      isRedundant: place.occurrence >= OCCURRENCES_MAX,
    }
    if (!laterCalls.includes(place)) return hold
    const plan = { ...alone.plan, at: { ...at, afterMs: SLOW_CALL_MS } }
    return [
      hold,
      { ...hold, description: `${hold.description} for ${SLOW_CALL_MS / 1_000} s`, plan },
    ]
  })
}

/** A request that was turned away must have no effect, so each request also appears alone. */
function listOrders({ baseline, first, second, readyAtUs }: Race): readonly Plan[] {
  const [one, other] = [first.index, second.index]
  const orders: Action[][] = [[one, 'settle', other], [one]]
  if (readyAtUs <= first.repliedAtUs) orders.push([{ backToBack: [one, other] }])
  if (readyAtUs <= first.sentAtUs && one !== other)
    orders.push([other, 'settle', one], [other], [{ backToBack: [other, one] }])
  return orders.map((actions) => replacing(baseline, first, ...actions))
}

function listOrdersAroundTimer(
  { baseline, first, second }: Race,
  places: readonly Place[],
  held: Place,
): readonly Plan[] {
  let startUs = held.atUs
  for (const { atUs, phase } of places.toReversed())
    if (phase === 'timer' && atUs < startUs && atUs > startUs - BURST_US) startUs = atUs
  const orders = [startUs - BURST_US, startUs].map((untilUs) => [{ untilUs }, second.index])
  return [[], ...orders].map((actions) => replacing(baseline, first, first.index, ...actions))
}

function namePlace({ name, occurrence }: Place): string {
  return occurrence === 0 ? name : `${name} (time ${occurrence + 1})`
}

/** A request that was refused has written nothing, but may write anything in another order. */
function shareTable({ commits }: Played, ...pair: readonly [Sent, Sent]): boolean {
  const [ours = [], theirs = []] = pair.map(({ index }) =>
    commits
      .filter(({ place }) => place.request === index && place.phase !== 'timer')
      .flatMap(({ changes }) => changes.map(({ table }) => table)),
  )
  return pair[1].replies[0]?.kind === 'refused' || ours.some((table) => theirs.includes(table))
}

/** Returns the time at which the last ID in a request has first appeared in a response, or in a call to a vendor. */
function findReadyTime(baseline: Played, sent: Sent): number {
  const commands = listCommands(baseline)
  const earlier = baseline.sent.slice(0, sent.index)
  const appearances = [
    ...earlier.map((each) => ({ atUs: each.sentAtUs, ids: listSentIds(each), isOwn: true })),
    ...earlier.map(({ index, replies: [reply] }) => ({
      // A query could have been sent as soon as the command before it had its response.
      atUs: commands.findLast((each) => each.index <= index)?.repliedAtUs ?? 0,
      ids: listIds([reply?.body, reply?.location]),
      isOwn: false,
    })),
    ...baseline.vendorCalls
      .filter(({ place }) => place.atUs < sent.sentAtUs)
      .map(({ place, input, output }) => ({
        atUs: place.atUs + 1,
        ids: listIds([input, output]),
        isOwn: false,
      })),
  ].toSorted((one, other) => one.atUs - other.atUs)
  const firsts = listSentIds(sent).map((id) => appearances.find(({ ids }) => ids.includes(id)))
  const handover = earlier.findLast((each) =>
    sent.request.isWebhook === true
      ? sendsToVendor(baseline, each)
      : listNewIds(baseline, each).some((id) => listSentIds(sent).includes(id)),
  )
  return Math.max(
    handover?.repliedAtUs ?? 0,
    ...firsts.map((each) => (each?.isOwn === false ? each.atUs : 0)),
  )
}

/** True if a response passes on a vendor's payment page or client secret, without which the customer cannot pay. */
function sendsToVendor({ vendorCalls }: Played, sent: Sent): boolean {
  const { body, location } = lastReply(sent)
  const text = JSON.stringify(body) ?? ''
  return vendorCalls
    .filter(({ place }) => place.request === sent.index)
    .flatMap(({ output }) => listLeaves(output))
    .filter(([path]) =>
      /^(?:(?:checkout|authorization|payment|hosted)_?)?url$|client_?secret$/i.test(fieldOf(path)),
    )
    .some(
      ([, value]) =>
        text.includes(String(value)) ||
        (Boolean(location?.['id']) && String(value).includes(`/${location?.['id']}`)),
    )
}

/** Lists the IDs of the rows that a request has added and returned. A vendor may learn them earlier, but no client. */
function listNewIds({ commits }: Played, sent: Sent): readonly string[] {
  const { body, location } = lastReply(sent)
  const added = commits
    .filter(({ place }) => place.request === sent.index && place.phase === 'request')
    .flatMap(({ changes }) => changes.filter(({ before }) => before === undefined))
    .map(({ after }) => String(after?.['id']))
  return listIds([body, location]).filter(
    (id) => added.includes(id) && !listSentIds(sent).includes(id),
  )
}

function listSentIds({ request: { path = '', input } }: Sent): readonly string[] {
  return [...path.split(/[/?&=]/), ...listIds(input)]
}

function listIds(value: unknown): readonly string[] {
  return listLeaves(value).flatMap(([path, leaf]) =>
    namesId(fieldOf(path))
      ? String(leaf)
      : (String(leaf).match(/[\w-]{16,}|\b[a-z]+_\w*\d\w*/g) ?? []),
  )
}
