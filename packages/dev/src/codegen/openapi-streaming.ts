/**
 * Describes uploads, downloads and server-sent events in OpenAPI.
 */
import type { UploadOptions } from 'holdfast/http'
import type { Streaming } from 'holdfast/internal'
import { asArray, isObject, type JsonObject } from '../map/index.ts'

const BYTES = { type: 'string', format: 'binary' }

/** Describes the ways in which an upload is rejected, by status. */
export const UPLOAD_FAILURES: Readonly<Record<number, string>> = {
  408: 'The files arrived too slowly.',
  413: 'A file is too large, or there are too many.',
  415: 'The type of a file is not accepted.',
}

/** Returns the Request Body Object of an upload. `fields` is the schema of the input's other fields. */
export function describeUpload(
  { maxBytes, maxFiles = 1, contentTypes = ['*/*'], optional = false }: UploadOptions,
  fields: JsonObject,
): JsonObject {
  const file =
    maxFiles === 1 ? BYTES : { type: 'array', items: BYTES, minItems: 1, maxItems: maxFiles }
  const schema = {
    ...fields,
    type: 'object',
    properties: { ...(isObject(fields['properties']) && fields['properties']), file },
    required: [...asArray(fields['required']), ...(optional ? [] : ['file'])],
  }
  const form = { schema, encoding: { file: { contentType: contentTypes.join(', ') } } }
  return {
    required: true,
    description: `A file can have ${maxBytes} bytes, and must follow the other fields.${optional ? '' : ' One file can also be the whole body, with the fields in the query string.'}`,
    content: { 'multipart/form-data': form },
  }
}

/** Returns the successful responses by status. OpenAPI 3.1 has no field for the schema of an event. */
export function describeStream(streaming: Streaming, event: JsonObject): JsonObject {
  if (streaming.kind === 'download')
    return {
      200: { description: 'Success.', content: { [streaming.contentType ?? '*/*']: {} } },
      206: { description: 'The part that `Range` names.' },
      304: { description: 'The cached copy is current.' },
    }
  const description =
    'Server-sent events. Reconnect with `Last-Event-ID`. After a `reload` event, discard what you have, and for a channel load the current state. After an `end` event, stop. For a workflow, its data has the `status` of the run.'
  return {
    200: { description, content: { 'text/event-stream': { 'x-holdfast-event': event } } },
    204: { description: 'The stream has ended.' },
  }
}
