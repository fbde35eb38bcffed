/**
 * Encodes `FormData` bodies with a boundary that comes from the seed.
 *
 * Node.js takes its boundary from the real `crypto.randomInt`, which it captured before the
 * simulation started.
 *
 * Source: the HTML standard, "multipart/form-data encoding algorithm".
 */
import nodeCrypto from 'node:crypto'
import { currentExecutionContext } from '../../kernel/current-process.ts'
import type { Patch } from '../patch/patch.ts'
import { replaceFunction } from '../patch/replace.ts'
import { patchInProcess } from './node-api.ts'

/** Returns the patches for the constructors that take a body, and for reading a blob. */
export function formDataPatches(): readonly Patch[] {
  return [
    patchConstructor('Response', ([body, ...rest]) => [encodeIfForm(body), ...rest]),
    patchConstructor('Request', ([input, init]) => [input, withEncodedForm(init)]),
    patchInProcess(Blob.prototype, 'stream', (_, blob) => streamAtOnce(blob)),
    ...replaceFunction(Blob.prototype, 'textStream', ({ self }) =>
      streamAtOnce(Object(self)).pipeThrough(new TextDecoderStream()),
    ),
  ]
}

/** The stream of Node.js waits for a real `setImmediate` between the parts of a blob. */
function streamAtOnce(blob: Blob): ReadableStream {
  return new ReadableStream({
    type: 'bytes',
    pull: async (controller) => {
      if (blob.size > 0) controller.enqueue(new Uint8Array(await blob.arrayBuffer()))
      controller.close()
      controller.byobRequest?.respond(0)
    },
  })
}

/** Returns the options of a request, with the body encoded if it is a form. */
export function withEncodedForm(init: unknown): unknown {
  const body: unknown = Reflect.get(Object(init), 'body')
  return body instanceof FormData ? { ...Object(init), body: encodeIfForm(body) } : init
}

function patchConstructor(
  key: 'Request' | 'Response',
  convert: (args: readonly unknown[]) => readonly unknown[],
): Patch {
  const value = new Proxy(globalThis[key], {
    construct: (real, args, newTarget): object =>
      Reflect.construct(real, currentExecutionContext() ? convert(args) : args, newTarget),
  })
  return { target: globalThis, key, value }
}

function encodeIfForm(body: unknown): unknown {
  if (!(body instanceof FormData)) return body
  const boundary = `----formdata-${nodeCrypto.randomBytes(12).toString('hex')}`
  const parts = [...body].flatMap(([name, value]) => {
    const head = `--${boundary}\r\nContent-Disposition: form-data; name="${escape(toCrlf(name))}"`
    if (typeof value === 'string') return [`${head}\r\n\r\n${toCrlf(value)}\r\n`]
    const type = value.type || 'application/octet-stream'
    return [
      `${head}; filename="${escape(value.name)}"\r\nContent-Type: ${type}\r\n\r\n`,
      value,
      '\r\n',
    ]
  })
  return new Blob([...parts, `--${boundary}--\r\n`], {
    type: `multipart/form-data; boundary=${boundary}`,
  })
}

const toCrlf = (text: string): string => text.replaceAll(/\r\n?|\n/g, '\r\n')
const escape = (text: string): string => text.replaceAll(/[\r\n"]/g, encodeURIComponent)
