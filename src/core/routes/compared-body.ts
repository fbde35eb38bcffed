/**
 * Turns a request's body into the JSON data that is compared with that of a retry.
 */
import { hash } from 'node:crypto'
import { isJson } from '../http/headers.ts'

/** A request whose body can be read more than once. */
export type RereadableBody = Pick<Response, 'arrayBuffer' | 'formData'>

const FORM_TYPE = /^(?:multipart\/form-data|application\/x-www-form-urlencoded)/i

/** Returns the value of a JSON body, the fields of a form, or else the digest of the bytes. */
export async function describeBody(request: RereadableBody, contentType: string): Promise<unknown> {
  // The bytes of a form have a random boundary.
  if (FORM_TYPE.test(contentType)) return describeForm(await request.formData())
  const bytes = Buffer.from(await request.arrayBuffer())
  try {
    return isJson(contentType) ? JSON.parse(bytes.toString()) : digestOf(bytes)
  } catch {
    // The route decides how to respond to malformed JSON.
    return digestOf(bytes)
  }
}

/** True for a `FormData` of any realm. */
export function isForm(value: unknown): value is FormData {
  return Object.prototype.toString.call(value) === '[object FormData]'
}

/** Lists the fields of a form, with the name and the digest of each file. */
export function describeForm(form: FormData): Promise<unknown> {
  return Promise.all(
    [...form].map(async ([name, value]) =>
      typeof value === 'string'
        ? [name, value]
        : [name, value.name, digestOf(new Uint8Array(await value.arrayBuffer()))],
    ),
  )
}

/** Returns what is compared in place of bytes. */
export function digestOf(bytes: Uint8Array): string {
  return hash('sha256', bytes)
}
