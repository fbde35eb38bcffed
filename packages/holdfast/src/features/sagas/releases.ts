/**
 * Decides which release may run which saga, so that releases can run side by side.
 *
 * Each release registers an outline of its sagas: the version of the state and a signature of each
 * step. A saga's row names the outline that last ran it.
 *
 * Invariants:
 *   V1. A release never runs a saga that has started a step which the release lacks or has changed,
 *       or that would miss a step (A3 in `takeover.ts`).
 *   V2. A release refuses to start if V1 would strand a saga that is not paused. The exceptions are
 *       a release that is live or ran more recently than the saga's own, and a rollback to the
 *       previous release.
 *   V3. While a release is live, its sagas are taken over only by newer releases that have all of
 *       its steps, or under V4.
 *   V4. While a newer release is being deployed, the older one does not begin a step that the newer
 *       one lacks or has changed. It hands the saga over, because V2 is checked only at startup.
 */
import { createHash } from 'node:crypto'
import {
  type Database,
  findLatestMigrationMs,
  isHeldSql,
  isOwnedSql,
  type MigrateResult,
} from '../../db/index.ts'
import { HoldfastError, isHoldfastError } from '../../base/errors/index.ts'
import { childrenOf, type EdgeOperation, type Saga, type SagaStep } from '../../model/index.ts'
import { describeShape } from '../../model/serialization/index.ts'
import { STEPS_SQL, withArchived, withoutArchived } from './archive.ts'
import { hasStarted, type Progress } from './progress.ts'
import { adaptProgress, type Signatures, type Takeover } from './takeover.ts'
import { loadState } from './values.ts'

/** The parts of a saga's declaration that its stored progress depends on. */
interface Outline {
  readonly version: number
  readonly steps: Signatures
}

/** An outline and its hash. */
export interface Definition {
  readonly name: string
  readonly hash: string
  readonly outline: Outline
}

/** A definition that some release has registered. */
export interface Registered extends Definition {
  readonly firstSeenMs: number
  readonly liveSinceMs: number
  readonly lastRanMs: number
  readonly isLive: boolean
}

/** Begins the stuck reason of a saga that V1 or its state keeps a release from running. */
export const CANNOT_CONTINUE = 'This release cannot continue the saga: '

/** How often a release confirms that it is live. */
export const HEARTBEAT_MS = 10_000

/** True for a row of `hf.saga_definition` whose release is live. */
export const DEFINITION_LIVE_SQL = `last_seen_at > now() - interval '30 seconds'`

const SELECT_REGISTERED = `
  select name, hash, outline, ${DEFINITION_LIVE_SQL} as "isLive",
    (extract(epoch from first_seen_at) * 1000)::float8 as "firstSeenMs",
    (extract(epoch from live_since) * 1000)::float8 as "liveSinceMs",
    (extract(epoch from last_ran_at) * 1000)::float8 as "lastRanMs"
  from hf.saga_definition`

/** The number of sagas per outdated definition that are validated at startup. */
const SAMPLE_SIZE = 1_000

/** The check reads every unfinished saga of an outdated definition. */
const CHECK_TIMEOUT = { timeoutMs: 60_000 }

const definitions = new WeakMap<Saga, Definition>()

/** Returns the definition of a declared saga. */
export function definitionOf(saga: Saga): Definition {
  const known = definitions.get(saga)
  if (known !== undefined) return known
  const signatures = signaturesOf(saga.steps, undefined)
  const outline = { version: saga.version, steps: Object.fromEntries(signatures) }
  const schema = describeSchema(saga) ?? describeShape(saga.state)
  const definition = { name: saga.name, hash: hashOf([outline, schema]), outline }
  definitions.set(saga, definition)
  return definition
}

function signaturesOf(steps: readonly SagaStep[], parent: string | undefined): [string, string][] {
  return steps.flatMap((step) => {
    const parts: string[] = [step.kind]
    if (step.kind === 'call') parts.push(nameOf(step.operation))
    if (step.kind === 'call' && step.compensation !== undefined)
      parts.push(`compensated by ${nameOf(step.compensation.operation)}`)
    if ((step.kind === 'local' || step.kind === 'run') && step.compensation !== undefined)
      parts.push('with a compensation')
    if ('child' in step) parts.push('steps' in step.child ? 'saga' : 'job', step.child.name)
    if (parent !== undefined) parts.push(`in '${parent}'`)
    parts.push(`(${step.phase})`)
    return [[step.name, parts.join(' ')], ...signaturesOf(childrenOf(step), step.name)]
  })
}

/** Returns true if a step with this signature is the pivot. */
export function isPivotSignature(signature: string | undefined): boolean {
  return signature?.endsWith('(pivot)') === true
}

/**
 * Returns the state's JSON Schema if its library provides one. With it in the hash, an older
 * release does not claim a saga with fields that it does not know (V3).
 */
function describeSchema({ state }: Saga): unknown {
  const converter: unknown = Reflect.get(state['~standard'], 'jsonSchema')
  const convert: unknown = Reflect.get(Object(converter), 'input')
  if (typeof convert !== 'function') return undefined
  try {
    const libraryOptions = { unrepresentable: 'any' }
    const schema: unknown = convert.call(converter, { target: 'draft-2020-12', libraryOptions })
    // A default can be computed, and then differs between processes.
    return JSON.stringify(schema, (key, value: unknown) => (key === 'default' ? true : value))
  } catch {
    return undefined
  }
}

/** Returns the definition that stands for the set of sagas that a release declares. */
export function definitionOfSet(sagas: readonly Saga[]): Definition {
  const hash = hashOf(sagas.map(({ name }) => name).toSorted())
  return { name: '', hash, outline: { version: 0, steps: {} } }
}

function hashOf(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 16)
}

/** Returns the steps of `stored` that `current` lacks or has changed. */
function findChangedSteps(stored: Outline, current: Outline): readonly string[] {
  return Object.keys(stored.steps).filter((name) => stored.steps[name] !== current.steps[name])
}

function describeChange(name: string, stored: Outline, current: Outline): string {
  return Object.hasOwn(current.steps, name)
    ? `step '${name}' was changed from "${stored.steps[name]}" to "${current.steps[name]}"`
    : `step '${name}' was removed or renamed`
}

/** A change that sagas of an earlier definition cannot continue on. */
export interface Incompatibility {
  /** Only sagas that have started this step are affected. If it is `undefined`, all of them are. */
  readonly step: string | undefined
  readonly problem: string
}

/** Compares an earlier definition with this release's saga of the same name, if it has one. */
export function findIncompatibilities(
  { outline: stored }: Definition,
  saga: Saga | undefined,
): readonly Incompatibility[] {
  if (saga === undefined) return [{ step: undefined, problem: 'this release does not declare it' }]
  const { version } = stored
  if (version !== saga.version && saga.upcast[version] === undefined)
    return [
      { step: undefined, problem: `this release has no upcaster for state version ${version}` },
    ]
  const { outline } = definitionOf(saga)
  return findChangedSteps(stored, outline).map((step) => ({
    step,
    problem: describeChange(step, stored, outline),
  }))
}

/** The columns of a saga that decide whether a release can continue it. */
export interface StoredSaga {
  readonly id: string
  readonly definition: string
  readonly progress: Progress
}

/** The release that is replacing this one (V4). */
export interface Successor {
  readonly hash: string
  /** The steps of this release that it lacks or has changed. */
  readonly retiredSteps: ReadonlySet<string>
}

/** The definitions of this release, and their relation to those of other releases. */
export class Release {
  readonly #database: Database
  readonly #sagas: readonly Saga[]
  /** The definitions of the sagas, and one that stands for their set. */
  readonly #own: readonly Definition[]
  #registered: readonly Registered[] = []

  constructor(database: Database, sagas: readonly Saga[]) {
    this.#database = database
    this.#sagas = sagas
    this.#own = [...sagas.map(definitionOf), definitionOfSet(sagas)]
  }

  /** The sagas' definitions in other releases, as of the last `load`. */
  get others(): readonly Registered[] {
    return this.#registered.filter(
      (other) => other.name !== '' && !this.#own.some((own) => isSame(own, other)),
    )
  }

  /** Checks V2, and changes nothing. @throws HF_SAGA_RELEASE_REFUSED */
  async check(migrated: Pick<MigrateResult, 'newer'>): Promise<void> {
    await this.load()
    const problems: string[] = []
    for (const other of this.others) {
      if (await this.#isExempt(other, migrated)) continue
      problems.push(...(await this.#findStranded(other)))
    }
    if (problems.length > 0)
      throw new HoldfastError('HF_SAGA_RELEASE_REFUSED', { detail: problems.join('; ') })
  }

  /** Checks V2 and registers this release. @throws HF_SAGA_RELEASE_REFUSED */
  async register(migrated: Pick<MigrateResult, 'newer'>): Promise<void> {
    await this.check(migrated)
    await this.heartbeat()
    for (const other of this.others) {
      const saga = this.#sagas.find(({ name }) => name === other.name)
      if (other.isLive && findIncompatibilities(other, saga).length > 0)
        await this.#announceTo(other)
    }
  }

  /** Makes the workers that are running sagas of another definition notice this release (V4). */
  async #announceTo({ name, hash }: Definition): Promise<void> {
    await this.#database.query(
      `update hf.saga set changes = changes + 1 where ctid = any(array(
         select ctid from hf.saga where name = $1 and definition = $2 and owner is not null
         for no key update skip locked)) and ${isHeldSql()}`,
      [name, hash],
    )
  }

  /** Marks this release as live. */
  async heartbeat(): Promise<void> {
    await this.#renew('select')
  }

  /** Does the work of `load` and `heartbeat` in one statement. */
  async loadWithHeartbeat(): Promise<void> {
    this.#registered = await this.#renew(SELECT_REGISTERED)
  }

  async #renew(select: string): Promise<readonly Registered[]> {
    const { rows } = await this.#database.query<Registered>(
      `with control as (
         insert into hf.saga_control (name) select name from unnest($1::text[]) as own(name)
         where name <> '' and name not in (select name from hf.saga_control)
         order by name on conflict do nothing),
       renewed as (
         insert into hf.saga_definition as known (name, hash, outline)
         select name, hash, outline::jsonb
         from unnest($1::text[], $2::text[], $3::text[]) as own(name, hash, outline) order by name
         on conflict (name, hash) do update set last_seen_at = clock_timestamp(), last_ran_at = clock_timestamp(),
           live_since = case when known.${DEFINITION_LIVE_SQL} then known.live_since else clock_timestamp() end)
       ${select}`,
      [
        this.#own.map(({ name }) => name),
        this.#own.map(({ hash }) => hash),
        this.#own.map(({ outline }) => JSON.stringify(outline)),
      ],
    )
    return rows
  }

  /**
   * Lets this release's heartbeat expire early. Another instance of the release renews it in time,
   * so its sagas move to other releases only if this was the last instance.
   */
  async retire(): Promise<void> {
    await this.#database.query(
      `update hf.saga_definition set last_seen_at = least(last_seen_at, now() - interval '15 seconds'),
         last_ran_at = clock_timestamp()
       where (name, hash) in (select * from unnest($1::text[], $2::text[]))`,
      [this.#own.map(({ name }) => name), this.#own.map(({ hash }) => hash)],
    )
  }

  /** Returns the definitions whose sagas this release runs even while they are live (V3). */
  supersedes(saga: Saga): readonly string[] {
    const { hash, outline } = definitionOf(saga)
    const older = this.#registered.filter(
      (other) =>
        other.name === saga.name &&
        other.firstSeenMs < this.#firstSeenMs(saga.name) &&
        findChangedSteps(other.outline, outline).length === 0,
    )
    return [hash, ...older.map((other) => other.hash)]
  }

  /** Compares this release with the definition that last ran a saga. */
  async takeOver(saga: Saga, { id, definition: hash, progress }: StoredSaga): Promise<Takeover> {
    const { outline, hash: ownHash } = definitionOf(saga)
    const isNew = progress.steps.length === 0 && progress.archive === undefined
    if (hash === ownHash || isNew) return { progress }
    const stored = (await this.#find(saga, hash))?.outline
    if (stored === undefined)
      return { problem: `its definition ${hash} is not in hf.saga_definition` }
    const changed = findChangedSteps(stored, outline)
    const started = changed.find((name) => hasStarted(progress, name))
    if (started !== undefined) return { problem: describeChange(started, stored, outline) }
    const all = await withArchived(this.#database, { name: saga.name, id }, progress)
    const takeover = adaptProgress(all, {
      stored: stored.steps,
      current: outline.steps,
      steps: saga.steps,
    })
    if (takeover.problem !== undefined) return takeover
    return { progress: withoutArchived(takeover.progress, all, progress) }
  }

  /** Returns the definition `hash` if it is newer than this release and can continue the saga. */
  async findSuccessor(
    saga: Saga,
    hash: string | null,
    progress: Progress,
  ): Promise<Successor | undefined> {
    const own = definitionOf(saga)
    if (hash === null || hash === own.hash) return undefined
    const other = await this.#find(saga, hash)
    if (other === undefined || other.firstSeenMs < this.#firstSeenMs(saga.name)) return undefined
    const retired = findChangedSteps(own.outline, other.outline)
    if (other.outline.version < saga.version || retired.some((name) => hasStarted(progress, name)))
      return undefined
    return { hash, retiredSteps: new Set(retired) }
  }

  async #find({ name }: Saga, hash: string): Promise<Registered | undefined> {
    const find = (): Registered | undefined =>
      this.#registered.find((other) => isSame(other, { name, hash }))
    if (find() === undefined) await this.load()
    return find()
  }

  /** True if V2 does not apply to the sagas of another definition. Refusing a restart helps none of them. */
  async #isExempt(other: Registered, migrated: Pick<MigrateResult, 'newer'>): Promise<boolean> {
    const own = this.#findOwn(other.name)
    if (own === undefined) return false
    if (own.isLive || own.lastRanMs > other.lastRanMs) return true
    const later = this.others.filter(
      ({ name, lastRanMs }) => name === other.name && lastRanMs > own.lastRanMs,
    )
    if (later.length > 1) return false
    // A new release can have the same sagas as the previous one. Only a later migration shows that it is new.
    const migratedMs = await findLatestMigrationMs(this.#database, migrated)
    return migratedMs <= Math.max(own.lastRanMs, other.liveSinceMs)
  }

  /** The record of this release, as far as the named saga is concerned. */
  #findOwn(name: string): Registered | undefined {
    const own = this.#own.find((each) => each.name === name) ?? this.#own.at(-1)
    return this.#registered.find((other) => own && isSame(own, other))
  }

  #firstSeenMs(name: string): number {
    return this.#findOwn(name)?.firstSeenMs ?? Infinity
  }

  /** Reads the definitions of all releases. */
  async load(): Promise<void> {
    const { rows } = await this.#database.query<Registered>(SELECT_REGISTERED)
    this.#registered = rows
  }

  /** Describes the sagas of another definition that this release could not continue. */
  async #findStranded(other: Definition): Promise<readonly string[]> {
    const saga = this.#sagas.find(({ name }) => name === other.name)
    const count = async (condition: string, values: readonly unknown[], problem: string) => {
      const { rows } = await this.#database.query<{ count: number; example: string | null }>(
        `select count(*)::int, min(id) as example from hf.saga where ${UNFINISHED} and ${isOwnedSql()} and ${condition}`,
        [other.name, other.hash, ...values],
        CHECK_TIMEOUT,
      )
      const [{ count: found, example } = { count: 0, example: null }] = rows
      if (found === 0) return []
      return [
        `saga '${other.name}': ${problem} (unfinished sagas that need it: ${found}, such as '${example}')`,
      ]
    }
    const problems: string[] = []
    for (const { step, problem } of findIncompatibilities(other, saga)) {
      const [condition, values] = step === undefined ? ['true', []] : [HAS_STARTED, [step]]
      problems.push(...(await count(condition, values, problem)))
    }
    if (problems.length > 0 || saga === undefined) return problems
    return this.#checkSample(saga, other)
  }

  async #checkSample(saga: Saga, other: Definition): Promise<readonly string[]> {
    const { rows } = await this.#database.query<StoredSaga>(
      `select id, definition, progress from hf.saga
       where ${UNFINISHED} and ${isOwnedSql()} and stuck_reason is null limit ${SAMPLE_SIZE}`,
      [other.name, other.hash],
      CHECK_TIMEOUT,
    )
    for (const row of rows) {
      const { id, progress } = row
      const { problem } = await this.takeOver(saga, row)
      if (problem !== undefined) return [`saga '${saga.name}', ID '${id}': ${problem}`]
      try {
        await loadState(saga, progress)
      } catch (error) {
        if (!isHoldfastError(error)) throw error
        return [`saga '${saga.name}', ID '${id}': ${error.detail}`]
      }
    }
    return []
  }
}

function isSame(one: Omit<Definition, 'outline'>, other: Omit<Definition, 'outline'>): boolean {
  return one.name === other.name && one.hash === other.hash
}

// A completed child runs again if its parent is compensated.
const UNFINISHED = `name = $1 and definition = $2 and not is_paused
  and (expires_at is null or status = 'completed' and hf.is_parent_open(context->'parent') and not progress ? 'pivot')
  and not exists (select 1 from hf.saga_control where name = $1 and is_paused)`

const HAS_STARTED = `exists (
  select 1 from jsonb_array_elements(${STEPS_SQL}) as step
  where step->>'name' = $3 and step->>'status' <> 'skipped')`

function nameOf({ target, operation }: EdgeOperation): string {
  return `${target}.${operation.name}`
}
