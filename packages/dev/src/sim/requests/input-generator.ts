/**
 * Generates the inputs of requests.
 *
 * A schema does not say whether `orderId` names a new order or an existing one. The generator tries
 * a known value if one has a matching name, varies its choices after a request that had no effect,
 * and keeps the choices that worked.
 */
import { asObject, flatten, requiredIn, typesOf } from '../../codegen/index.ts'
import { asArray, type JsonObject } from '../../map/index.ts'
import { namesId, toWords } from '../checks/data/names.ts'
import type { Choices } from './choices.ts'
import { createValue, fits, isNumeric } from './fresh-values.ts'
import { entityOf, type KnownValue, type KnownValues, type Source } from './known-values.ts'
import type { GenerateOptions } from './options.ts'
import { fieldOf, mapLeaves, type Path } from './json-leaves.ts'
import type { Endpoint } from './step.ts'
import { SECRET } from './recording.ts'

/** One scalar of an input, and how it was chosen. */
interface Field {
  readonly path: Path
  readonly schema: JsonObject
  readonly value: unknown
  readonly origin: 'fresh' | 'known' | 'amount' | 'other'
  readonly source?: Source | undefined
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
const AMOUNTS = [1, 1, 2, 2, 3, 5, 10, 100]

/** The probabilities of the choices of a value. They were tuned on the injected bugs. */
const CHANCE = {
  swap: 0.6,
  example: 0.7,
  knownAfterFailure: 0.7,
  onlyMatch: 0.7,
  related: 0.7,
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

/** Returns the input without optional fields, and with the smallest amounts. */
export function toSimplestInput(draft: Draft): unknown {
  const fields = draft.fields.map((field, index) => {
    if (draft.optional.includes(index)) return { ...field, value: undefined }
    return field.origin === 'amount' && fits(field.schema, 1) ? { ...field, value: 1 } : field
  })
  return toInput({ ...draft, fields })
}

/** Lists the made-up fields that tell this request from another with the same content. */
export function listOwnIds(draft: Draft): readonly Field[] {
  const { keyOf } = draft.endpoint
  return draft.fields.filter((field) => {
    if (keyOf === undefined) return field.origin === 'fresh' && namesId(fieldOf(field.path))
    const changed = replace(draft, field, { ...field, value: 'other' })
    return field.origin !== 'known' && keyOf(toInput(draft)) !== keyOf(toInput(changed))
  })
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
  #ordinal = 0

  constructor(random: Choices, known: KnownValues, custom: GenerateOptions['fields'] = {}) {
    this.#random = random
    this.#known = known
    this.#custom = custom
  }

  /** Generates an input. With `isNew`, it uses known values only for IDs. */
  create(endpoint: Endpoint, { isNew = false }: { readonly isNew?: boolean } = {}): Draft {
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
      )
        return fields.push(this.#choose(endpoint, { path, schema }, fields, isNew)) - 1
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
        if (!isRequired) optional.push(part)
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

  /** Returns a new request in which one field differs, or two references have changed places. */
  vary(original: Draft): Draft {
    const draft = this.repeat(original)
    const kept = draft.fields.filter((each) => original.fields.includes(each))
    const field = this.#random.pickWeighted(kept, ({ origin }) => (origin === 'amount' ? 3 : 1))
    if (field === undefined) return draft
    const other = kept.find(
      (each) =>
        each.origin === 'known' &&
        each.value !== field.value &&
        JSON.stringify(each.schema) === JSON.stringify(field.schema),
    )
    if (field.origin === 'known' && other !== undefined && this.#random.chance(CHANCE.swap))
      return replace(replace(draft, field, { ...field, value: other.value }), other, {
        ...other,
        value: field.value,
      })
    return replace(draft, field, this.#choose(draft.endpoint, field, draft.fields, false))
  }

  /** Records whether a request had an effect or, for a query, succeeded. */
  learn(draft: Draft, hasWorked: boolean): void {
    if (!hasWorked) return void this.#failing.add(draft.endpoint)
    this.#failing.delete(draft.endpoint)
    const ownIds = listOwnIds(draft)
    for (const field of draft.fields) {
      const key = keyOfField(draft.endpoint, field.path)
      const share = field.origin === 'known' ? CHANCE.knownAgain : CHANCE.knownAfterFresh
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
    if (typesOf(schema).includes('boolean')) return other(!isNew && random.chance(0.5))
    if (/password/i.test(name)) return other(createValue(schema, name, 0))
    if ('enum' in schema) {
      const values = asArray(schema['enum'])
      const value = isNew ? findRole(values, { isAdmin: false }) : random.pick(values)
      const [known] = this.#known.filter((each) => each.isKey && each.value === value)
      return { path, schema, value, origin: 'known', source: known?.source }
    }
    const isInPath = [`:${name}`, `{${name}}`].some((each) =>
      endpoint.route.split('/').includes(each),
    )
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

  #createFresh({ path, schema }: Pick<Field, 'path' | 'schema'>): Field {
    this.#ordinal += 1
    return {
      path,
      schema,
      value: createValue(schema, fieldOf(path), this.#ordinal),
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
    // A path is text, whatever type its document gives it.
    const isUsable = (value: unknown): boolean =>
      (isInPath && !endpoint.isDeclared) || fits(schema, value)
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
        : [...this.#known.filter(isKey), ...named]
    const unused = all.filter(({ input }) => !others.some(({ value }) => value === input))
    const sources = new Set(this.#listRelated(others).map(({ source }) => source))
    const related = unused.filter(({ source }) => sources.has(source))
    if (related.length > 0 && random.chance(CHANCE.related)) return random.pick(related)
    return random.chance(CHANCE.latest)
      ? (unused.at(-1) ?? all.at(-1))
      : (random.pick(unused) ?? random.pick(all))
  }

  /** Returns the values that occur together with one of the known values among the fields. */
  #listRelated(fields: readonly Field[]): readonly KnownValue[] {
    const inputs = new Set(
      fields.filter(({ origin }) => origin === 'known').map(({ value }) => value),
    )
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
