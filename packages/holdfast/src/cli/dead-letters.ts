/**
 * `holdfast dead`: looks at the events that were given up, lets them go again, or goes on without.
 *
 * Invariants:
 *   D1. Without `--yes` nothing is changed: the command says what it would do.
 *   D2. What was done is on record with who did it and why, and `dead decisions` shows it.
 */
import { userInfo } from 'node:os'
import {
  type ActiveSubscription,
  declaredRoutes,
  readSubscriptions,
  retireSubscriptions,
  without,
} from '../outbox/index.ts'
import {
  deadCauses,
  deadDecisions,
  type DeadFilter,
  type DeadLetterWhole,
  type Decision,
  failingCauses,
  type FailureCause,
  listDead,
  redrive,
  showDead,
  skip,
  skipStranded,
  type Stranded,
  strandedIn,
} from '../messaging/index.ts'
import { escapeText, HoldfastError } from '../errors/index.ts'
import { durationText, plural } from './format.ts'
import type { System } from '../model/index.ts'
import { nodeClock, nodeTimers } from '../world/index.ts'
import { withEachDatabase } from './project/databases.ts'
import { loadSystem } from './project/load-system.ts'
import { paint, print, printJson } from './output.ts'

interface DeadOptions {
  readonly json?: boolean
}

interface FilterOptions extends DeadOptions {
  readonly edge?: string
  readonly code?: string
}

interface RedriveOptions extends FilterOptions {
  readonly by?: string
  readonly id?: string
  readonly reason?: string
  readonly unconsumed?: boolean
  readonly yes?: boolean
}

interface SkipOptions extends DeadOptions {
  readonly by?: string
  readonly edge?: string
  readonly reason: string
  readonly yes?: boolean
}

/** Prints what was given up, what keeps failing and what nobody carries; exits with 1 if there is any. */
export async function deadList(folder: string, options: FilterOptions): Promise<void> {
  const system = await loadSystem(folder)
  const filter = filterOf(system, options)
  const causes = await causesIn(system, filter)
  const failing = await causesIn(system, filter, failingCauses)
  const stranded = Object.keys(filter).length === 0 ? await strandedOf(system) : []
  const undeclared = Object.keys(filter).length === 0 ? await undeclaredOf(system) : []
  const abandoned = undeclared.filter(({ isAbandoned }) => isAbandoned)
  if ([causes, failing, stranded, abandoned].some(({ length }) => length > 0)) process.exitCode = 1
  if (options.json) {
    const found = await withEachDatabase(system, async (_service, database) =>
      listDead(database, filter),
    )
    return printJson({ causes, failing, stranded, abandoned, dead: found.flat() })
  }
  for (const each of causes) printCause(each)
  for (const each of failing) printFailing(each)
  for (const each of stranded) printStranded(each)
  for (const each of abandoned) printAbandoned(each)
  print(
    causes.length === 0
      ? 'no dead letters'
      : `${sumOf(causes)} dead; holdfast dead redrive --yes lets them go again`,
  )
}

/** Lets dead letters go again; without `yes`, only says which. */
export async function deadRedrive(folder: string, options: RedriveOptions): Promise<void> {
  const system = await loadSystem(folder)
  const filter = filterOf(system, options)
  const isMeant = options.yes === true
  const causes = await causesIn(system, filter)
  const decision = decisionOf({ reason: 'redriven from the command line', ...options })
  const renewal = { halting: haltingIn(system), isSure: options.unconsumed === true }
  const counts = await withEachDatabase(system, async (service, database) => ({
    service: service.name,
    redriven: isMeant ? await redrive(database, filter, decision, renewal) : 0,
  }))
  if (options.json) return printJson({ dryRun: !isMeant, causes, services: counts })
  if (!isMeant) for (const each of causes) printCause(each)
  const redriven = counts.reduce((sum, each) => sum + each.redriven, 0)
  if (isMeant) print(`${redriven} redriven`)
  else if (causes.length === 0) print('no dead letters')
  else print(`nothing was changed; --yes lets these ${sumOf(causes)} go again, in their order`)
}

/** Prints all that is known of one dead letter; exits with 1 if there is none. */
export async function deadShow(id: string, folder: string, options: DeadOptions): Promise<void> {
  const system = await loadSystem(folder)
  const letters = await lettersWith(system, { id })
  if (letters.length === 0) process.exitCode = 1
  if (options.json) return printJson({ dead: letters[0] ?? null, letters })
  if (letters.length === 0) return print(`there is no dead letter with the id ${id}`)
  for (const { payload, ...rest } of letters) {
    for (const [name, value] of Object.entries(rest))
      print(`${paint('dim', name.padEnd(12))} ${escapeText(String(value))}`)
    print(`${paint('dim', 'payload'.padEnd(12))} ${JSON.stringify(payload, undefined, 2)}`)
  }
}

/** Takes one dead letter out of its way for good; without `yes`, only says what that would do. */
export async function deadSkip(id: string, folder: string, options: SkipOptions): Promise<void> {
  const system = await loadSystem(folder)
  const isMeant = options.yes === true
  const filter = { ...filterOf(system, options), id }
  const letters = await lettersWith(system, filter)
  const counts = isMeant
    ? await withEachDatabase(system, async (_service, database) =>
        skip(database, filter, decisionOf(options), { halting: haltingIn(system) }),
      )
    : []
  const skipped = counts.reduce((sum, each) => sum + each, 0)
  if (letters.length === 0) process.exitCode = 1
  if (options.json) return printJson({ dryRun: !isMeant, letters, skipped })
  if (letters.length === 0) return print(`there is no dead letter with the id ${id}`)
  for (const letter of letters) {
    const what = `${paint('cyan', letter.edge)}  ${escapeText(letter.event)}  key ${escapeText(letter.key) || '(none)'}`
    print(`${what}  ${plural(letter.holdsUp, 'later event')} of the key behind it`)
  }
  print(isMeant ? `${skipped} skipped` : 'nothing was changed; --yes skips it for good')
}

/**
 * Retires the subscriptions on an edge that the system no longer declares, and discards their waiting events.
 * Without `yes` it only says what it would do.
 */
export async function deadSkipEdge(
  edge: string,
  folder: string,
  options: Omit<SkipOptions, 'edge'>,
): Promise<void> {
  const system = await loadSystem(folder)
  const retired = (await undeclaredOf(system)).filter((each) => each.edge === edge)
  const kept = declaredRoutes(system).flatMap((each) => (each.edge === edge ? [each.event] : []))
  assertRetirable(edge, retired, kept)
  const isMeant = options.yes === true
  const stranded = (await strandedOf(system)).filter((each) => each.edge === edge)
  const counts = isMeant
    ? await withEachDatabase(system, async ({ name }, database) => {
        const own = retired.filter(({ event }) => event.startsWith(`${name}.`))
        await retireSubscriptions(database, { clock: nodeClock, timers: nodeTimers }, own)
        return skipStranded(database, edge, decisionOf(options), kept)
      })
    : []
  const skipped = counts.reduce((sum, each) => sum + each, 0)
  const isNothing = stranded.length + retired.length + skipped === 0
  if (isNothing) process.exitCode = 1
  if (options.json) return printJson({ dryRun: !isMeant, stranded, retired, skipped })
  if (isNothing) return print(`nothing waits for ${edge}`)
  for (const { event } of retired)
    print(`${isMeant ? 'retired' : 'would retire'} the subscription to ${event} on ${edge}`)
  if (isMeant) return print(`${skipped} skipped`)
  for (const each of stranded) printStranded(each)
  print('nothing was changed; --yes skips them for good')
}

function assertRetirable(
  edge: string,
  undeclared: readonly ActiveSubscription[],
  declared: readonly string[],
): void {
  if (undeclared.length === 0 && declared.length > 0) {
    throw new HoldfastError('HF_USAGE', {
      detail: `'${edge}' has a subscriber for all of its events; holdfast dead skip <id> gives up a dead letter`,
    })
  }
  const inUse = undeclared.find(({ isAbandoned }) => !isAbandoned)
  if (inUse === undefined) return
  throw new HoldfastError('HF_USAGE', {
    detail: `an instance that declares the subscription to ${inUse.event} on ${edge} was running in the last 30 s`,
    fix: 'Finish the deploy that removes the subscription, wait 30 seconds, and run this again.',
  })
}

/** The active subscriptions that the system does not declare. */
async function undeclaredOf(system: System): Promise<readonly ActiveSubscription[]> {
  const found = await withEachDatabase(system, async (_service, database) =>
    readSubscriptions(database),
  )
  return without(found.flat(), declaredRoutes(system))
}

function printAbandoned({ edge, event }: ActiveSubscription): void {
  print(`${paint('cyan', edge)}  ${event}  is active, but no running instance declares it`)
  print('    deploy a release that declares it, or retire it:')
  print(paint('dim', `    holdfast dead skip-edge '${edge}' --reason '…'`))
}

/** Prints what was decided about dead letters, by whom and why. */
export async function deadDecided(folder: string, options: DeadOptions): Promise<void> {
  const system = await loadSystem(folder)
  const found = await withEachDatabase(system, async (_service, database) =>
    deadDecisions(database),
  )
  const decisions = found.flat()
  if (options.json) return printJson({ decisions })
  for (const { at, action, by, edge, event, key, id, reason } of decisions) {
    print(
      `${paint('dim', at)}  ${action.padEnd(7)} ${escapeText(by)}  ${paint('cyan', edge)}  ${escapeText(event)}`,
    )
    print(escapeText(`    key ${key || '(none)'}  id ${id}  ${reason}`))
  }
  if (decisions.length === 0) print('nothing was decided yet')
}

async function causesIn(
  system: System,
  filter: DeadFilter,
  causesOf: typeof deadCauses = deadCauses,
): Promise<readonly FailureCause[]> {
  const found = await withEachDatabase(system, async (_service, database) =>
    causesOf(database, filter),
  )
  return found.flat()
}

async function strandedOf(system: System): Promise<readonly Stranded[]> {
  const found = await withEachDatabase(system, async (_service, database) =>
    strandedIn(database, system),
  )
  return found.flat()
}

async function lettersWith(
  system: System,
  { id, edge }: { readonly id: string; readonly edge?: string },
): Promise<readonly DeadLetterWhole[]> {
  const found = await withEachDatabase(system, async (_service, database) =>
    showDead(database, id, edge),
  )
  return found.flat()
}

function printCause(cause: FailureCause): void {
  printLetters(cause, 'dead')
  print(paint('dim', `    holdfast dead show ${escapeText(cause.oldestId)}`))
}

/** There is nothing to decide about these: they go on by themselves once their consumer is mended. */
function printFailing(cause: FailureCause): void {
  printLetters(cause, 'failing')
  print(paint('dim', '    not given up: tried until the consumer is mended'))
}

function printStranded({ edge, events, oldestMs }: Stranded): void {
  const count = `${plural(events, 'event')} stranded, the oldest for ${durationText(oldestMs)}`
  print(`${paint('cyan', edge)}  ${count}`)
  print('    the system has no such subscriber: declare it under this name until it has them, or')
  print(paint('dim', `    holdfast dead skip-edge '${edge}' --reason '…'`))
}

function printLetters(cause: FailureCause, state: 'dead' | 'failing'): void {
  const { edge, event, letters, keys, oldestMs } = cause
  const whose = keys === 0 ? 'without a key' : `of ${plural(keys, 'key')}`
  const count = `${letters} ${state} ${whose}, the oldest for ${durationText(oldestMs)}`
  print(`${paint('cyan', edge)}  ${escapeText(event)}  ${count}`)
  print(`    ${escapeText(cause.cause)}`)
}

/** The events whose dead letters hold up their key, by edge. */
function haltingIn({ eventEdges }: System): readonly string[] {
  return eventEdges.flatMap(({ name, source, events, skips }) =>
    events.filter((each) => !skips.includes(each)).map((each) => `${name} ${source}.${each}`),
  )
}

function sumOf(causes: readonly FailureCause[]): number {
  return causes.reduce((sum, { letters }) => sum + letters, 0)
}

function decisionOf({ by, reason }: { readonly by?: string; readonly reason: string }): Decision {
  return { by: by ?? userName(), reason }
}

/** Who runs this. A container may run as a user that no list names. */
export function userName(listed: () => string = () => userInfo().username): string {
  try {
    return listed()
  } catch {
    return `uid ${process.getuid?.() ?? 'unknown'}`
  }
}

function filterOf(
  system: System,
  { edge, code, id }: { readonly edge?: string; readonly code?: string; readonly id?: string },
): DeadFilter {
  const names = system.eventEdges.map(({ name }) => name)
  if (edge === undefined || names.includes(edge)) {
    return {
      ...(edge === undefined ? {} : { edge }),
      ...(code === undefined ? {} : { code }),
      ...(id === undefined ? {} : { id }),
    }
  }
  throw new HoldfastError('HF_USAGE', {
    detail: `there is no event edge '${edge}'; there are ${names.join(', ')}`,
  })
}
