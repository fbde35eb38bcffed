/**
 * The methods of the admin API that read or change one service's database.
 */
import type { ServiceContext } from '../execution/context/index.ts'
import {
  type DeadLetterFilter,
  listBlockingEvents,
  listDeadLetterCauses,
  previewDeadLetters,
  redrive,
  skip,
} from '../events/index.ts'
import { change, type Method, type Parameters, read, readAudit } from '../host/admin/index.ts'
import { cancelSagaAsOperator, listRecentSagas, retrySaga, showSaga } from './sagas/index.ts'
import { listSchedules, triggerSchedule } from './schedules/index.ts'
import { mergeCauses, onEachShard, sagaDatabase } from './across-shards.ts'
import { handleCompare, handleDifferences } from './reconciliation/index.ts'
import {
  handleListStreams,
  handleStreamEvents,
  handleStreamState,
} from './event-sourcing/streams/index.ts'
import { SHARD_METHODS, type ShardMethodResults } from './sharding/index.ts'

/** The lease and progress of a leader that has been elected at least once. */
export interface LeaderRow {
  readonly name: string
  /** `null` if the lease has expired. */
  readonly holder: string | null
  readonly token: string
  readonly rounds: number
}

/** The result of each method. */
export interface MethodResults extends ShardMethodResults {
  'sagas.list': Awaited<ReturnType<typeof listRecentSagas>>
  'sagas.show': Awaited<ReturnType<typeof showSaga>>
  'sagas.retry': Awaited<ReturnType<typeof retrySaga>>
  'sagas.cancel': Awaited<ReturnType<typeof cancelSagaAsOperator>>
  'deadLetters.causes': Awaited<ReturnType<typeof listDeadLetterCauses>>
  'deadLetters.preview': Awaited<ReturnType<typeof previewDeadLetters>>
  'deadLetters.redrive': number
  'deadLetters.skip': number
  'schedules.list': Awaited<ReturnType<typeof listSchedules>>
  'schedules.trigger': Awaited<ReturnType<typeof triggerSchedule>>
  'streams.list': Awaited<ReturnType<typeof handleListStreams>>
  'streams.events': Awaited<ReturnType<typeof handleStreamEvents>>
  'streams.state': Awaited<ReturnType<typeof handleStreamState>>
  'leaders.list': readonly LeaderRow[]
  'reconciliations.differences': Awaited<ReturnType<typeof handleDifferences>>
  'reconciliations.compare': true
  'audit.list': Awaited<ReturnType<typeof readAudit>>
}

/** The values by which a list of sagas can be filtered. */
export const SAGA_STATUSES = [
  'running',
  'compensating',
  'completed',
  'compensated',
  'unmatched',
  'unfinished',
  'stuck',
  'paused',
] as const

const SELECTION = ['edge', 'event', 'cause', 'id']

const SELECT_LEADERS = `
  select substr(lease.name, 8) as name, case when expires_at >= clock_timestamp() then holder end as holder,
    lease.token::text as token, coalesce(round, 0)::float8 as rounds
  from hf.lease as lease left join hf.leader as leader on 'leader:' || leader.name = lease.name
  where lease.name like 'leader:%'`

/** The methods by name. */
export const ADMIN_METHODS: { [Name in keyof MethodResults]: Method<MethodResults[Name]> } = {
  ...SHARD_METHODS,
  'sagas.list': read(
    ['name', 'id', 'status', 'limit', 'beforeMs', 'beforeName', 'beforeId'],
    async ({ context, parameters, canReadPayloads }) => {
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
      const pages = await onEachShard(context, ({ database }) => listRecentSagas(database, filter))
      const all = pages.length === 1 ? pages.flat() : pages.flat().toSorted(byRecency)
      const sagas = all.slice(0, filter.limit)
      return canReadPayloads ? sagas : sagas.map(withoutKey)
    },
  ),
  'sagas.show': read(['name', 'id'], async ({ context, parameters, canReadPayloads }) => {
    const target = readSaga(parameters)
    const saga = await showSaga(await sagaDatabase(context, target), target.name, target.id)
    const { progress } = saga
    for (const step of progress?.steps ?? []) {
      delete step.input
      delete step.compensationInput
      delete step.items
    }
    if (progress !== null && !canReadPayloads) {
      progress.state = null
      if (progress.failure !== undefined) {
        progress.failure = { ...progress.failure, data: null }
      }
    }
    return { ...(canReadPayloads ? saga : withoutKey(saga)), signals: [] }
  }),
  'sagas.retry': change(['name', 'id'], async ({ context, parameters, operator }) =>
    retrySaga(await sagaDatabase(context, readSaga(parameters)), readSaga(parameters), operator),
  ),
  'sagas.cancel': change(['name', 'id'], async ({ context, parameters, operator }) =>
    cancelSagaAsOperator(
      await sagaDatabase(context, readSaga(parameters)),
      readSaga(parameters),
      operator,
    ),
  ),
  'deadLetters.causes': read([], async ({ context }) =>
    mergeCauses(
      (await onEachShard(context, ({ database }) => listDeadLetterCauses(database))).flat(),
    ),
  ),
  'deadLetters.preview': read(SELECTION, async ({ context, parameters, canReadPayloads }) => {
    const selection = readSelection(parameters)
    const found = await onEachShard(context, ({ database }) =>
      previewDeadLetters(database, selection),
    )
    const count = found.reduce((sum, each) => sum + each.count, 0)
    const letters = found.flatMap((each) => each.letters)
    return {
      count,
      letters: canReadPayloads
        ? letters
        : letters.map((each) => ({ ...withoutKey(each), payload: null })),
    }
  }),
  'deadLetters.redrive': change(SELECTION, async ({ context, parameters, operator }) => {
    const decision = { by: operator.actor, reason: operator.reason ?? '' }
    const blocking = listBlockingEvents(context.system)
    const selection = readSelection(parameters)
    return decide(context, (database) => redrive(database, selection, decision, { blocking }))
  }),
  // Like the command line, it discards only one letter at a time, and needs a reason.
  'deadLetters.skip': change(['edge', 'id'], async ({ context, parameters, operator }) => {
    const letter = { edge: parameters.text('edge'), id: parameters.text('id') }
    const decision = { by: operator.actor, reason: parameters.text('reason') }
    const blocking = listBlockingEvents(context.system)
    return decide(context, (database) => skip(database, letter, decision, { blocking }))
  }),
  'schedules.list': read([], async ({ context }) =>
    listSchedules(context.service, context.database),
  ),
  'schedules.trigger': change(['name'], async ({ context, parameters, operator }) =>
    triggerSchedule(context.database, parameters.text('name'), operator),
  ),
  'streams.list': read(['stream', 'afterTenant', 'afterId', 'limit'], handleListStreams),
  'streams.events': read(['stream', 'tenant', 'id', 'after', 'limit'], handleStreamEvents),
  'streams.state': read(['stream', 'tenant', 'id', 'version'], handleStreamState),
  'leaders.list': read([], async ({ context }) => {
    const { rows } = await context.database.query<LeaderRow>(SELECT_LEADERS)
    return rows
  }),
  'reconciliations.differences': read(['name'], handleDifferences),
  'reconciliations.compare': change(['name'], handleCompare),
  'audit.list': read(['sinceMs'], async ({ context, parameters }) => {
    const sinceMs = parameters.number('sinceMs', 0, 1e14) ?? 0
    return (await onEachShard(context, ({ database }) => readAudit(database, sinceMs))).flat()
  }),
}

/** Applies a decision about dead letters on every shard, and returns how many it affected. */
async function decide(
  context: ServiceContext,
  apply: (database: ServiceContext['database']) => Promise<number>,
): Promise<number> {
  const counts = await onEachShard(context, async ({ database, wake }) => {
    const count = await apply(database)
    wake()
    return count
  })
  return counts.reduce((sum, each) => sum + each, 0)
}

type Listed = MethodResults['sagas.list'][number]

function byRecency(a: Listed, b: Listed): number {
  return b.startedAtMs - a.startedAtMs || b.name.localeCompare(a.name) || b.id.localeCompare(a.id)
}

/** Ordering and concurrency keys are derived from payloads, and can be an email address. */
function withoutKey<Keyed extends { readonly key: string }>(value: Keyed): Keyed {
  return value.key === '' ? value : { ...value, key: '[redacted]' }
}

function readSaga(parameters: Parameters): { readonly name: string; readonly id: string } {
  return { name: parameters.text('name'), id: parameters.text('id') }
}

function readSelection(parameters: Parameters): DeadLetterFilter {
  return {
    edge: parameters.text('edge'),
    event: parameters.optionalText('event'),
    cause: parameters.optionalText('cause'),
    id: parameters.optionalText('id'),
  }
}
