/**
 * The `holdfast dead-letters` commands, which list, inspect, redrive and skip dead-lettered events.
 *
 * Invariants:
 *   changes-need-confirmation: Without `--yes`, a command changes nothing and only prints what it would do.
 *   dead-letter-changes-are-recorded: Every change is recorded with its author and reason, and `dead-letters history`
 *     shows it.
 */
import { formatHistory } from '../format-history.ts'
import { type ActiveSubscription, declaredRoutes } from '../../core/events/outbox/subscriptions.ts'
import type { DeadLetterFilter, FailureCause } from '../../core/events/dead-letters.ts'
import type { OrphanedEvents } from '../../core/operate/events/orphaned.ts'
import { catalog } from '../../core/base/errors/catalog.ts'
import { escapeText } from '../../core/base/errors/escape.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { formatDuration, plural } from '../format.ts'
import type { Service } from '../../services/model/service.ts'
import type { System } from '../../services/model/system.ts'
import { isOverrideText } from '../../core/base/errors/code.ts'
import { authorOf, type AuthorOptions } from '../operations/author.ts'
import { runOnEachService, withOperations } from '../operations/connect.ts'
import { readSelection } from '../operations/selection.ts'
import { localServices } from '../project/databases.ts'
import { projectConfig } from '../project/load-system.ts'
import { isStoredSystem, loadOrReadSystem } from '../project/read-system.ts'
import { paint, print, printJson } from '../output.ts'

interface OutputOptions {
  readonly json?: boolean
}

interface FilterOptions extends OutputOptions {
  readonly subscription?: string
  readonly code?: string
  readonly tenant?: string
}

interface RedriveOptions extends FilterOptions, AuthorOptions {
  readonly id?: string
  readonly forceExpired?: boolean
  readonly yes?: boolean
}

interface SkipOptions extends FilterOptions, AuthorOptions {
  readonly all?: boolean
  readonly reason: string
  readonly yes?: boolean
}

/**
 * Prints dead letters, retrying events, orphaned events and abandoned subscriptions.
 * Exits with 1 if there are any. It also prints the events that an override holds, which are no problem.
 */
export async function runList(folder: string, options: FilterOptions): Promise<void> {
  const system = await loadOrReadSystem(folder)
  const found = await runOnEachService(system, 'deadLetters.list', createFilter(system, options))
  const causes = found.flatMap(({ result }) => result.causes)
  const retried = found.flatMap(({ result }) => result.failing)
  const held = retried.filter(({ cause }) => isOverrideText(cause))
  const retrying = retried.filter((each) => !held.includes(each))
  // Without the declarations, every waiting event would look orphaned.
  const compared = isStoredSystem(system) ? [] : found
  if (compared !== found)
    process.stderr.write("Finding orphaned events needs the application's code.\n")
  const orphaned = compared.flatMap(({ result }) => result.orphaned)
  const abandoned = compared.flatMap(({ result }) => result.abandoned)
  if ([causes, retrying, orphaned, abandoned].some(({ length }) => length > 0)) process.exitCode = 1
  if (options.json) {
    const dead = found.flatMap(({ result }) => result.dead)
    return printJson({ causes, retrying, held, orphaned, abandoned, dead })
  }
  for (const each of causes) printDead(each)
  for (const each of retrying) printRetrying(each)
  for (const each of held) printHeld(each)
  for (const each of orphaned) printOrphaned(each)
  for (const each of abandoned) printAbandoned(each)
  print(
    causes.length === 0
      ? `no dead letters${retrying.length === 0 ? '' : `, but ${plural(countLetters(retrying), 'retrying event')}`}`
      : `${plural(countLetters(causes), 'dead letter')}. To deliver again, run: holdfast dead-letters redrive --yes`,
  )
}

/** Queues dead letters for delivery again. Without `yes`, it only lists them. */
export async function runRedrive(folder: string, options: RedriveOptions): Promise<void> {
  const system = await loadOrReadSystem(folder)
  const filter = createFilter(system, options)
  const isConfirmed = options.yes === true
  const causes = flatten(await runOnEachService(system, 'deadLetters.causes', filter))
  const request = {
    ...filter,
    ...authorOf({ reason: 'redriven from the command line', ...options }),
    allEdges: filter.edge === undefined,
    forceExpired: options.forceExpired,
  }
  const results = isConfirmed
    ? await runOnEachService(system, 'deadLetters.redrive', request)
    : countNothing(system)
  const counts = results.flatMap(({ service, result }) =>
    result.map((redriven) => ({ service: service.name, redriven })),
  )
  if (options.json) return printJson({ dryRun: !isConfirmed, causes, services: counts })
  if (!isConfirmed) for (const each of causes) printSummary(each, 'undelivered')
  const redriven = counts.reduce((sum, each) => sum + each.redriven, 0)
  if (isConfirmed) print(`${redriven} redriven`)
  else if (causes.length === 0) print('no dead letters')
  else
    print(
      `Nothing was changed. Pass --yes to redrive ${plural(countLetters(causes), 'event')} in order.`,
    )
}

/** Prints the details of one dead letter. Exits with 1 if it does not exist. */
export async function runShow(id: string, folder: string, options: OutputOptions): Promise<void> {
  const system = await loadOrReadSystem(folder)
  const letters = flatten(await runOnEachService(system, 'deadLetters.show', { id }))
  if (letters.length === 0) process.exitCode = 1
  if (options.json) return printJson({ dead: letters[0] ?? null, letters })
  if (letters.length === 0) return print(`no dead letter or retrying event has the ID ${id}`)
  for (const { payload, history, ...rest } of letters) {
    for (const [name, value] of Object.entries(rest))
      print(`${paint('dim', name.padEnd(12))} ${escapeText(String(value))}`)
    print(`${paint('dim', 'payload'.padEnd(12))} ${JSON.stringify(payload, undefined, 2)}`)
    for (const line of formatHistory(history)) print(line)
  }
}

/** Permanently discards one dead letter. Without `yes`, it only prints what it would do. */
export async function runSkip(operands: readonly string[], options: SkipOptions): Promise<void> {
  const { id, folder } = readSelection('dead letter', operands, options, ['code', 'tenant'])
  const system = await loadOrReadSystem(folder)
  if (id === undefined) return skipAll(system, options)
  const isConfirmed = options.yes === true
  const filter = { ...createFilter(system, options), id }
  const letters = flatten(await runOnEachService(system, 'deadLetters.show', filter))
  const edges = [...new Set(letters.map(({ edge }) => `'${edge}'`))]
  if (edges.length > 1)
    throw new HoldfastError('HF_USAGE', {
      detail: `the event has failed for several subscribers: ${edges.join(', ')}`,
      fix: 'Choose one with --subscription.',
    })
  const counts = isConfirmed
    ? flatten(
        await runOnEachService(system, 'deadLetters.skip', { ...filter, ...authorOf(options) }),
      )
    : []
  const skipped = counts.reduce((sum, each) => sum + each, 0)
  if (letters.length === 0 || (isConfirmed && skipped < letters.length)) process.exitCode = 1
  if (options.json) return printJson({ dryRun: !isConfirmed, letters, skipped })
  if (isConfirmed && skipped < letters.length)
    print(`${id} is being delivered right now. Try again in a few seconds.`)
  if (letters.length === 0) return print(`no dead letter or retrying event has the ID ${id}`)
  for (const letter of letters) {
    const summary = `${paint('cyan', letter.edge)}  ${escapeText(letter.event)}  key ${escapeText(letter.key) || '(none)'}`
    print(`${summary}  blocks ${plural(letter.blockedCount, 'later event')}`)
  }
  print(
    isConfirmed
      ? `${skipped} skipped`
      : 'Nothing was changed. Pass --yes to discard it permanently.',
  )
}

/**
 * Skips the listed dead letters one by one, so the history has each of them. It only reports retrying events, because a
 * healthy one can begin to retry between the preview and the confirmation.
 */
async function skipAll(system: System, options: SkipOptions): Promise<void> {
  const { subscription: edge, yes = false } = options
  if (edge === undefined)
    throw new HoldfastError('HF_USAGE', { detail: '--all needs --subscription' })
  const filter = createFilter(system, options)
  let [skipped, remaining, retrying] = [0, 0, 0]
  for (const service of localServices(system)) {
    await withOperations(system, service, async (run) => {
      for (const { id } of yes ? (await run('deadLetters.list', filter)).dead : []) {
        const counts = await run('deadLetters.skip', { id, edge, ...authorOf(options) })
        skipped += counts.reduce((sum, each) => sum + each, 0)
      }
      const left = await run('deadLetters.list', filter)
      remaining += countLetters(left.causes)
      retrying += countLetters(left.failing)
    })
  }
  if (options.json) return printJson({ dryRun: !yes, skipped, remaining, retrying })
  if (retrying > 0)
    print(
      `--all leaves ${plural(retrying, 'retrying event')}. Skip each by its ID, which \`dead-letters list\` shows.`,
    )
  if (yes) return print(`${skipped} skipped, ${remaining} remaining`)
  print(
    `Nothing was changed. Pass --yes to discard ${plural(remaining, 'dead letter')} permanently.`,
  )
}

/**
 * Retires the subscriptions on an edge that the system no longer declares, and discards their
 * waiting events. Without `yes`, it only prints what it would do.
 */
export async function runPurge(
  edge: string,
  folder: string,
  options: Omit<SkipOptions, 'all' | 'subscription' | 'code' | 'tenant'>,
): Promise<void> {
  const system = await loadOrReadSystem(folder)
  const found = await runOnEachService(system, 'deadLetters.previewPurge', { edge })
  const retired = found.flatMap(({ result }) => result.retired)
  const orphaned = found.flatMap(({ result }) => result.orphaned)
  if (retired.length === 0 && declaredRoutes(system).some((each) => each.edge === edge)) {
    throw new HoldfastError('HF_USAGE', {
      detail: `'${edge}' has a subscriber for all of its events, so it cannot be purged. To discard one dead letter, run: holdfast dead-letters skip <id>`,
    })
  }
  const isConfirmed = options.yes === true
  const counts = isConfirmed
    ? flatten(await runOnEachService(system, 'deadLetters.purge', { edge, ...authorOf(options) }))
    : []
  const skipped = counts.reduce((sum, each) => sum + each, 0)
  const isEmpty = orphaned.length + retired.length + skipped === 0
  if (isEmpty) process.exitCode = 1
  if (options.json) return printJson({ dryRun: !isConfirmed, orphaned, retired, skipped })
  if (isEmpty) return print(`nothing to purge on ${edge}`)
  for (const { event } of retired)
    print(`${isConfirmed ? 'retired' : 'would retire'} the subscription to ${event} on ${edge}`)
  if (isConfirmed) return print(`${skipped} skipped`)
  for (const each of orphaned) printOrphaned(each)
  print('Nothing was changed. Pass --yes to discard them permanently.')
}

function printAbandoned({ edge, event }: ActiveSubscription): void {
  print(`${paint('cyan', edge)}  ${event}  is active, but no running instance declares it`)
  print('    Deploy a release that declares it, or retire it with:')
  print(paint('dim', `    holdfast dead-letters purge '${edge}' --reason '…'`))
}

/** Prints each redrive and skip, with its author and reason. */
export async function runHistory(folder: string, options: OutputOptions): Promise<void> {
  const system = await loadOrReadSystem(folder)
  const decisions = flatten(await runOnEachService(system, 'deadLetters.history'))
  if (options.json) return printJson({ decisions })
  for (const { decidedAt, action, by, edge, event, id, reason } of decisions) {
    print(
      `${paint('dim', decidedAt)}  ${action.padEnd(7)} ${escapeText(by)}  ${paint('cyan', edge)}  ${escapeText(event)}`,
    )
    print(escapeText(`    id ${id}  ${reason}`))
  }
  if (decisions.length === 0) print('no dead letters have been redriven or skipped')
}

function flatten<T>(found: readonly { readonly result: readonly T[] }[]): readonly T[] {
  return found.flatMap(({ result }) => result)
}

/** Returns the result of a redrive that changes nothing, which has a count for each database. */
function countNothing(system: System): readonly { service: Service; result: readonly number[] }[] {
  const { shards } = projectConfig(system)
  return localServices(system).map((service) => ({
    service,
    result: shards.get(service.name)?.map(() => 0) ?? [0],
  }))
}

function printDead(cause: FailureCause): void {
  printSummary(cause, 'failed')
  print(paint('dim', `    holdfast dead-letters show ${escapeText(cause.oldestId)}`))
}

/** These events need no operator action. They are delivered once their consumer is fixed. */
function printRetrying(cause: FailureCause): void {
  printSummary(cause, 'retrying')
  print(
    paint(
      'dim',
      '    They are being retried. `redrive` retries them now, and `skip` discards one.',
    ),
  )
  print(paint('dim', `    holdfast dead-letters show ${escapeText(cause.oldestId)}`))
}

function printHeld(cause: FailureCause): void {
  printSummary(cause, 'held')
  print(paint('dim', '    They are delivered when the override allows it: holdfast overrides list'))
}

function printOrphaned({ edge, events, oldestMs }: OrphanedEvents): void {
  const count = `${plural(events, 'orphaned event')}, oldest ${formatDuration(oldestMs)}`
  print(`${paint('cyan', edge)}  ${count}`)
  print(
    '    The system has no such subscriber. Declare it until these events are delivered, or discard them with:',
  )
  print(paint('dim', `    holdfast dead-letters purge '${edge}' --reason '…'`))
}

function printSummary(
  cause: FailureCause,
  state: 'failed' | 'retrying' | 'held' | 'undelivered',
): void {
  const { edge, event, count: letters, keys, accounts, account, oldestMs } = cause
  const keySummary = keys === 0 ? 'without a key' : `with ${plural(keys, 'key')}`
  const count = `${letters} ${state} ${keySummary}, oldest ${formatDuration(oldestMs)}`
  const others = accounts > 1 ? ` and ${accounts - 1} more` : ''
  const owners = accounts === 0 ? '' : `, for ${escapeText(account)}${others}`
  print(`${paint('cyan', edge)}  ${escapeText(event)}  ${count}${owners}`)
  print(`    ${escapeText(cause.cause)}`)
}

function countLetters(causes: readonly FailureCause[]): number {
  return causes.reduce((sum, { count }) => sum + count, 0)
}

function createFilter(
  system: System,
  { subscription: edge, code, id, tenant }: FilterOptions & { readonly id?: string },
): DeadLetterFilter {
  if (code !== undefined && !Object.hasOwn(catalog, code))
    throw new HoldfastError('HF_USAGE', { detail: `unknown error code '${escapeText(code)}'` })
  const names = system.eventEdges.map(({ name }) => name)
  if (edge === undefined || names.includes(edge) || isStoredSystem(system)) {
    return {
      ...(edge === undefined ? {} : { edge }),
      ...(code === undefined ? {} : { code }),
      ...(id === undefined ? {} : { id }),
      ...(tenant === undefined ? {} : { account: tenant }),
    }
  }
  throw new HoldfastError('HF_USAGE', {
    detail: `unknown subscription '${edge}'. Valid names: ${names.join(', ')}`,
  })
}
