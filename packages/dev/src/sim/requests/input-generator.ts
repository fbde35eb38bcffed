/**
 * Generates the inputs of requests.
 *
 * A schema does not say whether `orderId` names a new order or an existing one. The generator tries
 * a known value if one has a matching name, varies its choices after a request that had no effect,
 * and keeps the choices that worked.
 */
import { asObject, flatten, requiredIn, typesOf } from '../../codegen/index.ts'
import { asArray, type JsonObject } from '../../map/index.ts'
import { namesId, namesState, toWords } from '../checks/data/names.ts'
import type { Choices } from './choices.ts'
import { createValue, fits, isNumeric } from './fresh-values.ts'
import {
  entityOf,
  type KnownValue,
  type KnownValues,
  selectForField,
  type Source,
} from './known-values.ts'
import type { GenerateOptions } from './options.ts'
import { fieldOf, mapLeaves, type Path } from './json-leaves.ts'
import type { Endpoint } from './step.ts'
import { SECRET } from './recording.ts'

/** One scalar of an input, and how it was chosen. */
interface Field {
  readonly path: Path
  readonly schema: JsonObject
  readonly value: unknown
  readonly origin: 'fresh' | 'known' | 'focus' | 'amount' | 'other'
  readonly source?: Source | undefined
  /** What `value` stands for, if it is a reference. */
  readonly known?: string | number
}

/** A generated input. */
export interface Draft {
  readonly endpoint: Endpoint
  /** The input, with an index into `fields` in place of each scalar. */
  readonly shape: unknown
  readonly fields: readonly Field[]
  /** The indexes of the optional fields. */
  readonly optional: readonly unknown[]
}

/** Below this depth, only required parts are generated. Twice as deep, a recursive schema is cut off. */
const DEPTH_MAX = 4
const FIELDS_MAX = 500
const VARIANTS_MAX = 8
const VARIATIONS_MAX = 4
const AMOUNTS = [1, 1, 2, 2, 3, 5, 10, 100]

/** The probabilities of the choices of a value. They were tuned on the injected bugs. */
const CHANCE = {
  active: 0.9,
  example: 0.7,
  knownAfterFailure: 0.7,
  onlyMatch: 0.7,
  related: 0.7,
  created: 0.7,
  latest: 0.3,
  wholeBalance: 0.4,
  optionalInQuery: 0.2,
  optionalInCommand: 0.5,
  knownAgain: 0.95,
  knownAfterFresh: 0.4,
}

/** Returns the input that a draft describes. */
export function toInput({ shape, fields }: Draft): unknown {
  return mapLeaves(shape, (index) => fields[Number(index)]?.value)
}

/** Returns a draft without the optional fields that were chosen freely, and with the smallest amounts. */
export function simplify(draft: Draft): Draft {
  const fields = draft.fields.map((field, index) => {
    if (draft.optional.includes(index) && field.origin !== 'focus')
      return { ...field, value: undefined }
    return field.origin === 'amount' && fits(field.schema, 1) ? { ...field, value: 1 } : field
  })
  return { ...draft, fields }
}

/** Returns a draft for each value of a field that chooses what a request does, or else the draft itself. */
export function listVariants(draft: Draft): readonly Draft[] {
  const field = draft.fields.find(
    ({ path, schema }) => 'enum' in schema && namesState(fieldOf(path)),
  )
  if (field === undefined || draft.endpoint.isQuery) return [draft]
  return asArray(field.schema['enum'])
    .slice(0, VARIANTS_MAX)
    .map((value) => ({
      ...replace(draft, field, { ...field, value }),
      optional: draft.optional.filter((index) => index !== draft.fields.indexOf(field)),
    }))
}

/** Gives each field of a draft the value that has the same key in `source`, unless that was redacted. */
export function withValues(
  draft: Draft,
  source: unknown,
  keyOf: (path: readonly string[]) => string,
): Draft {
  const values = new Map<string, unknown>()
  mapLeaves(
    source,
    (value, path) => /^\[.*\]$/.test(String(value)) || values.set(keyOf(path), value),
  )
  const fields = draft.fields.map((field) => ({
    ...field,
    value: values.get(keyOf(field.path)) ?? field.value,
  }))
  return { ...draft, fields }
}

/** Lists the made-up fields that tell this request from another with the same content. */
export function listOwnIds(draft: Draft): readonly Field[] {
  const { keyOf } = draft.endpoint
  return draft.fields.filter((field) => {
    if (keyOf === undefined) return field.origin === 'fresh' && namesId(fieldOf(field.path))
    const changed = replace(draft, field, { ...field, value: 'other' })
    return !isKnown(field) && keyOf(toInput(draft)) !== keyOf(toInput(changed))
  })
}

function isKnown({ origin }: Field): boolean {
  return origin === 'known' || origin === 'focus'
}

function replace(draft: Draft, old: Field, field: Field): Draft {
  return { ...draft, fields: draft.fields.map((each) => (each === old ? field : each)) }
}

/** Generates the inputs of one workload. */
export class InputGenerator {
  readonly #random: Choices
  readonly #known: KnownValues
  readonly #custom: NonNullable<GenerateOptions['fields']>
  /** The probability that a field takes a known value, once a request with it has had an effect. */
  readonly #learned = new Map<string, number>()
  /** The endpoints whose last request had no effect. */
  readonly #failing = new Set<Endpoint>()
  /** The last number that was used for a made-up value. */
  ordinal = 0

  constructor(random: Choices, known: KnownValues, custom: GenerateOptions['fields'] = {}) {
    this.#random = random
    this.#known = known
    this.#custom = custom
  }

  /** Generates an input. With `isNew`, it uses known values only for IDs. A field takes a value of `focus` if one is meant for it. */
  create(
    endpoint: Endpoint,
    {
      isNew = false,
      focus = [],
    }: { readonly isNew?: boolean; readonly focus?: readonly KnownValue[] } = {},
  ): Draft {
    const random = this.#random
    const fields: Field[] = []
    const optional: unknown[] = []
    const build = (given: unknown, path: Path): unknown => {
      const schema = this.#chooseAlternative(endpoint, given)
      const types = typesOf(schema)
      const isCutOff = path.length > 2 * DEPTH_MAX || fields.length >= FIELDS_MAX
      if (isCutOff) return -1
      if (
        this.#findCustom(endpoint, path) !== undefined ||
        !types.some((each) => each === 'object' || each === 'array')
      ) {
        const field =
          this.#takeFocus(endpoint, { path, schema }, fields, focus) ??
          this.#choose(endpoint, { path, schema }, fields, isNew)
        return fields.push(field) - 1
      }
      if (types.includes('array')) {
        const items =
          'prefixItems' in schema ? asArray(schema['prefixItems']) : this.#chooseItems(schema, path)
        return items.map((each, index) => build(each, [...path, String(index)]))
      }
      const share = chanceOfOptional(endpoint, schema, path)
      const entries = Object.entries(asObject(schema['properties'])).flatMap(([name, each]) => {
        const isRequired =
          requiredIn(schema).includes(name) || this.#findCustom(endpoint, [name]) !== undefined
        if (asObject(each)['readOnly'] === true || !(isRequired || random.chance(share))) return []
        const part = build(each, [...path, name])
        if (!isRequired && !(share === 1 && endpoint.route.startsWith('POST '))) optional.push(part)
        return [[name, part]]
      })
      return Object.fromEntries(entries)
    }
    return { endpoint, shape: build(endpoint.schema, []), fields, optional }
  }

  /** Fills in the secrets of a recorded input for which the scenario has a generator. */
  fillSecrets(endpoint: Endpoint, input: unknown): unknown {
    return mapLeaves(input, (leaf, path) =>
      leaf === SECRET ? (this.#findCustom(endpoint, path)?.(this.#random) ?? leaf) : leaf,
    )
  }

  /** Returns a new request with the same content. */
  repeat(draft: Draft): Draft {
    const field = this.#random.pick(listOwnIds(draft))
    return field === undefined ? draft : replace(draft, field, this.#createFresh(field))
  }

  /** Returns a draft with new made-up values, which it adds to `aliases`. `translate` gives the other values. */
  refresh(
    draft: Draft,
    aliases: Map<unknown, unknown>,
    translate: (value: unknown) => unknown,
  ): Draft {
    const fields = draft.fields.map((field) => {
      if (field.value === undefined) return field
      if (field.origin !== 'fresh') return { ...field, value: translate(field.value) }
      const fresh = this.#createFresh(field)
      if (typeof field.value === 'string') aliases.set(field.value, fresh.value)
      return fresh
    })
    return { ...draft, fields }
  }

  /** Lists new requests in which two references have changed places, or one field differs. References come first. */
  listVariations(original: Draft): readonly Draft[] {
    const draft = this.repeat(original)
    const kept = draft.fields.filter(
      (each) => original.fields.includes(each) && each.value !== undefined,
    )
    const [one, other] = kept.filter(isKnown)
    const canSwap =
      one &&
      other &&
      one.value !== other.value &&
      JSON.stringify(one.schema) === JSON.stringify(other.schema)
    const swapped = canSwap
      ? [
          replace(replace(draft, one, { ...other, path: one.path }), other, {
            ...one,
            path: other.path,
          }),
        ]
      : []
    const rankOf = (field: Field): number =>
      isKnown(field) ? 0 : field.origin === 'amount' ? 1 : 2
    const varied = kept
      .toSorted((first, second) => rankOf(first) - rankOf(second))
      .map((field) => replace(draft, field, this.#chooseOther(draft, field)))
    return [...swapped, ...varied].slice(0, VARIATIONS_MAX)
  }

  #chooseOther({ endpoint, fields }: Draft, old: Field): Field {
    let field = old
    for (let guess = 0; guess < VARIATIONS_MAX && field.value === old.value; guess += 1)
      field = this.#choose(endpoint, old, fields, false)
    return field
  }

  /** Records whether a request had an effect or, for a query, succeeded. */
  learn(draft: Draft, hasWorked: boolean): void {
    if (!hasWorked) return void this.#failing.add(draft.endpoint)
    this.#failing.delete(draft.endpoint)
    const ownIds = listOwnIds(draft)
    for (const field of draft.fields) {
      const key = keyOfField(draft.endpoint, field.path)
      const share = isKnown(field) ? CHANCE.knownAgain : CHANCE.knownAfterFresh
      if (!this.#learned.has(key)) this.#learned.set(key, ownIds.includes(field) ? 0 : share)
    }
  }

  #chooseAlternative({ document }: Endpoint, given: unknown): JsonObject {
    let schema = flatten(document, given)
    for (let depth = 0; depth < DEPTH_MAX && ('anyOf' in schema || 'oneOf' in schema); depth += 1) {
      const { anyOf, oneOf, ...rest } = schema
      schema = flatten(document, { allOf: [rest, this.#random.pick(asArray(anyOf ?? oneOf))] })
    }
    return schema
  }

  #chooseItems(
    { items, minItems = 0, maxItems = FIELDS_MAX }: JsonObject,
    path: Path,
  ): readonly unknown[] {
    const wanted = path.length > DEPTH_MAX ? 0 : 1 + this.#random.integer(2)
    const length = Math.min(Math.max(wanted, Number(minItems)), Number(maxItems), FIELDS_MAX)
    return Array.from({ length }, () => items)
  }

  #findCustom(
    { name }: Endpoint,
    path: Path,
  ): NonNullable<GenerateOptions['fields']>[string] | undefined {
    const key = [`${name}.${fieldOf(path)}`, fieldOf(path)].find((each) =>
      Object.hasOwn(this.#custom, each),
    )
    return key === undefined ? undefined : this.#custom[key]
  }

  #takeFocus(
    endpoint: Endpoint,
    { path, schema }: Pick<Field, 'path' | 'schema'>,
    others: readonly Field[],
    focus: readonly KnownValue[],
  ): Field | undefined {
    const isOwnId = this.#learned.get(keyOfField(endpoint, path)) === 0
    if (isOwnId || this.#findCustom(endpoint, path) !== undefined) return undefined
    const known = selectForField(focus, endpoint, fieldOf(path)).find(
      ({ value, input }) =>
        canHold(endpoint, { path, schema }, value) &&
        !others.some((each) => each.value === input || each.known === value),
    )
    return (
      known && {
        path,
        schema,
        value: known.input,
        origin: 'focus',
        source: known.source,
        known: known.value,
      }
    )
  }

  #choose(
    endpoint: Endpoint,
    { path, schema }: Pick<Field, 'path' | 'schema'>,
    others: readonly Field[],
    isNew: boolean,
  ): Field {
    const random = this.#random
    const name = fieldOf(path)
    const other = (value: unknown): Field => ({ path, schema, value, origin: 'other' })
    const custom = this.#findCustom(endpoint, path)
    if (custom !== undefined) return other(custom(random))
    if ('const' in schema) return other(schema['const'])
    if (schema['type'] === 'null') return other(null)
    if (typesOf(schema).includes('boolean')) return other(this.#chooseFlag(name, isNew))
    if (/password/i.test(name)) return other(createValue(schema, name, 0))
    if ('enum' in schema) {
      const values = asArray(schema['enum'])
      const value = isNew ? findRole(values, { isAdmin: false }) : random.pick(values)
      const [known] = this.#known.filter((each) => each.isKey && each.value === value)
      return { path, schema, value, origin: 'known', source: known?.source }
    }
    const isInPath = isPathParameter(endpoint, name)
    const isReference = isInPath || namesId(name)
    if (isNumeric(schema) && !isReference)
      return {
        path,
        schema,
        value: this.#chooseAmount(endpoint, { path, schema }, others),
        origin: 'amount',
      }
    const known =
      isNew && !isReference
        ? undefined
        : this.#chooseKnown(endpoint, { path, schema, isInPath }, others)
    if (known !== undefined)
      return { path, schema, value: known.input, origin: 'known', source: known.source }
    const example = random.pick([
      ...asArray(schema['examples']),
      ...[schema['default'] ?? []].flat(),
    ])
    // An example may be the only sign of a constraint, but it cannot be unique.
    const usesExample = example !== undefined && !isReference && !/email|name/i.test(name)
    return usesExample && random.chance(CHANCE.example)
      ? other(example)
      : this.#createFresh({ path, schema })
  }

  /** What is not active usually takes part in nothing. */
  #chooseFlag(name: string, isNew: boolean): boolean {
    const enables = /(?:^|_)(?:active|enabled|available|approved)$/.test(toWords(name))
    return enables ? this.#random.chance(CHANCE.active) : !isNew && this.#random.chance(0.5)
  }

  #createFresh({ path, schema }: Pick<Field, 'path' | 'schema'>): Field {
    this.ordinal += 1
    return {
      path,
      schema,
      value: createValue(schema, fieldOf(path), this.ordinal),
      origin: 'fresh',
    }
  }

  #chooseKnown(
    endpoint: Endpoint,
    { path, schema, isInPath }: Pick<Field, 'path' | 'schema'> & { readonly isInPath: boolean },
    others: readonly Field[],
  ): KnownValue | undefined {
    const random = this.#random
    const name = fieldOf(path)
    const isUsable = (value: unknown): boolean => canHold(endpoint, { path, schema }, value)
    const named = this.#known.findByName(name, entityOf(endpoint, name), isUsable)
    const isFailing = this.#failing.has(endpoint)
    const isLikely = named.length > 0 && (name !== 'id' || isInPath || endpoint.isQuery)
    const guess = isFailing && !(isLikely && isInPath) ? CHANCE.knownAfterFailure : Number(isLikely)
    const learned = this.#learned.get(keyOfField(endpoint, path))
    if (!random.chance(learned ?? guess)) return undefined
    const isKey = (each: KnownValue): boolean => each.isKey && isUsable(each.value)
    const all =
      named.length > 1 || (named.length > 0 && random.chance(CHANCE.onlyMatch))
        ? named
        : [...this.#known.filter(isKey, (each) => each.isKey), ...named]
    const unused = all.filter(({ input }) => !others.some(({ value }) => value === input))
    const sources = new Set(this.#listRelated(others).map(({ source }) => source))
    const related = unused.filter(({ source }) => sources.has(source))
    if (related.length > 0 && random.chance(CHANCE.related)) return random.pick(related)
    // Seed data often belongs to other users.
    const created = unused.filter(({ source }) => source.stepId > 0)
    if (named.length > 0 && created.length > 0 && random.chance(CHANCE.created))
      return random.pick(created.filter((each) => named.includes(each)).slice(-3)) ?? created.at(-1)
    return random.chance(CHANCE.latest)
      ? (unused.at(-1) ?? all.at(-1))
      : (random.pick(unused) ?? random.pick(all))
  }

  /** Returns the values that occur together with one of the known values among the fields. */
  #listRelated(fields: readonly Field[]): readonly KnownValue[] {
    const inputs = new Set(fields.filter(isKnown).map(({ value }) => value))
    const sources = new Set(
      this.#known.filter(({ input }) => inputs.has(input)).map(({ source }) => source),
    )
    return this.#known.filter(({ source }) => sources.has(source))
  }

  /** Some amounts take all or most of a related balance, so that a second request has to be refused. */
  #chooseAmount(
    endpoint: Endpoint,
    { path, schema }: Pick<Field, 'path' | 'schema'>,
    others: readonly Field[],
  ): unknown {
    const random = this.#random
    const name = toWords(fieldOf(path))
    const related = this.#listRelated(others).filter(
      (each) => !each.isKey && typeof each.value === 'number',
    )
    const balances = related.flatMap(({ value }) => [Number(value), Math.ceil(Number(value) * 0.6)])
    const old = others.find((each) => each.path === path)?.value
    const lists = [
      endpoint.isQuery || name.endsWith('version') ? [0, 1] : [],
      random.chance(CHANCE.wholeBalance)
        ? balances.filter((each) => each > 0 && each <= 1_000_000)
        : [],
      AMOUNTS,
      [schema['minimum'], 2 * Number(schema['minimum'])],
    ].map((list) => list.filter((each) => each !== old && fits(schema, each)))
    return random.pick(lists.find((list) => list.length > 0) ?? []) ?? createValue(schema, name, 1)
  }
}

/** True if a field is a part of an endpoint's path. */
export function isPathParameter({ route }: Endpoint, field: string): boolean {
  return route.split('/').some((each) => each === `:${field}` || each === `{${field}}`)
}

/** A path is text, whatever type its document gives it. */
function canHold(
  endpoint: Endpoint,
  { path, schema }: Pick<Field, 'path' | 'schema'>,
  value: unknown,
): boolean {
  return (!endpoint.isDeclared && isPathParameter(endpoint, fieldOf(path))) || fits(schema, value)
}

/** Returns the probability that an optional property of an object is generated. */
function chanceOfOptional(
  { isDeclared, isQuery }: Endpoint,
  schema: JsonObject,
  path: Path,
): number {
  if (path.length > DEPTH_MAX) return 0
  // Many OpenAPI documents do not say which fields of a body are required.
  if (path[0] === 'body' && !isDeclared && !('required' in schema)) return 1
  return isQuery ? CHANCE.optionalInQuery : CHANCE.optionalInCommand
}

/** Services with the same operation, such as replicas, share what is learned about it. */
function keyOfField({ name, service }: Endpoint, path: Path): string {
  return `${name.slice(service.length)} ${fieldOf(path)}`
}

/** Returns the value of an enumeration that sounds most, or least, like a privileged role. */
export function findRole(
  values: readonly unknown[],
  { isAdmin }: { readonly isAdmin: boolean },
): unknown {
  const patterns = isAdmin
    ? [/admin/i, /owner|staff|manager/i]
    : [/^(?:user|member|customer)$/i, /^(?!.*(?:admin|owner|staff|manager))/i]
  const [found] = patterns.flatMap((pattern) => values.filter((each) => pattern.test(String(each))))
  return found ?? values.at(isAdmin ? -1 : 0)
}
