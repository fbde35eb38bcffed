/**
 * Reads what the descendants of a run have left in effect.
 *
 * The run's own journal cannot tell. Its compensation of a step ends once the children have stopped, although a
 * completed job is never undone, and a child workflow undoes only the steps that have a compensation.
 */
import { type Effect, JOB_EFFECT_SQL } from '../jobs/effects.ts'
import { CHILD_STATE_SQL, CHILD_STATES } from '../../jobs/tables.ts'
import { ON_COMPENSATED } from '../../workflows/journal.ts'
import { MEMORY_BYTES_SQL } from '../../workflows/journal-size.ts'
import type { Entry } from '../../workflows/states.ts'
import { type ChildEffects, effectsOf } from './step-effects.ts'
import { selectArchive, toOutline } from '../../workflows/stored-journal.ts'
import type { Query } from '../../workflows/tree.ts'

/** What the children of some steps have left. */
export interface TreeEffects {
  readonly steps: readonly ChildEffects[]
  /** The effects of the parts of each child, by the ID of its row. */
  readonly byChild: ReadonlyMap<string, readonly Effect[]>
}

/** Bounds one reading. The steps of a level share `rows` for each of `CHILD_STATES`. */
const LIMITS = { rows: 2_000, journals: 2_000, journalChars: 16 * 1024 * 1024 }

const PAGE_JOURNALS = 50

interface ChildRow extends Readonly<Record<'key' | 'name' | 'tenant' | 'id', string>> {
  readonly isRun: boolean
  /** For a run, this applies only if its journal is not read. */
  readonly effect: Effect
}

/**
 * Selects each `ChildRow`, the completed ones last. $1 has the keys of the steps, as JSON. $2 bounds the rows of each
 * step and state.
 */
const SELECT_CHILDREN = `
  select step_key as key, child.*
  from json_array_elements_text($1::text::json) as step_key,
    generate_series(${CHILD_STATES.open}, ${CHILD_STATES.failed}) as state,
    lateral (
      select name, tenant, id::text, run_id is not null as "isRun",
        case
          when run_id is null then ${JOB_EFFECT_SQL}
          when state = ${CHILD_STATES.completed} then 'stands'
          else 'unknown'
        end as effect
      from hf.job as job
      where parent is not null
        and parent->>'key' = step_key
        and ${CHILD_STATE_SQL} = state
      order by enqueued_at
      limit $2::int
    ) as child
  order by state = ${CHILD_STATES.completed}`

/** Selects the journals of the runs whose primary keys are in the JSON array $1, unless they are very large. */
const SELECT_JOURNALS = `
  select run.*
  from json_array_elements($1::text::json) as given(path), lateral (
    select id::text, checkpoint::text, ${selectArchive('job.id')} as archive
    from hf.job as job
    where (name, tenant, id) = (path->>0, path->>1, (path->>2)::uuid)
      and ${MEMORY_BYTES_SQL} < ${LIMITS.journalChars}
    limit 1
  ) as run`

type JournalRow = { readonly id: string } & Readonly<
  Record<'checkpoint' | 'archive', string | null>
>

/** The steps of a child's current cycle. Those of an earlier cycle are never undone. */
interface ChildRun {
  readonly entries: readonly Entry[]
  readonly hasEarlierCycle: boolean
}

/** Reads the descendants of these steps, one level at a time. @throws HF_DB_* (effect none) */
export function readChildEffects(query: Query, entries: readonly Entry[]): Promise<TreeEffects> {
  return new EffectReader(query).readLevel(entries)
}

class EffectReader {
  readonly #query: Query
  #journals = 0
  #journalChars = 0

  constructor(query: Query) {
    this.#query = query
  }

  async readLevel(entries: readonly Entry[]): Promise<TreeEffects> {
    const parents = entries.flatMap(({ children }) => children ?? []).slice(0, LIMITS.rows)
    if (parents.length === 0) return { steps: [], byChild: new Map() }
    const { rows } = await this.#query<ChildRow>(SELECT_CHILDREN, [
      JSON.stringify(parents.map(({ key }) => key)),
      Math.floor(LIMITS.rows / parents.length),
    ])
    const runs = await this.#readRuns(rows.filter(({ isRun }) => isRun))
    const below = await this.readLevel([...runs.values()].flatMap((run) => run.entries))
    const byChild = new Map(
      rows.map(({ id, effect }) => {
        const run = runs.get(id)
        return [id, run === undefined ? [effect] : effectsOfRun(run, below)]
      }),
    )
    const byStep = Map.groupBy(rows, ({ key }) => key)
    const steps = parents.map(({ key, started }) => {
      const children = byStep.get(key) ?? []
      const effects = new Set(children.flatMap(({ id }) => byChild.get(id) ?? []))
      return { key, effects: [...effects], isComplete: children.length >= started }
    })
    return { steps, byChild }
  }

  /** Returns the runs by the IDs of their rows, as far as `LIMITS` allow. */
  async #readRuns(children: readonly ChildRow[]): Promise<Map<string, ChildRun>> {
    const runs = new Map<string, ChildRun>()
    for (let start = 0; start < children.length && this.#hasRoom; start += PAGE_JOURNALS) {
      const page = children.slice(start, start + PAGE_JOURNALS)
      const keys = JSON.stringify(page.map(({ name, tenant, id }) => [name, tenant, id]))
      const { rows } = await this.#query<JournalRow>(SELECT_JOURNALS, [keys])
      for (const { id, checkpoint, archive } of rows) {
        this.#journals += 1
        this.#journalChars += (checkpoint?.length ?? 0) + (archive?.length ?? 0)
        const { entries, header } = toOutline(checkpoint, archive)
        runs.set(id, { entries, hasEarlierCycle: header.cycle > 0 })
      }
    }
    return runs
  }

  get #hasRoom(): boolean {
    return this.#journals < LIMITS.journals && this.#journalChars < LIMITS.journalChars
  }
}

function effectsOfRun({ entries, hasEarlierCycle }: ChildRun, below: TreeEffects): Effect[] {
  const effects = entries
    .filter(({ name }) => name !== ON_COMPENSATED)
    .flatMap((entry) => effectsOf(entry, below.steps))
  return hasEarlierCycle ? [...effects, 'stands'] : effects
}
