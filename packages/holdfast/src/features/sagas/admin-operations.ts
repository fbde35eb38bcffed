/**
 * The operator actions on sagas. A read-only token receives no states, payloads or keys.
 *
 * They depend on what the database holds and not on the declared steps, so they also work with the
 * code of a release that is refused, or that no longer declares the saga.
 */
import { HoldfastError } from '../../base/errors/index.ts'
import type { Database } from '../../db/index.ts'
import {
  type AdminOperations,
  change,
  list,
  onEachDatabase,
  type OperationCall,
  read,
  withoutKey,
} from '../../host/index.ts'
import { SAGA_RETENTION_MS_DEFAULT } from '../../model/index.ts'
import {
  abandonSaga,
  cancelSagaAsOperator,
  listRecentSagas,
  listSagaControls,
  listSagas,
  type OperatorCancelResult,
  retrySaga,
  type SagaControl,
  type SagaDetails,
  type SagaSummary,
  setSagaPaused,
  showSaga,
} from './admin.ts'
import type { FailingStep } from './progress.ts'
import { databaseOfSaga } from './saga-owner.ts'

/** The result of each operation. */
export interface SagaResults {
  /** Newest first. */
  'sagas.list': readonly SagaSummary[]
  /** Ordered by name and ID. */
  'sagas.search': {
    readonly sagas: readonly SagaSummary[]
    readonly controls: readonly SagaControl[]
  }
  /** The names that this release or an earlier one declares. */
  'sagas.names': readonly string[]
  'sagas.show': SagaDetails
  'sagas.retry': readonly FailingStep[]
  'sagas.cancel': OperatorCancelResult
  /** The steps that may have had an effect and were not undone. */
  'sagas.abandon': readonly string[]
  'sagas.pause': { readonly isPaused: boolean }
  /** One saga stays paused while all sagas with its name are. */
  'sagas.resume': { readonly isPaused: boolean }
}

/** The values by which a list of sagas can be filtered. */
export const SAGA_STATUSES = [
  'running',
  'compensating',
  'completed',
  'compensated',
  'abandoned',
  'unmatched',
  'unfinished',
  'stuck',
  'paused',
] as const

/** The command line lists up to 100,000 sagas, and asks for one more. */
const SEARCH_LIMIT_MAX = 100_001

/** The operations by name. */
export const SAGA_OPERATIONS: AdminOperations<SagaResults> = {
  'sagas.list': list(
    ['name', 'id', 'status', 'limit', 'beforeMs', 'beforeName', 'beforeId'],
    listRecent,
  ),
  'sagas.search': {
    ...read(['name', 'status', 'key', 'tenant', 'error', 'afterId', 'limit'], search),
    withoutTables: { sagas: [], controls: [] },
  },
  'sagas.names': list([], listNames),
  'sagas.show': read(['name', 'id', 'withInputs'], async (call) => {
    const { database, name, id } = await findSaga(call)
    const saga = await showSaga(database, name, id)
    if (!call.canReadPayloads) return withoutState(withoutInputs(saga))
    return call.parameters.flag('withInputs') ? saga : withoutInputs(saga)
  }),
  'sagas.retry': change(['name', 'id', 'assume'], async (call) => {
    const { parameters, operator } = call
    const assume = parameters.oneOf('assume', ['succeeded', 'failed'])
    if (assume !== undefined && (operator.reason ?? '').trim() === '')
      throw usage('--assume needs --reason, which says how you established the outcome')
    const { database, name, id } = await findSaga(call)
    return retrySaga(database, { name, id, assume }, operator)
  }),
  'sagas.cancel': change(['name', 'id'], async (call) => {
    const { database, name, id } = await findSaga(call)
    return cancelSagaAsOperator(database, { name, id }, call.operator)
  }),
  'sagas.abandon': change(['name', 'id'], abandon),
  'sagas.pause': change(['name', 'id', 'all'], async (call) => setPaused(call, true)),
  'sagas.resume': change(['name', 'id', 'all', 'concurrency'], async (call) =>
    setPaused(call, false),
  ),
}

async function listRecent(call: OperationCall): Promise<readonly SagaSummary[]> {
  const { parameters } = call
  const filter = {
    name: parameters.optionalText('name'),
    id: parameters.optionalText('id'),
    status: parameters.oneOf('status', SAGA_STATUSES),
    limit: Math.floor(parameters.number('limit', 1, 1_000) ?? 50),
    before: {
      startedAtMs: parameters.number('beforeMs') ?? Number.MAX_SAFE_INTEGER,
      name: parameters.optionalText('beforeName') ?? '',
      id: parameters.optionalText('beforeId') ?? '',
    },
  }
  const pages = await onEachDatabase(call, (database) => listRecentSagas(database, filter))
  return mergePages(call, pages, byRecency).slice(0, filter.limit)
}

async function search(call: OperationCall): Promise<SagaResults['sagas.search']> {
  const { parameters } = call
  const afterId = parameters.optionalText('afterId')
  const filter = {
    name: parameters.optionalText('name'),
    status: parameters.oneOf('status', SAGA_STATUSES),
    key: parameters.optionalText('key'),
    tenant: parameters.optionalText('tenant'),
    error: parameters.optionalText('error'),
    after: afterId === undefined ? undefined : { name: parameters.text('name'), id: afterId },
    limit: Math.floor(parameters.number('limit', 1, SEARCH_LIMIT_MAX) ?? 50),
  }
  if (filter.key !== undefined && !call.canReadPayloads)
    throw usage('searching by key needs an admin token that may write')
  const pages = await onEachDatabase(call, (database) => listSagas(database, filter))
  // Each shard has a copy of the operator's settings.
  const controls = (await onEachDatabase(call, listSagaControls)).flat()
  return {
    sagas: mergePages(call, pages, byNameAndId).slice(0, filter.limit),
    controls: [...new Map(controls.map((each) => [JSON.stringify(each), each])).values()],
  }
}

/** A single page keeps the order of the database's collation, on which the next page depends. */
function mergePages(
  { canReadPayloads }: OperationCall,
  pages: readonly (readonly SagaSummary[])[],
  compare: (one: SagaSummary, other: SagaSummary) => number,
): readonly SagaSummary[] {
  const sagas = pages.length === 1 ? pages.flat() : pages.flat().toSorted(compare)
  return canReadPayloads ? sagas : sagas.map(withoutKey)
}

function byNameAndId(one: SagaSummary, other: SagaSummary): number {
  return one.name.localeCompare(other.name) || one.id.localeCompare(other.id)
}

function byRecency(one: SagaSummary, other: SagaSummary): number {
  return other.startedAtMs - one.startedAtMs || byNameAndId(other, one)
}

async function listNames({ service, database }: OperationCall): Promise<readonly string[]> {
  const all = [...service.sagas, ...(await listSagaControls(database))]
  return [...new Set(all.map(({ name }) => name))]
}

async function abandon(call: OperationCall): Promise<readonly string[]> {
  const { service, operator } = call
  if ((operator.reason ?? '').trim() === '')
    throw usage("abandoning a saga needs --reason, which says what happens to its steps' effects")
  const { database, name, id } = await findSaga(call)
  // Holdfast's own sagas, such as moves, have their own commands.
  if (!(await listNames(call)).includes(name)) throw usage('the service has no saga with this name')
  const declared = service.sagas.find((each) => each.name === name)
  const retentionMs = declared?.retentionMs ?? SAGA_RETENTION_MS_DEFAULT
  return abandonSaga(database, { name, id, retentionMs }, operator)
}

async function setPaused(call: OperationCall, isPaused: boolean): Promise<{ isPaused: boolean }> {
  const { parameters, operator } = call
  const concurrency = parameters.number('concurrency', 1, 100_000)
  if (!parameters.flag('all')) {
    if (concurrency !== undefined) throw usage('--concurrency needs --all')
    const { database, name, id } = await findSaga(call)
    await setSagaPaused(database, { name, id }, { isPaused }, operator)
    return { isPaused: isPaused || (await showSaga(database, name, id)).isPaused }
  }
  if (parameters.raw('id') !== undefined) throw usage('pass either the ID of one saga or --all')
  const name = parameters.text('name')
  if (!(await listNames(call)).includes(name)) throw usage('the service has no saga with this name')
  const setting = { isPaused, maxConcurrency: concurrency && Math.floor(concurrency) }
  await onEachDatabase(call, (database) => setSagaPaused(database, { name }, setting, operator))
  return { isPaused }
}

/** Returns the saga that the parameters name, and the database through which it is reached. */
async function findSaga({ service, database, databases, parameters }: OperationCall): Promise<{
  readonly database: Database
  readonly name: string
  readonly id: string
}> {
  const saga = { name: parameters.text('name'), id: parameters.text('id') }
  const isSharded = service.db.sharding !== undefined
  return { ...saga, database: isSharded ? await databaseOfSaga(databases, saga) : database }
}

function withoutInputs(saga: SagaDetails): SagaDetails {
  for (const step of saga.progress?.steps ?? []) {
    delete step.input
    delete step.compensationInput
    delete step.items
    step.children &&= { ...step.children, after: undefined }
  }
  return { ...saga, signals: [] }
}

function withoutState(saga: SagaDetails): SagaDetails {
  const { progress } = saga
  if (progress !== null) progress.state = null
  if (progress?.failure !== undefined) progress.failure = { ...progress.failure, data: null }
  return withoutKey(saga)
}

function usage(detail: string): HoldfastError {
  return new HoldfastError('HF_USAGE', { detail })
}
