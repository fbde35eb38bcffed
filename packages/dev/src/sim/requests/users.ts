/**
 * Makes up the users of a generated workload, and finds the operations with which they can sign in.
 */
import type { AnyPrincipal, System } from 'holdfast/internal'
import { asObject, flatten, requiredIn, typesOf } from '../../codegen/index.ts'
import { asArray, type JsonObject, toJsonSchema } from '../../map/index.ts'
import { toWords } from '../checks/data/names.ts'
import { createValue, fits } from './fresh-values.ts'
import { findRole } from './input-generator.ts'
import type { KnownValues } from './known-values.ts'
import type { GeneratedUser } from './session.ts'
import type { Endpoint } from './step.ts'

/** The user who has every privilege that a principal can express. */
export const ADMIN = 'admin'

/** True for the administrator, and for a user who has one of the other roles. */
export function isPrivileged(user: string | undefined): boolean {
  return user === ADMIN || user?.startsWith('role-') === true
}

/** A user of the first tenant who sends no request of their own, so nothing is shared with them. */
export const STRANGER = 'stranger'

/** Like `STRANGER`, but alone in a tenant. */
export const OUTSIDER = 'other-tenant'

/** The tenant of each user, as an index. */
const TENANTS = { 'user-1': 0, 'user-2': 0, 'user-3': 1, [ADMIN]: 0, [STRANGER]: 0, [OUTSIDER]: 2 }

/** Values that the generator makes up have lower ordinals. */
const FIRST_ORDINAL = 901
const DEPTH_MAX = 8
const ROLES_MAX = 4

/** Returns principals that every contract accepts, with the IDs of seeded users and tenants if there are any. */
export function createUsers(
  { services }: System,
  known: KnownValues,
  seed: number,
): Readonly<Record<string, GeneratedUser>> {
  const schemas = services.flatMap(({ contract }) => contract['~contract'].principal ?? [])
  if (schemas.length === 0) return {}
  const schema = flatten({}, { allOf: schemas.map((each) => toJsonSchema(each, 'input')) })
  const properties = asObject(schema['properties'])
  // Other IDs put other users together in a shard.
  const first = FIRST_ORDINAL + 10 * (seed % 10)
  const identify = (
    field: string,
    entities: readonly string[],
    index: number,
    isSeeded: boolean,
  ): string => {
    const own = flatten({}, properties[field])
    const seeded = known.filter(
      ({ name, entity, value }) =>
        fits(own, value) &&
        entities.some(
          (each) => name === each || name === `${each}_id` || (name === 'id' && entity === each),
        ),
    )
    const value = isSeeded ? [...new Set(seeded.map((each) => each.value))][index] : undefined
    return String(value ?? createValue(own, entities[0] ?? field, first + index))
  }
  const roles = listOtherRoles(properties)
  const users = [...Object.entries(TENANTS), ...[...roles.keys()].map((name) => [name, 0] as const)]
    .filter(([name]) => name !== OUTSIDER || 'tenant' in properties)
    .map(([name, tenant], index) => {
      const isSeeded = name !== STRANGER && name !== OUTSIDER
      const principal: AnyPrincipal = {
        ...asObject(createClaim(schema, '', { isAdmin: name === ADMIN, ordinal: first + index })),
        ...roles.get(name),
        id: identify('id', ['user', 'customer', 'owner', 'member'], index, isSeeded),
        ...('tenant' in properties && {
          tenant: identify('tenant', ['tenant', 'organization', 'org'], tenant, true),
        }),
      }
      return [name, { principal }]
    })
  return Object.fromEntries(users)
}

/** Returns the claim of a user for each role between the ordinary one and the administrator's. */
function listOtherRoles(properties: JsonObject): ReadonlyMap<string, JsonObject> {
  const field = Object.keys(properties).find((name) => /roles?$/i.test(name)) ?? ''
  const schema = flatten({}, properties[field])
  const values = asArray(schema['enum'] ?? flatten({}, schema['items'])['enum'])
  const taken = [true, false].map((isAdmin) => findRole(values, { isAdmin }))
  const others = values.filter((each) => !taken.includes(each)).slice(0, ROLES_MAX)
  return new Map(
    others.map((role) => [`role-${String(role)}`, { [field]: 'enum' in schema ? role : [role] }]),
  )
}

function createClaim(
  given: unknown,
  field: string,
  user: { readonly isAdmin: boolean; readonly ordinal: number },
): unknown {
  const schema = flatten({}, given)
  const [type] = typesOf(schema)
  if ('anyOf' in schema) return createClaim(asArray(schema['anyOf'])[0], field, user)
  if ('const' in schema) return schema['const']
  if ('enum' in schema) return findRole(asArray(schema['enum']), user)
  if (type === 'boolean') return user.isAdmin || /verified|active/i.test(field)
  if (type === 'array')
    return (
      (user.isAdmin && flatten({}, schema['items'])['enum']) || [
        createClaim(schema['items'], field, user),
      ]
    )
  if (type !== 'object')
    return /role/i.test(field)
      ? findRole(['user', ADMIN], user)
      : createValue(schema, field, user.ordinal)
  const entries = Object.entries(asObject(schema['properties']))
    .filter(([name]) => user.isAdmin || requiredIn(schema).includes(name))
    .map(([name, each]) => [name, createClaim(each, name, user)])
  return Object.fromEntries(entries)
}

/** Lists the names of the fields of an endpoint's input, at any depth. */
export function listFieldNames({ schema, document }: Endpoint): ReadonlySet<string> {
  const names = new Set<string>()
  const visited = new Set<unknown>()
  const visit = (given: unknown, depth: number): void => {
    if (given === undefined || depth > DEPTH_MAX || visited.has(given)) return
    visited.add(given)
    const { properties, items, anyOf, oneOf }: JsonObject = flatten(document, given)
    for (const name of Object.keys(asObject(properties))) names.add(name)
    for (const part of [...Object.values(asObject(properties)), items, ...asArray(anyOf ?? oneOf)])
      visit(part, depth + 1)
  }
  visit(schema, 0)
  return names
}

/** Returns the operations that register a user and sign them in with a password, in that order. */
export function findSignIn(endpoints: readonly Endpoint[]): readonly Endpoint[] {
  const candidates = endpoints.filter(
    (each) => each.route.startsWith('POST ') && listFieldNames(each).has('password'),
  )
  const find = (pattern: RegExp): Endpoint | undefined =>
    candidates.find(({ name, route }) => [name, route].some((each) => pattern.test(toWords(each))))
  const register = find(/register|sign_?up/) ?? find(/(?:user|account|customer)s?_?$/)
  const logIn =
    find(/log_?in|sign_?in/) ??
    find(/(?:session|token|auth[a-z]*)s?(?:_(?:password|local|email|credentials))?$/)
  return register === undefined ? [] : [...new Set([register, logIn ?? register])]
}
