/**
 * Checks the filters that the application passes to `jobs` and `workflows`.
 *
 * Invariants:
 *   filters-default-to-own-tenant: Code that runs for a tenant selects that tenant's work unless it names another,
 *     which a principal cannot.
 *   mistakes-never-widen-a-change: No mistake widens a change: neither an unknown field, nor `undefined`, an empty text
 *     or an empty filter.
 */
import { types } from 'node:util'
import { toEpochMs } from '../../base/time/point-in-time.ts'
import { isTemporal } from '../../base/time/temporal.ts'
import { IN_CURRENT_BUCKET } from '../../db/bucket-fence.ts'
import type { StoredValues } from '../../runtime/background/stored-values.ts'
import { breakerThresholds } from '../../queue/limits.ts'
import { assertKnownOptions } from '../../model/options.ts'
import type { Job } from '../../model/jobs/job.ts'
import type {
  ListOptions,
  RepairOptions,
  TenantOption,
  WorkFilter,
} from '../../model/jobs/work-filter.ts'
import { unstorable } from '../../model/serialization/encoder.ts'
import { writeStoredJson } from '../../model/serialization/stored-json.ts'
import { confiningUser } from '../../jobs/actor.ts'
import { checkRisks } from '../jobs/risks.ts'
import type { Selection, WorkKind } from './selection.ts'
import type { CallerStore } from '../../jobs/store.ts'

const FIELDS = [
  'id',
  'status',
  'tenant',
  'hasStarted',
  'key',
  'uniqueKey',
  'createdAfter',
  'createdBefore',
  'endedAfter',
  'endedBefore',
  'error',
  'errorCode',
  'input',
]

const IDS_MAX = 1_000
const PAGE_SIZE = { default: 100, max: 1_000 }
const OFFSET_MAX = 10_000
const INPUT_DEPTH_MAX = 32

type Filter = WorkFilter<string>

/** One call of the application. */
export interface Call {
  readonly kind: WorkKind
  readonly values: StoredValues
  readonly store: CallerStore
  /** Empty for `'*'`. */
  readonly jobs: readonly Job[]
}

/** Returns the declarations that a call names, or none for `'*'`. */
export function listDeclarations<Declared>(given: unknown, values: StoredValues): Declared[] {
  if (given === '*') return []
  const all: unknown[] = [given].flat()
  // Only `job` and `workflow` create references.
  if (all.length > 0 && all.every((each) => typeof Object(each).name === 'string'))
    return all as Declared[]
  throw values.invalidValue("pass a declaration, a list of at least one, or '*' for all names")
}

/** Returns the declaration for a stored name, if this process has it. */
export function findDeclared({ jobs, store }: Call, name: string): Job | undefined {
  const hasName = (job: Job): boolean => job.name === name
  return jobs.find(hasName) ?? store.declared.find(hasName)
}

/** Returns the tenant to which a call is confined, or `undefined` for all (filters-default-to-own-tenant). */
export function readTenant(
  { store, values }: Pick<Call, 'store' | 'values'>,
  options: TenantOption,
): string | undefined {
  if (!('tenant' in options)) return store.tenant
  if (options.tenant === undefined) return store.tenant ?? ''
  const tenant = options.tenant === null ? '' : values.checkIdentifier(options.tenant, '`tenant`')
  if (store.isConfined !== true || tenant === store.tenant) return tenant
  throw values.invalidValue(
    "code that runs for a signed-in user can reach only the work of that user's tenant",
    { fix: 'Remove `tenant`.' },
  )
}

/** Returns the selection of a read. */
export function toSelection(call: Call, filter: Filter): Selection {
  const { kind, values, store, jobs } = call
  const { invalidValue, checkKey } = values
  assertKnownOptions('the filter', filter, FIELDS)
  const { id, status, key, uniqueKey, hasStarted, input } = filter
  const ids = id === undefined ? undefined : [id].flat()
  if (ids !== undefined && (ids.length > IDS_MAX || ids.some((each) => typeof each !== 'string')))
    throw invalidValue(`\`id\` must be a string, or a list of at most ${IDS_MAX} strings`)
  const statuses = status === undefined ? undefined : [status].flat()
  if (statuses?.some((each) => !Object.hasOwn(kind.statuses, each)))
    throw invalidValue(`status must be one of ${Object.keys(kind.statuses).join(', ')}`)
  if (hasStarted !== undefined && typeof hasStarted !== 'boolean')
    throw invalidValue('`hasStarted` must be true or false')
  if (uniqueKey !== undefined && kind.isRun)
    throw invalidValue('a run has no `uniqueKey`. Select it by its `id`')
  if (uniqueKey !== undefined && store.declared.some(({ shardBy }) => shardBy !== undefined))
    throw invalidValue('a sharded service cannot select jobs by `uniqueKey`')
  const time = (field: `${'created' | 'ended'}${'After' | 'Before'}`): number | undefined => {
    if (filter[field] === undefined) return undefined
    const ms = toEpochMs(filter[field], (detail) => invalidValue(`\`${field}\`: ${detail}`))
    if (ms >= 0) return ms
    throw invalidValue(`\`${field}\` must be a valid Date from 1970 on`)
  }
  const text = (field: 'error' | 'errorCode'): string | undefined =>
    filter[field] === undefined ? undefined : values.checkIdentifier(filter[field], `\`${field}\``)
  if (input !== undefined) assertSearchable(values, input, 0)
  return {
    kind,
    bucketSql: IN_CURRENT_BUCKET,
    names: jobs.length === 0 ? undefined : jobs.map(({ name }) => name),
    // An ID that cannot be stored matches nothing.
    ids: ids?.filter((each) => (kind.isRun ? unstorable(each) === undefined : isJobId(each))),
    statuses,
    tenant: readTenant(call, filter),
    user: confiningUser(),
    key: key === undefined ? undefined : checkKey(key, '`key`'),
    uniqueKey: uniqueKey === undefined ? undefined : call.values.checkUniqueKey(uniqueKey),
    hasStarted,
    createdAfterMs: time('createdAfter'),
    createdBeforeMs: time('createdBefore'),
    endedAfterMs: time('endedAfter'),
    endedBeforeMs: time('endedBefore'),
    error: text('error'),
    errorCode: text('errorCode'),
    input: writeStoredJson(input),
    thresholds: breakerThresholds([...store.declared, ...jobs]),
  }
}

/** Separates `allow` from the other options of a retry. */
export function splitAllowed(
  { values }: Call,
  { allow, ...rest }: TenantOption & RepairOptions,
): readonly [RepairOptions, TenantOption] {
  return [{ allow: checkRisks(allow, values.invalidValue) }, rest]
}

/**
 * Returns the selection of a change (mistakes-never-widen-a-change). `target` is a filter, or an ID to which `options`
 * can add a tenant.
 */
export function toChangeSelection(
  call: Call,
  target: string | Filter,
  options: TenantOption,
): Selection {
  const { invalidValue } = call.values
  assertKnownOptions('the options', options, typeof target === 'string' ? ['tenant'] : [])
  if (typeof target === 'string') return toSelection(call, { ...options, id: target })
  const fields = Object.entries(target ?? {})
  if (fields.length === 0)
    throw invalidValue("pass an ID, or a filter with a field, such as `{ status: 'failed' }`")
  const [missing] = fields.find(([, value]) => value === undefined) ?? []
  if (missing !== undefined)
    throw invalidValue(`the filter's \`${missing}\` is undefined. Give it a value, or leave it out`)
  return toSelection(call, target)
}

/** Rejects the parts of an input that would match more than they seem to (mistakes-never-widen-a-change). */
function assertSearchable(values: StoredValues, value: unknown, depth: number): void {
  if (value === null || ['string', 'number', 'boolean', 'bigint'].includes(typeof value)) return
  if (types.isDate(value) || isTemporal(value)) return
  const parts = typeof value === 'object' ? Object.values(value) : []
  if (parts.length === 0 || depth >= INPUT_DEPTH_MAX)
    throw values.invalidValue(
      "the filter's `input` must be plain data without `undefined`, an empty object or an empty array",
    )
  for (const part of parts) assertSearchable(values, part, depth + 1)
}

/** Checks the size and the offset of a page. */
export function checkPage(
  { invalidValue }: StoredValues,
  { after, limit = PAGE_SIZE.default, offset = 0 }: ListOptions,
): { readonly after: string | undefined; readonly limit: number; readonly offset: number } {
  if (!Number.isInteger(limit) || limit < 1 || limit > PAGE_SIZE.max)
    throw invalidValue(`limit must be an integer from 1 to ${PAGE_SIZE.max}`)
  if (!Number.isInteger(offset) || offset < 0 || offset > OFFSET_MAX)
    throw invalidValue(
      `offset must be an integer from 0 to ${OFFSET_MAX}. Beyond that, use \`after\``,
    )
  return { after, limit, offset }
}

/** Returns true if PostgreSQL accepts the text as the ID of a job. */
export function isJobId(id: string): boolean {
  return /^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}$/i.test(id)
}
