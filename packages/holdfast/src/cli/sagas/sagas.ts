/**
 * The `holdfast sagas` commands, which inspect and control sagas.
 *
 * They depend on what the database holds and not on the declared steps, so they also work with the
 * code of a release that is refused, or that no longer declares the saga.
 */
import type { Database } from '../../db/index.ts'
import { assert, escapeText, HoldfastError } from '../../base/errors/index.ts'
import type { Service, System } from '../../model/index.ts'
import {
  type AssumedOutcome,
  cancelSagaAsOperator,
  listSagaControls,
  listSagas,
  retrySaga,
  type SagaFilter,
  setSagaPaused,
  showSaga,
} from '../../features/sagas/index.ts'
import type { Operator } from '../../execution/context/index.ts'
import { databaseOfSaga } from '../../features/sagas/index.ts'
import { userName } from '../dead-letters/dead-letters.ts'
import { formatControl, formatDetails, formatSummary, formatTitle } from './format-saga.ts'
import { print, printJson } from '../output.ts'
import { withEachDatabase, withShardDatabases } from '../project/databases.ts'
import { loadSystem } from '../project/load-system.ts'

interface OutputOptions {
  readonly json?: boolean
}

interface ListOptions extends OutputOptions {
  readonly status: NonNullable<SagaFilter['status']> | 'all'
  readonly name?: string
  readonly key?: string
  readonly limit: number
  readonly after?: string
}

interface ChangeOptions extends OutputOptions {
  readonly by?: string
  readonly reason?: string
}

/** A saga name and the service whose database holds it. */
interface SagaName {
  readonly service: string
  readonly name: string
}

/** Prints sagas and the operator's settings. Exits with 1 if a listed saga is stuck. */
export async function runList(folder: string, options: ListOptions): Promise<void> {
  const { status, key, limit, after } = options
  if (after !== undefined && options.name === undefined) throw usage('--after needs --name')
  const system = await loadSystem(folder)
  const only = options.name === undefined ? undefined : await findSaga(system, options.name)
  const filter: SagaFilter = {
    name: only?.name,
    status: status === 'all' ? undefined : status,
    key,
    after: only === undefined || after === undefined ? undefined : { name: only.name, id: after },
    limit: limit + 1,
  }
  const found = await withEachDatabase(
    system,
    async ({ name: service }, database) => ({
      service,
      sagas: (await listSagas(database, filter)).map((each) => Object.assign({ service }, each)),
      controls: (await listSagaControls(database)).map((each) => Object.assign({ service }, each)),
    }),
    only === undefined ? {} : { only: only.service },
  )
  const pages = [...Map.groupBy(found, ({ service }) => service).values()].map(mergeShards)
  const sagas = pages.flatMap((page) => page.sagas.slice(0, limit))
  const hasMore = pages.some((page) => page.sagas.length > limit)
  const controls = pages
    .flatMap((page) => page.controls)
    .filter(({ name }) => only === undefined || name === only.name)
    .filter(({ isPaused, maxConcurrency }) => isPaused || maxConcurrency !== null)
  if (sagas.some(({ stuckReason }) => stuckReason !== null)) process.exitCode = 1
  if (options.json) return printJson({ sagas, hasMore, controls })
  for (const each of controls) print(formatControl(each))
  for (const each of sagas) print(formatSummary(each))
  if (sagas.length === 0) print(status === 'all' ? 'no sagas' : `no ${status} sagas`)
  if (hasMore) print('There are more. Increase --limit, or use --name with --after <id>.')
}

/** Combines the pages of a service's shards. Each shard has a copy of the operator's settings. */
function mergeShards<Saga extends SagaName & { readonly id: string }, Control>(
  pages: readonly { readonly sagas: readonly Saga[]; readonly controls: readonly Control[] }[],
): { readonly sagas: readonly Saga[]; readonly controls: readonly Control[] } {
  const sagas = pages.flatMap((page) => page.sagas)
  const controls = pages.flatMap((page) => page.controls)
  if (pages.length > 1)
    sagas.sort((a, b) => a.name.localeCompare(b.name) || a.id.localeCompare(b.id))
  return {
    sagas,
    controls: [...new Map(controls.map((each) => [JSON.stringify(each), each])).values()],
  }
}

/** Prints one saga. */
export async function runShow(
  given: string,
  id: string,
  folder: string,
  options: OutputOptions,
): Promise<void> {
  const saga = await withSaga(folder, { given, id }, async ({ service, name }, database) => ({
    service,
    ...(await showSaga(database, name, id)),
  }))
  if (options.json) return printJson({ saga })
  print(formatDetails(saga))
}

/** Retries the failing steps of a saga, or records the outcome that the operator has established. */
export async function runRetry(
  given: string,
  id: string,
  folder: string,
  options: ChangeOptions & { readonly assume?: AssumedOutcome },
): Promise<void> {
  const { assume, reason = '' } = options
  if (assume !== undefined && reason.trim() === '')
    throw usage('--assume needs --reason, which says how you established the outcome')
  await withSaga(folder, { given, id }, async (saga, database) => {
    const failing = await retrySaga(database, { name: saga.name, id, assume }, operatorOf(options))
    const steps = failing.map(({ path }) => path)
    const compensations = failing.filter((each) => each.isCompensation).map(({ path }) => path)
    if (options.json)
      return printJson({ ...saga, id, steps, compensations, assumed: assume ?? null })
    const subjects = failing.map(({ path, isCompensation }) =>
      isCompensation ? `the compensation of ${path}` : path,
    )
    const subject = escapeText(subjects.join(', ')) || 'the saga'
    const change = assume === undefined ? 'is due now' : `is recorded as ${assume}`
    return print(`${formatTitle({ ...saga, id })}  ${subject} ${change}`)
  })
}

/** Cancels a saga. */
export async function runCancel(
  given: string,
  id: string,
  folder: string,
  options: ChangeOptions,
): Promise<void> {
  await withSaga(folder, { given, id }, async (saga, database) => {
    const target = { name: saga.name, id }
    const result = await cancelSagaAsOperator(database, target, operatorOf(options))
    if (options.json) return printJson({ ...saga, id, result })
    const outcome =
      result === 'pending'
        ? 'its pivot is in progress. It is compensated only if the pivot fails.'
        : 'canceled'
    return print(`${formatTitle({ ...saga, id })}  ${outcome}`)
  })
}

/** Pauses or resumes sagas. `operands` is the ID, unless `all` is set, and optionally the folder. */
export async function runSetPaused(
  isPaused: boolean,
  given: string,
  operands: readonly string[],
  options: ChangeOptions & { readonly all?: boolean; readonly concurrency?: number },
): Promise<void> {
  const { all = false, concurrency } = options
  const [id, folder = '.', extra] = all ? [undefined, ...operands] : operands
  if ((id === undefined && !all) || extra !== undefined)
    throw usage('pass either the ID of one saga or --all')
  if (concurrency !== undefined && !all) throw usage('--concurrency needs --all')
  await withSaga(folder, { given, id }, async (saga, database, others) => {
    const change = { isPaused, maxConcurrency: concurrency }
    await Promise.all(
      [database, ...others].map((each) =>
        setSagaPaused(each, { name: saga.name, id }, change, operatorOf(options)),
      ),
    )
    const control = { ...saga, isPaused, maxConcurrency: concurrency ?? null }
    if (options.json) return printJson({ ...control, id: id ?? null })
    if (id === undefined) return print(formatControl(control))
    const isStillPaused = !isPaused && (await showSaga(database, saga.name, id)).isPaused
    const note = isStillPaused ? ', but all sagas with this name are paused' : ''
    return print(`${formatTitle({ ...saga, id })}  ${isPaused ? 'paused' : 'resumed'}${note}`)
  })
}

/** Runs `work` on the database that has the saga. Without an ID, `work` also gets all others. */
async function withSaga<T>(
  folder: string,
  { given, id }: { readonly given: string; readonly id: string | undefined },
  work: (saga: SagaName, database: Database, others: readonly Database[]) => Promise<T>,
): Promise<T> {
  const system = await loadSystem(folder)
  const { service, name } = await findSaga(system, given)
  const saga = { service: service.name, name }
  return withShardDatabases(system, service, async (shards) => {
    const [first, ...others] = shards.map(({ database }) => database)
    assert(first !== undefined, 'a service has a database')
    if (id === undefined || service.db.sharding === undefined) return work(saga, first, others)
    return work(saga, await databaseOfSaga([first, ...others], { name, id }), [])
  })
}

/** Finds a saga name among those that this release or an earlier one declares. */
async function findSaga(
  system: System,
  given: string,
): Promise<{ readonly service: Service; readonly name: string }> {
  const isGiven = (service: Service, name: string): boolean =>
    given === name || given === `${service.name}:${name}`
  // If the service is evident, the databases of the others need not be reachable.
  const [only, ...others] = system.services.filter(
    (service) =>
      given.startsWith(`${service.name}:`) || service.sagas.some(({ name }) => name === given),
  )
  const known = await withEachDatabase(
    system,
    async (service, database) => {
      const names = [...service.sagas, ...(await listSagaControls(database))].map(
        ({ name }) => name,
      )
      return [...new Set(names)].map((name) => ({ service, name }))
    },
    { isFirstShardOnly: true, ...(only === undefined || others.length > 0 ? {} : { only }) },
  )
  if (only !== undefined && known.length === 0)
    throw usage(
      `'${escapeText(given)}' belongs to '${only.name}', which is not in HOLDFAST_SERVICES`,
    )
  const matches = known.flat().filter(({ service, name }) => isGiven(service, name))
  if (matches[0] !== undefined && matches.length === 1) return matches[0]
  const names = (matches.length === 0 ? known.flat() : matches)
    .map(({ service, name }) => `${service.name}:${name}`)
    .join(', ')
  throw usage(
    matches.length === 0
      ? `unknown saga '${escapeText(given)}'. Known sagas: ${names || 'none'}`
      : `several services have a saga '${given}'. Use one of: ${names}`,
  )
}

function operatorOf({ by, reason }: ChangeOptions): Operator {
  return { actor: by ?? userName(), reason }
}

function usage(detail: string): HoldfastError {
  return new HoldfastError('HF_USAGE', { detail })
}
