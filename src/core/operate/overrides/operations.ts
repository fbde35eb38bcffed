/**
 * The operator actions that set, clear and list overrides.
 */
import { hash } from 'node:crypto'
import { assert } from '../../base/errors/assert.ts'
import { HoldfastError } from '../../base/errors/error.ts'
import { parseDurationArgument } from '../../base/time/arguments.ts'
import { auditStatement, type Operator } from '../../db/audit.ts'
import type { Database } from '../../db/database.ts'
import type { Executor, Statement } from '../../db/connection.ts'
import { clientKey, parseAddressRange } from '../../http/client-address.ts'
import { toDeclaredName } from '../../model/worker-name.ts'
import {
  describeLimits,
  describeSelector,
  type OperatorOverride,
  OVERRIDE_PARTS,
  type OverrideLimits,
  type OverrideSelector,
  partOf,
} from '../../runtime/active-overrides.ts'
import { type AdminOperations, change, type OperationCall, read } from '../operation.ts'
import { Parameters } from '../parameters.ts'
import {
  ALL_LIMITS,
  filterByLimits,
  isLasting,
  type LimitName,
  LIMITS_OF_PART,
  namesOf,
  omitLimits,
  type PartChange,
  planLasting,
  planOverride,
  planRemoval,
} from './plan.ts'
import {
  appendStatement,
  mergeChanges,
  NO_EXPIRY_MS,
  OVERRIDE_MS_MAX,
  OVERRIDE_TIMEOUT,
  readOverrideLog,
  selectInForce,
  selectSince,
} from './store.ts'
import { listOverrideTargets } from './targets.ts'
import type { OverrideTarget, Target } from '../../runtime/override-target.ts'

/** The override that was set or cleared, and what the operator should know. */
export interface OverrideChange {
  readonly override: OperatorOverride
  readonly notes: readonly string[]
}

/** The result of each operation. */
export interface OverrideResults {
  /** Those in force, or with `sinceMs` all that were in force since then. */
  'overrides.list': {
    readonly overrides: readonly OperatorOverride[]
    readonly notes: readonly string[]
  }
  'overrides.set': OverrideChange
  'overrides.clear': OverrideChange
}

/** Bounds what each instance reads and checks. */
const CHANGES_PER_DAY_MAX = 1_000

const SELECTOR = ['target', 'tenant', 'caller']

/** The limits that each value of the parameter `only` selects. */
const LIMITS_BY_NAME: Readonly<Record<string, readonly LimitName[]>> = {
  ...LIMITS_OF_PART,
  concurrency: ['concurrency'],
  rate: ['rate'],
  attempts: ['attempts'],
  deadline: ['deadlineMs'],
}

/** Keeps two calls of the application from each changing one limit of the same earlier override. */
const LOCK_OVERRIDES = `select pg_advisory_xact_lock('hf.override'::regclass::oid::int, 0)::text as locked`

/** The operations by name. */
export const OVERRIDE_OPERATIONS: AdminOperations<OverrideResults> = {
  'overrides.list': read(['sinceMs'], async (call) => {
    const sinceMs = call.parameters.number('sinceMs', 0, 1e14)
    const { changes, nowMs, databases } = await readState(call, sinceMs)
    const overrides =
      sinceMs === undefined ? selectInForce(changes, nowMs) : selectSince(changes, sinceMs)
    return { overrides, notes: describeMissed(call, databases) }
  }),
  'overrides.set': change(
    [...SELECTOR, 'for', 'pause', 'concurrency', 'rate', 'attempts', 'deadline', 'yes'],
    set,
  ),
  'overrides.clear': change([...SELECTOR, 'only', 'id'], clear),
}

/** Returns the targets that are paused for all accounts. */
export async function listPausedTargets(call: OperationCall): Promise<readonly string[]> {
  return (await listOverridesInForce(call))
    .filter(({ limits, tenant, caller }) => limits.pause === true && tenant + caller === '')
    .map(({ target }) => target)
}

/** Returns the overrides of a service that apply now. */
export async function listOverridesInForce(
  call: OperationCall,
): Promise<readonly OperatorOverride[]> {
  const { changes, nowMs } = await readState(call)
  return selectInForce(changes, nowMs)
}

async function set(call: OperationCall): Promise<OverrideChange> {
  const { parameters, operator } = call
  const selector = readSelector(parameters)
  const target = findTarget(call, selector)
  const limits = readLimits(parameters, target)
  const forMs = readDuration(parameters, 'for') ?? Infinity
  // Any other target can hold back events, which cannot wait forever.
  const mayLast = limits.pause === true && target.kind === 'job'
  if (forMs === Infinity ? !mayLast : forMs < 1_000 || forMs > OVERRIDE_MS_MAX)
    throw usage(
      "an override must expire: 'for' must be from 1s to 24h. Only a pause of a job, a schedule or a workflow can leave it out",
    )
  if ((operator.reason ?? '').trim() === '' || operator.actor.trim() === '')
    throw usage('an override needs a reason and an author')
  const exposure = call.work.otherTargets?.().describeExposure(target.name)
  if (parameters.flag('yes') !== true && exposure !== undefined)
    throw new HoldfastError('HF_USAGE', {
      detail: exposure,
      fix: 'Nothing was changed. Override the subscription or job instead of its calls: `holdfast overrides targets` lists them. To accept a repetition as often as once a second, pass --yes, or `yes: true` in the admin API.',
    })

  const state = await readState(call)
  assertRoom(state)
  const duration = forMs === Infinity ? 'until cleared' : `for ${parameters.text('for')}`
  const action = `${describeLimits({ ...selector, limits })} ${duration}`
  const inForce = findInForce(state, selector)
  const endsAtMs = Math.min(nextStartMs(state, selector) + forMs, NO_EXPIRY_MS)
  const parts = planOverride(inForce, limits, endsAtMs)
  const { override, notes } = await append(call, state, { selector, parts, action })
  const others = describeOutcomes(inForce, parts, 'replaces')
  if (partOf(limits) === 'limits' && filterByLimits(inForce, namesOf(limits)).some(isLasting))
    others.push(
      'The lowest value of a limit applies. To raise a lasting limit, clear the temporary one, ' +
        'then clear the lasting one, and set the new value.',
    )
  const effect =
    (limits.pause ?? limits.concurrency ?? limits.rate ?? limits.deadlineMs) === undefined
      ? []
      : [target.effect]
  const warning = exposure === undefined ? [] : [`Warning: ${exposure}.`]
  return { override, notes: [...effect, ...warning, ...others, ...notes] }
}

/** Says what a change does to each override that was in force. */
function describeOutcomes(
  inForce: readonly OperatorOverride[],
  parts: readonly PartChange[],
  verb: 'replaces' | 'clears',
): string[] {
  return inForce.flatMap((each) => {
    const continuation = parts.find(({ continued }) => continued === each)
    const isEnded = continuation === undefined && parts.some(({ part }) => part === each.part)
    const kept = isEnded ? {} : (continuation ?? each).limits
    const ended = omitLimits(each.limits, namesOf(kept))
    const quote = (limits: OverrideLimits): string =>
      `'${describeLimits({ ...each, limits })}' by ${each.actor}`
    const until = isLasting(each) ? ', which lasts until it is cleared' : ''
    return [
      ...(namesOf(ended).length > 0 ? [`It ${verb} ${quote(ended)}.`] : []),
      ...(isEnded ? [] : [`It keeps ${quote(kept)}${until}.`]),
    ]
  })
}

function assertRoom({ changes, nowMs }: Log): void {
  const recent = changes.filter((each) => each.startsAtMs > nowMs - OVERRIDE_MS_MAX)
  if (recent.length >= CHANGES_PER_DAY_MAX)
    throw usage(
      `the overrides have changed ${CHANGES_PER_DAY_MAX} times within a day. They can still be cleared`,
    )
}

/**
 * Sets an override that lasts until it is cleared, or clears one, in a transaction on a service's only database. Repeating
 * a call changes nothing, so an application can make it whenever it starts. `executor` must parse JSON.
 *
 * @throws HF_USAGE (effect none)
 */
export async function setLastingOverride(
  executor: Executor,
  target: Target,
  { tenant, given }: { readonly tenant: string; readonly given: object | null },
  operator: Operator,
): Promise<void> {
  const selector = { target: target.name, tenant, caller: '' }
  const { limits, removed } =
    given === null ? { limits: undefined, removed: ALL_LIMITS } : readLasting(given, target)
  await executor.query(LOCK_OVERRIDES)
  const stored = await readOverrideLog(executor)
  const log = { nowMs: stored.nowMs, changes: mergeChanges([stored]) }
  const inForce = findInForce(log, selector)
  const isNew =
    limits !== undefined &&
    !inForce.some(
      (each) =>
        isLasting(each) && namesOf(limits).every((name) => each.limits[name] === limits[name]),
    )
  if (isNew) assertRoom(log)
  const parts = isNew ? planLasting(inForce, limits, removed) : planRemoval(inForce, removed)
  if (parts.length === 0) return
  const actions = [
    isNew && `${describeLimits({ ...selector, limits })} until cleared`,
    removed.length > 0 && (given === null ? 'clear' : `clear ${removed.join(' and ')}`),
  ]
  const action = actions.filter((each) => each !== false).join(', ')
  for (const each of planChange(log, operator, { selector, parts, action }).statements)
    await executor.query(each.text, each.params)
}

/** Returns the limits that a `WorkOverride` sets, if any, and those that it removes. */
function readLasting(
  given: object,
  target: Target,
): { readonly limits?: OverrideLimits; readonly removed: readonly LimitName[] } {
  const parameters = new Parameters(given, ['pause', 'concurrency', 'rate'])
  const isPause = parameters.flag('pause') !== undefined
  const fields = Object.entries(given).filter(([, value]) => value !== undefined)
  if (isPause ? fields.length > 1 : fields.length === 0)
    throw usage(
      '`override` takes either `pause`, or any of `concurrency` and `rate`',
      'To change both, make two calls. Neither undoes the other.',
    )
  const none = isPause ? false : null
  const removed = ALL_LIMITS.filter((name) => Reflect.get(given, name) === none)
  const kept = fields.filter(([, value]) => value !== none)
  if (kept.length === 0) return { removed }
  const changed = new Parameters(Object.fromEntries(kept), ['pause', 'concurrency', 'rate'])
  return { limits: readLimits(changed, target), removed }
}

/**
 * Clears the temporary overrides that match, or else the lasting one. The end of an incident thus keeps the settings
 * from before it. The target need not be declared, because another release may have set the override.
 */
async function clear(call: OperationCall): Promise<OverrideChange> {
  const selector = readSelector(call.parameters)
  const only = call.parameters.oneOf('only', Object.keys(LIMITS_BY_NAME))
  const id = call.parameters.optionalText('id')
  const state = await readState(call)
  const names = LIMITS_BY_NAME[only ?? ''] ?? ALL_LIMITS
  const inForce = findInForce(state, selector)
  const matches = filterByLimits(inForce, names).filter((each) => (id ?? each.id) === each.id)
  if (new Set(matches.map(({ limits }) => partOf(limits))).size > 1)
    throw usage(
      `${describeSelector(selector)} has both a pause and limits. Choose one with \`--only pause\` or \`--only limits\``,
    )
  const cleared = matches.every(isLasting) ? matches : matches.filter((each) => !isLasting(each))
  const action = only === undefined ? 'clear' : `clear ${only}`
  const [override] = cleared
  if (override !== undefined) {
    const parts = planRemoval(cleared, names)
    const { notes } = await append(call, state, { selector, parts, action })
    const isSelective = inForce.length > 1 || only !== undefined
    const outcomes = isSelective ? describeOutcomes(inForce, parts, 'clears') : []
    return { override, notes: [...outcomes, ...notes] }
  }
  // A shard that is down may be the only one that has the override. Only whole parts can be cleared without seeing it.
  const part = only === undefined ? null : OVERRIDE_PARTS.find((each) => each === only)
  const mayBeHidden = state.databases.length < call.databases.length && id === undefined
  if (mayBeHidden && part !== undefined)
    return append(call, state, { selector, parts: [{ part, limits: {}, endsAtMs: 0 }], action })
  if (id !== undefined)
    throw usage(`this override of ${describeSelector(selector)} has already ended or changed`)
  const others = selectInForce(state.changes, state.nowMs).map(describeSelector)
  throw usage(
    `${describeSelector(selector)} has no ${only ?? 'override'}. The tenant and the caller must match too. ` +
      `In force: ${others.join('; ') || 'none'}`,
  )
}

interface Log {
  readonly changes: readonly OperatorOverride[]
  readonly nowMs: number
}

/** What the databases that could be read have. */
interface State extends Log {
  readonly databases: readonly Database[]
}

async function readState({ databases }: OperationCall, sinceMs?: number): Promise<State> {
  const logs = await onReachable(databases, async (database) => ({
    database,
    ...(await readOverrideLog(database, sinceMs)),
  }))
  return {
    databases: logs.map(({ database }) => database),
    changes: mergeChanges(logs),
    nowMs: Math.max(...logs.map(({ nowMs }) => nowMs)),
  }
}

function findInForce(
  { changes, nowMs }: Log,
  selector: OverrideSelector,
): readonly OperatorOverride[] {
  return selectInForce(changes, nowMs).filter((each) => hasSelector(each, selector))
}

function hasSelector(
  each: OverrideSelector,
  { target, tenant, caller }: OverrideSelector,
): boolean {
  return each.target === target && each.tenant === tenant && each.caller === caller
}

interface NewChange {
  readonly selector: OverrideSelector
  readonly parts: readonly PartChange[]
  readonly action: string
}

/** A change must come last even if a clock has moved backward. */
function nextStartMs({ changes, nowMs }: Log, selector: OverrideSelector): number {
  const previous = changes.findLast((each) => hasSelector(each, selector))
  return Math.max(nowMs, (previous?.startsAtMs ?? 0) + 1)
}

/** Returns a UUID for a further row of one action. */
function deriveId(actionId: string, index: number): string {
  const digits = hash('sha256', `${actionId} ${index}`)
  return digits.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*/, '$1-$2-$3-$4-$5')
}

/** Returns the statements of a change, and the override in its first part. */
function planChange(
  log: Log,
  operator: Operator,
  { selector, parts, action }: NewChange,
): { readonly override: OperatorOverride; readonly statements: readonly Statement[] } {
  const { entryId } = operator
  assert(entryId !== undefined, 'the registry gives each action an ID')
  const startsAtMs = nextStartMs(log, selector)
  const rows = parts.map(({ part, limits, endsAtMs, continued }, index) => {
    const { actor, reason = '' } = continued ?? operator
    return {
      id: index === 0 ? entryId : deriveId(entryId, index),
      ...selector,
      part,
      limits,
      actor,
      reason,
      startsAtMs,
      endsAtMs: Math.max(startsAtMs, endsAtMs),
    }
  })
  const [override] = rows
  assert(override !== undefined, 'a change has a part')
  const audit = auditStatement(operator, {
    kind: 'override',
    name: describeSelector(selector),
    action,
  })
  return { override, statements: [...rows.map(appendStatement), audit] }
}

async function append(call: OperationCall, state: State, next: NewChange): Promise<OverrideChange> {
  const { override, statements } = planChange(state, call.operator, next)
  const written = await onReachable(state.databases, (database) =>
    database.transaction(OVERRIDE_TIMEOUT, (tx) => tx.queryAll(statements)),
  ).finally(() => {
    for (const each of call.running ?? []) each.overrideWatcher.wake()
  })
  return { override, notes: describeMissed(call, written) }
}

/** Returns the results of the databases on which `work` succeeded. It fails only if there are none. */
async function onReachable<T>(
  databases: readonly Database[],
  work: (database: Database) => Promise<T>,
): Promise<T[]> {
  const all = databases.map(work)
  const results = (await Promise.allSettled(all)).flatMap((each) =>
    each.status === 'fulfilled' ? [each.value] : [],
  )
  return results.length > 0 ? results : Promise.all(all)
}

function describeMissed({ databases, work }: OperationCall, reached: readonly unknown[]): string[] {
  if (reached.length === databases.length) return []
  return [
    `Only ${reached.length} of the ${databases.length} shards of ${work.name} responded. Instances combine the overrides of all shards that they can reach.`,
  ]
}

function readSelector(parameters: Parameters): OverrideSelector {
  const [tenant = '', caller = ''] = ['tenant', 'caller'].map((name) => {
    const value = parameters.optionalText(name)
    // An unset shell variable must not widen the override to everyone.
    if (value?.trim() === '') throw usage(`the ${name} is empty. To select all, leave it out`)
    return value
  })

  return {
    target: parameters.text('target'),
    tenant,
    caller: isAddress(caller) ? clientKey(caller) : caller,
  }
}

function isAddress(text: string): boolean {
  return !text.includes('/') && parseAddressRange(text) !== undefined
}

function findTarget(
  { work, parameters }: OperationCall,
  selector: OverrideSelector,
): OverrideTarget {
  const targets = listOverrideTargets(work)
  const { subscriptionNames = targets.map(({ name }) => name), callers: known = [] } =
    work.otherTargets?.() ?? {}
  const target = targets.find(({ name }) => name === selector.target)
  if (target === undefined) {
    // The map and the dead letters name a subscription after its edge.
    const [, producer, consumer, event = ''] = /^(\w+)>(\w+):?(\w+)?$/.exec(selector.target) ?? []
    const meant = subscriptionNames.filter((name) =>
      name.startsWith(`${consumer}<${producer}.${event}`),
    )
    const names = meant.length > 0 ? meant : targets.map(({ name }) => name)
    throw usage(`unknown target '${selector.target}'. Use one of: ${names.join(', ')}`)
  }
  if (target.refusal !== undefined)
    throw usage(`${target.name} cannot be overridden: ${target.refusal}`)
  for (const filter of ['tenant', 'caller'] as const)
    if (selector[filter] !== '' && !target.filters.includes(filter))
      throw usage(`${target.name} cannot be overridden for one ${filter}`)
  const caller = parameters.optionalText('caller') ?? 'public'
  const callers = ['public', ...known]
  if (callers.includes(caller) || isAddress(caller)) return target
  throw usage(`unknown caller '${caller}'. Use an IP address, or one of: ${callers.join(', ')}`)
}

function readLimits(parameters: Parameters, { name, kind, declared }: Target): OverrideLimits {
  const limits = {
    concurrency: parameters.number('concurrency', 1, 100_000),
    rate: parameters.number('rate', 0.001, 1_000_000),
    attempts: parameters.number('attempts', 1, 100),
    deadlineMs: readDuration(parameters, 'deadline'),
  }
  const pause = parameters.flag('pause') === true
  if (pause === Object.values(limits).some((value) => value !== undefined))
    throw usage(
      'an override either pauses, or sets any of concurrency, rate, attempts and deadline',
    )
  for (const key of ['concurrency', 'rate', 'attempts', 'deadlineMs'] as const) {
    const [value, max] = [limits[key], declared[key]]
    if (value === undefined) continue
    const text = describeLimits({ target: name, limits: { [key]: value } })
    if (key !== 'rate' && !Number.isInteger(value)) throw usage(`${text} is not a whole number`)
    if (max === undefined && kind === 'calls')
      throw usage(
        `${name} has a command without an idempotency key, whose effect a shorter deadline could repeat`,
      )
    if (max === undefined) throw usage(`${text} applies only to calls, and not to ${name}`)
    if (value > max)
      throw usage(
        `${text} is above the ${max} that ${toDeclaredName(name)} declares. An override can only tighten`,
        'Nothing was changed. To allow more, raise the limit in your code and deploy it.',
      )
  }
  return pause ? { pause } : limits
}

function readDuration(parameters: Parameters, name: string): number | undefined {
  const text = parameters.optionalText(name)
  if (text === undefined) return undefined
  return Math.round(parseDurationArgument(`the parameter '${name}'`, text)) || 1
}

function usage(
  detail: string,
  fix = 'Nothing was changed. `holdfast overrides targets` lists what can be overridden.',
): HoldfastError {
  return new HoldfastError('HF_USAGE', { detail, fix })
}
