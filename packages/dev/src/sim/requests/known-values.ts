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
  /** 0 for seed data. */
  readonly stepId: number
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
/** Of the values with one name and entity, the first few and the latest are kept. */
const GROUP_SIZE_MAX = 24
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
    .filter((each) => /^(?!(?:my|me|mine|own|admin)$)\w/.test(each))
  return toSingular(place < 0 && literals[0] === service ? service : (literals.at(-1) ?? service))
}

type Label = Pick<KnownValue, 'name' | 'entity' | 'isKey'>

/** Returns the tests for a value that fits a field, from the closest kind of match to the loosest. */
function listNameRules(field: string, entity: string): readonly ((each: Label) => boolean)[] {
  const name = toSingular(field)
  const full = name === 'id' ? `${entity}_id` : name
  const endsWith = (end: string): boolean => `_${full}`.endsWith(`_${end}`)
  return [
    (each) =>
      each.name === full ||
      `${each.entity}_${each.name}` === full ||
      (each.isKey && each.entity === full),
    (each) =>
      endsWith(`${each.entity}_${each.name}`) ||
      (each.name === 'id' ? `${each.entity}_id`.endsWith(`_${full}`) : endsWith(each.name)),
    (each) => each.isKey && (endsWith(each.entity) || endsWith(`${each.entity}_id`)),
    (each) => each.name === name,
  ]
}

/** Returns those of the values that an endpoint's field is surely meant for. */
export function selectForField(
  values: readonly KnownValue[],
  endpoint: Endpoint,
  field: string,
): readonly KnownValue[] {
  const rules = listNameRules(field, entityOf(endpoint, field)).slice(0, namesId(field) ? 2 : 3)
  return rules.map((rule) => values.filter(rule)).find((found) => found.length > 0) ?? []
}

/** The known values of one run. */
export class KnownValues {
  readonly #groups = new Map<string, { readonly label: Label; values: KnownValue[] }>()

  /** How an input refers to a text. A reference to the first step that had it needs the fewest others. */
  readonly #origins = new Map<unknown, string | number>()

  constructor(seedData: Snapshot) {
    for (const [table, { rows, key }] of seedData) {
      if (/migration|sequelize_?meta/i.test(table)) continue
      for (const row of rows.slice(0, SEED_ROWS_MAX)) {
        const shared = { entity: toEntity(table), source: { user: undefined, stepId: 0 } }
        for (const [path, value] of listLeaves(row)) {
          this.#add(path, { ...shared, value, input: value, isKey: key.includes(fieldOf(path)) })
          this.#noteOrigin(value, value)
        }
      }
    }
  }

  /** Adds the values of a successful step, and returns them. `output` is what its references can refer to. */
  addStep(
    { id, endpoint, user, input }: Step,
    sent: unknown,
    output: unknown,
  ): readonly KnownValue[] {
    const source = { user, stepId: id }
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
    // A query mostly repeats what is known, and its user need not be the owner.
    const old = new Set(this.filter(() => endpoint.isQuery).map(({ value }) => value))
    const leaves = listLeaves(output).filter(
      ([path], index) => index < VALUES_PER_STEP_MAX || namesId(fieldOf(path)),
    )
    for (const [path, value] of leaves.slice(0, 2 * VALUES_PER_STEP_MAX)) {
      const name = toSingular(fieldOf(path))
      if (old.has(value)) continue
      const parent = fieldOf(path.slice(1, -1))
      const entity = /^(?:data|items|results?|)$/.test(parent)
        ? entityOf(endpoint, '')
        : toEntity(parent)
      const reference = inputs.get(value) ?? this.#origins.get(value) ?? formatReference(id, path)
      this.#noteOrigin(value, reference)
      this.#add(path, {
        entity,
        value,
        input: reference,
        isKey: namesId(name) || inputs.has(value),
        source,
      })
    }
    return this.filter((each) => each.source === source)
  }

  /** Forgets the key of a row that is gone. */
  forget(table: string, key: unknown): void {
    const entity = toEntity(table)
    for (const group of this.#groups.values()) {
      // The same number is the key of a row in many tables.
      const isMeant =
        !/^\d+$/.test(String(key)) ||
        group.label.name === `${entity}_id` ||
        (group.label.entity === entity && group.label.name === 'id')
      if (isMeant) group.values = group.values.filter(({ value }) => value !== key)
    }
  }

  /** Returns the values whose names fit a field, from the closest kind of match that has any. */
  findByName(
    field: string,
    entity: string,
    fits: (value: unknown) => boolean,
  ): readonly KnownValue[] {
    for (const rule of listNameRules(field, entity)) {
      const found = this.filter(({ value }) => fits(value), rule)
      if (found.length > 0) return found
    }
    return []
  }

  /** Returns the values that satisfy both conditions, oldest first. */
  filter(
    isWanted: (value: KnownValue) => boolean,
    hasName: (label: Label) => boolean = () => true,
  ): readonly KnownValue[] {
    return [...this.#groups.values()]
      .flatMap(({ label, values }) => (hasName(label) ? values.filter(isWanted) : []))
      .toSorted((one, other) => one.source.stepId - other.source.stepId)
  }

  /** An equal number may be the ID of something else. */
  #noteOrigin(value: string | number, input: string | number): void {
    if (/\D/.test(String(value)) && !this.#origins.has(value)) this.#origins.set(value, input)
  }

  #add(path: Path, known: Omit<KnownValue, 'name'>): void {
    if (String(known.value).length > TEXT_CHARS_MAX) return
    const value = { ...known, name: toSingular(fieldOf(path)) }
    const key = `${value.entity} ${value.name} ${value.isKey}`
    const group = this.#groups.get(key) ?? { label: value, values: [] }
    this.#groups.set(key, group)
    if (group.values.push(value) > GROUP_SIZE_MAX) group.values.splice(SEED_ROWS_MAX, 1)
  }
}

/** Returns `order` for the table `shop.orders`. */
export function toEntity(table: string): string {
  return toSingular(table.split('.').at(-1) ?? '')
}
