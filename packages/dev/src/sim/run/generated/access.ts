/**
 * The access check: sends a user's request anonymously, as another user and as another tenant, just
 * before that user sends it.
 *
 * A row is a user's if it has their ID, or if their request created it and it names an owner.
 * The other users take no part in the workload, so nothing has been shared with them. This is the
 * test for broken object level authorization (OWASP API1:2023).
 */
import type { JsonObject } from '../../../map/index.ts'
import { formatChanges, formatValue, normalize } from '../../checks/data/compare.ts'
import { namesBookkeeping, namesId, toWords } from '../../checks/data/names.ts'
import { identifyRow, type RowChange, type Snapshot } from '../../checks/data/snapshot.ts'
import { fieldOf, listLeaves, mapLeaves } from '../../requests/json-leaves.ts'
import { renumberReferences, type Step, STEPS_MAX } from '../../requests/step.ts'
import { ADMIN, OUTSIDER, STRANGER } from '../../requests/users.ts'
import { type Experiment, type Finding, formatSent } from './experiment.ts'
import { type Baseline, playStep } from './explorer.ts'
import type { Player } from './player.ts'

const OWNER_COLUMN = /^(?:user|owner|customer|member|buyer|holder)(?:_?id)?$/
/** The author of a row is the only one to change it, but others in the same tenant may read it. */
const AUTHOR_COLUMN = /^(?:author|creator|created_by|seller)(?:_?id)?$/
const TENANT_COLUMN = /^(?:tenant|org|organization|workspace)(?:_?id)?$/

/** A related row was created by the owner's request, but nothing marks it as private. */
type Ownership = 'private' | 'related' | 'unrelated'

/** How often one operation is tried in a seed. */
const TRIES_MAX = 3

/** Runs the check, if the workload has users. */
export async function checkAccess(
  experiment: Experiment,
  baseline: readonly Baseline[],
): Promise<void> {
  const candidates = baseline.filter(({ step: { endpoint, user, signsIn }, reply, turn }) => {
    if (user === undefined || signsIn === true || reply.kind !== 'ok') return false
    if (endpoint.access === 'open' || experiment.allows('shared', endpoint.name)) return false
    return endpoint.isQuery || turn.changes.some(({ before }) => before !== undefined)
  })
  const tried = [...Map.groupBy(candidates, ({ step }) => step.endpoint.name).values()].flatMap(
    (own) => own.slice(-TRIES_MAX),
  )
  if (tried.length === 0) return
  const ended = await experiment.run(async (player) => {
    const finding = await new AccessCheck(experiment, player).run(baseline, tried)
    player.run.stop()
    return finding
  })
  if (ended?.value !== undefined) experiment.report(ended.value, ended.result)
}

class AccessCheck {
  readonly #experiment: Experiment
  readonly #player: Player
  /** The step that created each row, by table and primary key. */
  readonly #creators = new Map<string, Step>()
  #lastId = 2 * STEPS_MAX

  constructor(experiment: Experiment, player: Player) {
    this.#experiment = experiment
    this.#player = player
  }

  async run(
    baseline: readonly Baseline[],
    tried: readonly Baseline[],
  ): Promise<Finding | undefined> {
    const intruders = await this.#signIn(baseline.map(({ step }) => step))
    for (const original of baseline.slice(
      0,
      baseline.findLastIndex((each) => tried.includes(each)) + 1,
    )) {
      for (const user of tried.includes(original) ? intruders : []) {
        const attempt = await this.#play({ ...original.step, id: ++this.#lastId, user })
        this.#experiment.count('checks', 'access')
        const { access, isQuery } = original.step.endpoint
        // Without a declaration, a page that needs no credentials is taken to be public.
        if (user === undefined && access === 'undeclared' && isQuery && attempt.reply.kind === 'ok')
          break
        const finding = this.#judge(original, attempt)
        if (finding !== undefined) return finding
      }
      await this.#play(original.step)
    }
    return undefined
  }

  /** Registers the stranger in the same way as the first user. Returns who can repeat requests. */
  async #signIn(steps: readonly Step[]): Promise<readonly (string | undefined)[]> {
    const { sessions } = this.#player
    const first = steps.find(({ signsIn }) => signsIn)?.user
    const end = steps.findLastIndex(({ signsIn, user }) => signsIn === true && user === first)
    const own = steps
      .slice(0, end + 1)
      .filter(({ user, signsIn }) => user === undefined || (user === first && signsIn))
    const ids = new Map<number, number>()
    const isRenamed = own.some(
      ({ input }) => JSON.stringify(input) !== JSON.stringify(rename(input)),
    )
    for (const step of isRenamed ? own : []) {
      ids.set(step.id, ++this.#lastId)
      await this.#play({
        ...step,
        id: this.#lastId,
        user: STRANGER,
        input: rename(renumberReferences(step.input, ids)),
      })
    }
    const others = [OUTSIDER, STRANGER].filter((name) => {
      const session = sessions.get(name)
      return (
        session?.hasCredentials === true ||
        (first === undefined && session?.principal !== undefined)
      )
    })
    if (others.length === 0)
      this.#experiment.count(
        'notes',
        `access was checked only anonymously. Return a user named '${STRANGER}' from generate.setup`,
      )
    return [undefined, ...others]
  }

  async #play(step: Step): Promise<Baseline> {
    const played = await playStep(this.#player, step)
    for (const { table, before, after } of played.turn.changes)
      if (before === undefined && after !== undefined)
        this.#creators.set(keyOf(played.turn.after, table, after), step)
    return played
  }

  #judge(original: Baseline, attempt: Baseline): Finding | undefined {
    const { step, turn, reply } = attempt
    const { ignored, options } = this.#experiment
    const owner = original.step.user
    const classify = (table: string, row: JsonObject): Ownership => {
      const creator = this.#creators.get(keyOf(turn.before, table, row))
      if (
        options.allow?.data?.includes(table) !== true &&
        this.#isPrivate(row, creator, owner, step)
      )
        return 'private'
      return creator?.user === owner ? 'related' : 'unrelated'
    }
    const changed = turn.changes.filter(
      (each) =>
        each.before !== undefined &&
        classify(each.table, each.before) === 'private' &&
        isHarmful(each, ignored),
    )
    const read =
      step.endpoint.isQuery && reply.kind === 'ok' ? findDisclosedRow(attempt, classify) : undefined
    const table = changed[0]?.table ?? read?.table
    if (table === undefined) return undefined
    const intruder = describeIntruder(step.user)
    return {
      check: `${step.endpoint.name} keeps users apart`,
      detail: `${intruder} ${read === undefined ? 'changed' : 'read'} a row of ${table} that belongs to ${original.step.user}`,
      evidence: [
        'As the owner:',
        formatSent(original),
        `As ${intruder}:`,
        formatSent(attempt),
        ...(read === undefined
          ? formatChanges(changed)
          : [`${read.table} ${formatValue(read.row)}`]),
      ],
      allow: ['shared', step.endpoint.name],
      tables: [table],
      turn: { ...turn, sent: [original] },
    }
  }

  /** True if a row is the owner's, and the sender of `attempt` has no business with it. */
  #isPrivate(
    row: JsonObject,
    creator: Step | undefined,
    owner: string | undefined,
    attempt: Step,
  ): boolean {
    const { id, tenant } = this.#player.sessions.get(owner ?? '')?.principal ?? {}
    const columns = Object.entries(row).filter(([, value]) => value !== null)
    const has = (pattern: RegExp): boolean => columns.some(([name]) => pattern.test(toWords(name)))
    const holds = (wanted: unknown): boolean =>
      columns.some(
        ([name, value]) =>
          value === wanted && !/_by$|^author|^creator|^seller|^assign/.test(toWords(name)),
      )
    if (creator !== undefined && creator.user === attempt.user) return false
    if (creator?.user !== owner && !holds(id) && !holds(tenant)) return false
    const isColleague =
      tenant !== undefined &&
      tenant === this.#player.sessions.get(attempt.user ?? '')?.principal?.tenant
    if (isColleague) return has(OWNER_COLUMN) && holds(id)
    if (tenant !== undefined && (holds(tenant) || has(TENANT_COLUMN))) return true
    if (owner === ADMIN) return false
    return (
      holds(id) ||
      has(OWNER_COLUMN) ||
      creator?.signsIn === true ||
      (has(AUTHOR_COLUMN) && !attempt.endpoint.isQuery)
    )
  }
}

function describeIntruder(user: string | undefined): string {
  if (user === undefined) return 'an anonymous client'
  return user === OUTSIDER ? 'another tenant' : 'another user'
}

function keyOf(snapshot: Snapshot, table: string, row: JsonObject): string {
  return `${table} ${identifyRow(snapshot.get(table) ?? { key: [] }, row)}`
}

/** Changes the fields that identify a user. */
function rename(input: unknown): unknown {
  return mapLeaves(input, (value, path) =>
    typeof value === 'string' && /email|name|login/i.test(fieldOf(path)) ? `x${value}` : value,
  )
}

/** Others may rightly add to a number, as with a like or a payment. */
function isHarmful(
  { table, before = {}, after }: RowChange,
  ignored: ReadonlySet<string>,
): boolean {
  if (ignored.has(table)) return false
  if (after === undefined) return true
  return Object.entries(before).some(([column, old]) => {
    const now = after[column]
    if (namesBookkeeping(column) || ignored.has(`${table}.${column}`)) return false
    if (typeof old === 'number' && typeof now === 'number' && !namesId(column)) return now < old
    return JSON.stringify(normalize(old)) !== JSON.stringify(normalize(now))
  })
}

/** Finds a private row whose values are in a response, and could not have come from an unrelated row. */
function findDisclosedRow(
  { input, reply, turn }: Baseline,
  classify: (table: string, row: JsonObject) => Ownership,
): { readonly table: string; readonly row: JsonObject } | undefined {
  const asked = new Set(listLeaves(input).map(([, value]) => String(value)))
  const objects = [
    ...Map.groupBy(listLeaves(reply.body), ([path]) => path.slice(0, -1).join()).values(),
  ]
  const all = [...turn.before].flatMap(([table, { rows, key }]) =>
    rows.map((row) => ({ table, row, key })),
  )
  const { private: candidates = [], unrelated = [] } = Object.groupBy(all, ({ table, row }) =>
    classify(table, row),
  )
  const isElsewhere = (values: readonly unknown[]): boolean =>
    unrelated.some(({ row }) => values.every((value) => Object.values(row).includes(value)))
  return candidates.find(({ row, key }) =>
    objects.some((leaves) => {
      const isAsked = (column: string): boolean => asked.has(String(row[column]))
      const shown = listShownColumns(row, leaves)
      const matched = [...new Set([...shown, ...key.filter(isAsked)])]
      // One equal value can be a coincidence.
      return (
        matched.length >= 2 &&
        shown.some((column) => !isAsked(column) && isConfidential(row, column)) &&
        !isElsewhere(matched.map((column) => row[column]))
      )
    }),
  )
}

/** Lists the columns whose value is in a field with a matching name. */
function listShownColumns(
  row: JsonObject,
  leaves: ReturnType<typeof listLeaves>,
): readonly string[] {
  return Object.keys(row).filter((column) =>
    leaves.some(
      ([path, value]) =>
        String(value) === String(row[column]) &&
        `_${toWords(fieldOf(path))}`.endsWith(`_${toWords(column)}`),
    ),
  )
}

/** Zero is also what a response has when it finds nothing, and an account's name is usually public. */
function isConfidential(row: JsonObject, column: string): boolean {
  const isAccount = Object.keys(row).some((each) => /password/i.test(each))
  return row[column] !== 0 && (!isAccount || /email|password/i.test(column))
}
