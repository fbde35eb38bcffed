/**
 * Decides whether the fingerprint of a request needs the slow hash, because the request may hold a guessable secret.
 * What has no named fields cannot be inspected, and so counts as a secret.
 */
import { holdsSecret } from '../model/serialization/secrets.ts'
import { unchecked } from '../model/unchecked.ts'
import { digestOf } from './compared-body.ts'

const ANY_JSON = unchecked()

/** Matches a password in a text that has fields of its own, such as JSON, XML or a GraphQL query. */
const NESTED_PASSWORD = /pass_?(?:word|wd|phrase|code)["'\s]{0,8}[:=>]/i

/** `body` is the parsed body, or the digest of its bytes. A form is a list of pairs. */
export function mayHoldSecret(query: URLSearchParams, body: unknown): boolean {
  if (body instanceof Uint8Array) return body.length > 0
  const isForm = Array.isArray(body) && body.every(isPair)
  if (!isForm && !isEmpty(body) && !hasFields(body)) return true
  const fields = [query, isForm ? body : []].map((pairs) => Object.fromEntries(pairs))
  // A DTO becomes a plain object.
  const json: unknown = JSON.parse(JSON.stringify([body, fields]))
  return holdsSecret(ANY_JSON, json) || hasNestedPassword(json)
}

function hasNestedPassword(json: unknown): boolean {
  if (typeof json === 'string') return NESTED_PASSWORD.test(json)
  return Object.values(Object(json)).some(hasNestedPassword)
}

function isPair(item: unknown): boolean {
  return Array.isArray(item) && item.length === 2
}

function isEmpty(body: unknown): boolean {
  if (typeof body !== 'string') return body === undefined || body === null
  return body === '' || body === digestOf(new Uint8Array())
}

function hasFields(body: unknown): boolean {
  return Array.isArray(body) ? body.some(hasFields) : typeof body === 'object' && body !== null
}
