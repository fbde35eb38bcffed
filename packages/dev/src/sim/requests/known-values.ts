/**
 * The values that later requests can use: those in seed data, earlier inputs, responses and new rows.
 *
 * Fields are matched with values by name, as RESTler matches consumers with producers (Atlidakis et
 * al., ICSE 2019).
 */
import { namesId, toSingular } from '../checks/data/names.ts'
import type { Snapshot } from '../checks/data/snapshot.ts'
import { fieldOf, listLeaves, type Path } from './json-leaves.ts'
import { type Endpoint, formatReference, type Step } from './step.ts'

/** The seed row or the step that values come from. Values with one source belong together. */
export interface Source {
  readonly user: string | undefined
}

/** A value that exists in the system. */
export interface KnownValue {
  /** Its field or column, in the singular. */
  readonly name: string
  /** What it is a part of, such as `order`. */
  readonly entity: string
  readonly value: string | number
  /** What an input contains in order to use it: the value, or a reference. */
  readonly input: string | number
  readonly isKey: boolean
  readonly source: Source
}

/** Few rows of a table are used, so that requests collide. */
const SEED_ROWS_MAX = 8
const VALUES_PER_STEP_MAX = 100
const TEXT_CHARS_MAX = 500

/** Returns the entity that a field such as `id` belongs to: `order` for `GET /orders/:id`. */
export function entityOf(
  { route, service }: Pick<Endpoint, 'route' | 'service'>,
  field: string,
): string {
  const segments = route.split('/').slice(1)
  const place = segments.findIndex((each) => each === `:${field}` || each === `{${field}}`)
  const literals = segments
    .slice(0, place < 0 ? undefined : place)
    .filter((each) => /^\w/.test(each))
  return toSingular(place < 0 && literals[0] === service ? service : (literals.at(-1) ?? service))
}

/** The known values of one run, oldest first. */
export class KnownValues {
  readonly #values: KnownValue[] = []

  constructor(seedData: Snapshot) {
    for (const [table, { rows, key }] of seedData) {
      if (/migration|sequelize_?meta/i.test(table)) continue
      for (const row of rows.slice(0, SEED_ROWS_MAX)) {
        const shared = { entity: toEntity(table), source: { user: undefined } }
        for (const [path, value] of listLeaves(row))
          this.#add(path, { ...shared, value, input: value, isKey: key.includes(fieldOf(path)) })
      }
    }
  }

  /** Adds the values of a successful step. `output` is what its references can refer to. */
  addStep({ id, endpoint, user, input }: Step, sent: unknown, output: unknown): void {
    const source = { user }
    const written = new Map(listLeaves(input).map(([path, value]) => [path.join(), value]))
    const inputs = new Map<unknown, string | number>()
    for (const [path, value] of endpoint.isQuery ? [] : listLeaves(sent)) {
      const own = written.get(path.join()) ?? value
      if (typeof value === 'string') inputs.set(value, own)
      this.#add(path, {
        entity: entityOf(endpoint, fieldOf(path)),
        value,
        input: own,
        isKey: false,
        source,
      })
    }
    for (const [path, value] of listLeaves(output).slice(0, VALUES_PER_STEP_MAX)) {
      const name = toSingular(fieldOf(path))
      // A query mostly repeats what is known, and its user need not be the owner.
      if (
        endpoint.isQuery &&
        this.#values.some((each) => each.name === name && each.value === value)
      )
        continue
      const parent = fieldOf(path.slice(1, -1))
      const entity = /^(?:data|items|results?|)$/.test(parent)
        ? entityOf(endpoint, '')
        : toEntity(parent)
      const reference = inputs.get(value) ?? formatReference(id, path)
      this.#add(path, {
        entity,
        value,
        input: reference,
        isKey: namesId(name) || inputs.has(value),
        source,
      })
    }
  }

  /** Returns the values whose names fit a field, from the closest kind of match that has any. */
  findByName(
    field: string,
    entity: string,
    fits: (value: unknown) => boolean,
  ): readonly KnownValue[] {
    const name = toSingular(field)
    const full = name === 'id' ? `${entity}_id` : name
    const endsWith = (end: string): boolean => `_${full}`.endsWith(`_${end}`)
    const rules: readonly ((each: KnownValue) => boolean)[] = [
      (each) =>
        each.name === full ||
        `${each.entity}_${each.name}` === full ||
        (each.isKey && each.entity === full),
      (each) =>
        endsWith(`${each.entity}_${each.name}`) ||
        (each.name === 'id' ? `${each.entity}_id`.endsWith(`_${full}`) : endsWith(each.name)) ||
        (each.isKey && (endsWith(each.entity) || endsWith(`${each.entity}_id`))),
      (each) => each.name === name,
    ]
    const fitting = this.#values.filter(({ value }) => fits(value))
    return rules.map((rule) => fitting.filter(rule)).find((found) => found.length > 0) ?? []
  }

  /** Returns the values that satisfy a condition. */
  filter(isWanted: (value: KnownValue) => boolean): readonly KnownValue[] {
    return this.#values.filter(isWanted)
  }

  #add(path: Path, known: Omit<KnownValue, 'name'>): void {
    if (String(known.value).length <= TEXT_CHARS_MAX)
      this.#values.push({ ...known, name: toSingular(fieldOf(path)) })
  }
}

function toEntity(table: string): string {
  return toSingular(table.split('.').at(-1) ?? '')
}
