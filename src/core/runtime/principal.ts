/**
 * Validates principals, and encodes them for the `holdfast-principal` header and for events.
 *
 * Invariants:
 *   principal-is-bounded-json: A principal is frozen, plain JSON of at most `PRINCIPAL_BYTES_MAX` bytes that PostgreSQL
 *     can store.
 *   schema-cannot-remove-the-tenant: A schema cannot remove the tenant, so every service scopes a user's keys in the
 *     same way.
 *   principal-problems-omit-values: A problem names the fields at fault, but never their values.
 */
import { hash } from 'node:crypto'
import { deepFreeze } from '../model/freeze.ts'
import type { Issue, Schema } from '../model/schema.ts'
import type { Principal } from '../model/principal.ts'
import { isPlainObject } from '../model/serialization/shape.ts'
import { parseJson } from '../model/serialization/json.ts'
import { validate } from '../model/serialization/validate.ts'

/** The principal is sent with every call and stored with every event. */
const PRINCIPAL_BYTES_MAX = 2_048
const ENCODED = new RegExp(`^[\\w-]{1,${Math.ceil((PRINCIPAL_BYTES_MAX * 4) / 3)}}$`)
const IDENTIFIER = /^[^\p{Cc}]{1,255}$/u
const DEPTH_MAX = 8

/** A valid principal, or the reason why a value is not one. */
export type ParsedPrincipal = { readonly principal: Principal } | { readonly problem: string }

/** Parses the result of an authenticator. Fields that the schema removes do not travel. */
export async function parsePrincipal(schema: Schema, value: object): Promise<ParsedPrincipal> {
  const tenant: unknown = Reflect.get(value, 'tenant')
  return parse(schema, value, tenant === undefined || tenant === null ? {} : { tenant })
}

/**
 * Parses a principal from another service. Fields that this service does not declare are kept for
 * the services that it calls.
 */
export async function receivePrincipal(schema: Schema, text: string): Promise<ParsedPrincipal> {
  const sent = decodePrincipal(text)
  if (sent === undefined) return { problem: 'it is not a JSON object in base64url' }
  return parse(schema, sent, sent)
}

/** Encodes a principal as JSON in base64url. */
export function encodePrincipal(principal: Principal): string {
  return Buffer.from(JSON.stringify(principal)).toString('base64url')
}

/** Decodes a principal without validating its fields. Returns `undefined` if it is malformed. */
export function decodePrincipal(text: string): object | undefined {
  if (!ENCODED.test(text)) return undefined
  try {
    const value = parseJson(Buffer.from(text, 'base64url'))
    return isPlainObject(value) ? value : undefined
  } catch {
    return undefined
  }
}

/** Returns a fixed-size name for a user, or for a whole tenant if `id` is absent. */
export function ownerOf({ id, tenant }: Partial<Principal>): string {
  const identity = JSON.stringify([tenant ?? null, id ?? null])
  return hash('sha256', identity).slice(0, 32)
}

async function parse(schema: Schema, value: object, kept: object): Promise<ParsedPrincipal> {
  const result = await validate(schema, value)
  if (result.issues !== undefined)
    return { problem: `the contract's schema rejects ${listFields(result.issues)}` }
  const merged = isPlainObject(result.value) ? { ...kept, ...result.value } : undefined
  if (!isStorable(merged, DEPTH_MAX)) return { problem: 'it is not plain JSON' }
  if (!hasIdentity(merged))
    return { problem: '`id`, and `tenant` if present, must be strings of 1 to 255 characters' }
  if (Buffer.byteLength(JSON.stringify(merged)) > PRINCIPAL_BYTES_MAX)
    return { problem: `it is larger than ${PRINCIPAL_BYTES_MAX} bytes` }
  return { principal: deepFreeze(structuredClone(merged)) }
}

function hasIdentity(value: unknown): value is Principal {
  if (!isPlainObject(value)) return false
  const [id, tenant]: unknown[] = [Reflect.get(value, 'id'), Reflect.get(value, 'tenant')]
  return isIdentifier(id) && (tenant === undefined || isIdentifier(tenant))
}

function isIdentifier(value: unknown): boolean {
  return typeof value === 'string' && IDENTIFIER.test(value)
}

function isStorable(value: unknown, depth: number): boolean {
  if (typeof value === 'string') return value.isWellFormed() && !value.includes('\0')
  if (value === null || typeof value === 'boolean' || Number.isFinite(value)) return true
  if (depth === 0) return false
  if (Array.isArray(value)) return value.every((item) => isStorable(item, depth - 1))
  if (!isPlainObject(value)) return false
  return Object.entries(value).every(
    ([key, inner]) => isStorable(key, 0) && (inner === undefined || isStorable(inner, depth - 1)),
  )
}

function listFields(issues: readonly Issue[]): string {
  const fields = issues.slice(0, 5).map(({ path: [first] = [] }) => {
    const name = String(typeof first === 'object' ? first.key : (first ?? ''))
    return /^\w{1,32}$/.test(name) ? `'${name}'` : 'the value'
  })
  return [...new Set(fields)].join(', ')
}
