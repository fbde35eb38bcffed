/**
 * Parses `multipart/form-data` as a stream, with Fastify's busboy.
 */
import { on } from 'node:events'
import { Readable } from 'node:stream'
import { Busboy } from '@fastify/busboy'
import type { FormPart } from '../../context/multipart.ts'

const LIMITS = { parts: 1_100, headerPairs: 8, headerSize: 4_096 }

/** See `MultipartParser`. */
export async function* parseMultipart(
  body: AsyncIterable<Uint8Array>,
  contentType: string,
): AsyncGenerator<FormPart> {
  const headers = { 'content-type': contentType }
  // As streams, the text fields keep their place among the files.
  const parser = new Busboy({ headers, limits: LIMITS, isPartAFile: () => true })
  const contents: Readable[] = []
  let takenCount = 0
  let taken = Promise.withResolvers<void>()
  const isBehind = (): boolean => contents.length > takenCount
  // Busboy pauses only for a part that fills its own buffer, so it would buffer many small ones.
  async function* paced(): AsyncGenerator<Uint8Array> {
    for await (const chunk of body) {
      yield chunk
      while (isBehind()) await taken.promise
    }
  }
  const source = Readable.from(paced(), { objectMode: false })
  const fail = (error: Error): void => void parser.emit('error', error)
  source.on('error', fail)
  parser.on('partsLimit', () => fail(new Error(`it has more than ${LIMITS.parts} parts`)))
  parser.on('file', (_, content) => contents.push(content.on('error', () => {})))
  parser.on('error', (error: Error) => {
    for (const content of contents) content.destroy(error)
  })
  try {
    const parts = on(source.pipe(parser), 'file', { close: ['finish'] })
    for await (const [field, content, name, , type] of parts) {
      takenCount += 1
      taken.resolve()
      taken = Promise.withResolvers()
      yield { field, name, contentType: type, content: content[Symbol.asyncIterator]() }
    }
    // Busboy skips a part that it cannot name, and only its own counter shows that.
    if (Reflect.get(parser, '_parser')['_nparts'] !== contents.length)
      throw new Error('a part has no valid Content-Disposition header')
  } finally {
    source.destroy()
  }
}
