/**
 * Reads the files of a request on demand, and enforces their limits.
 *
 * Invariants:
 *   files-are-read-during-prepare: Before the prepare phase, the body is read only up to the start of the first file.
 *   first-upload-failure-is-final: The first failure is final. `finish` throws it even if the handler has caught it.
 *   uploads-are-never-buffered: Nothing is written to disk, and only a few chunks are in memory.
 */
import { createHash, type Hash } from 'node:crypto'
import { assert } from '../../../core/base/errors/assert.ts'
import { HoldfastError, isHoldfastError } from '../../../core/base/errors/error.ts'
import { isError } from '../../../core/base/errors/is-error.ts'
import type { IncomingRequest } from '../../../core/base/world/network.ts'
import type { FormPart } from '../../context/multipart.ts'
import type { ServiceContext } from '../../context/service-context.ts'
import {
  uploadBodyBytesMax,
  type UploadContext,
  type UploadedFile,
  type UploadOptions,
} from '../../../calls/model/upload.ts'
import { assertNotEncoded, BODY_BYTES_MAX, excerpt, malformedError } from '../body.ts'
import { decodeFormFields, isMultipart, type SentFields } from '../http/form.ts'
import { readBoundary } from '../http/multipart-limits.ts'

/** The longest wait for the client's next bytes. */
const SILENCE_MS_MAX = 30_000

/** The files of one request. */
export class Upload {
  readonly options: UploadOptions
  readonly #context: Pick<ServiceContext, 'world' | 'parseMultipart'>
  readonly #hash: Hash | undefined
  /** Rejects each pending read. */
  readonly #waits = new Set<(error: HoldfastError) => void>()
  #parts: AsyncIterator<FormPart> | undefined
  #current: { readonly file: UploadedFile & { size: number }; readonly part: FormPart } | undefined
  #fileCount = 0
  #textBytes = 0
  #failure: HoldfastError | undefined

  constructor(
    context: Pick<ServiceContext, 'world' | 'parseMultipart'>,
    options: UploadOptions,
    { isKeyed }: { readonly isKeyed: boolean },
  ) {
    this.options = options
    this.#context = context
    this.#hash = isKeyed ? createHash('sha256') : undefined
  }

  get failure(): HoldfastError | undefined {
    return this.#failure
  }

  /** True while the client, and not the handler, is what the upload waits for. */
  get isWaitingForClient(): boolean {
    return this.#waits.size > 0
  }

  /** Identifies the files that have been read, if the command has an idempotency key. */
  get digest(): string {
    return this.#hash?.copy().digest('hex') ?? ''
  }

  /** Returns the text fields that precede the first file (files-are-read-during-prepare). */
  async open(request: IncomingRequest, timeoutMs: number): Promise<SentFields> {
    assertNotEncoded(request)
    const type = request.headers['content-type'] ?? 'application/octet-stream'
    const bytesMax = isMultipart(type) ? uploadBodyBytesMax(this.options) : this.options.maxBytes
    if (Number(request.headers['content-length']) > bytesMax) throw this.#tooLargeError()
    const body = this.#readBody(request, bytesMax)
    const { optional = false } = this.options
    if (!isMultipart(type)) {
      // Otherwise the JSON of a client that has no file would be stored as one.
      if (optional)
        throw malformedError('the body must be multipart/form-data, also without a file')
      const contentType = type.replace(/;.*/, '').trim().toLowerCase()
      this.#startFile({ field: undefined, name: undefined, contentType, content: body })
      return decodeFormFields([])
    }
    const { parseMultipart, world } = this.#context
    assert(parseMultipart !== undefined, 'a host has a multipart parser')
    this.#parts = parseMultipart(body, `multipart/form-data; boundary="${readBoundary(type)}"`)
    const fields: [string, Uint8Array][] = []
    const cancel = world.timers.after(timeoutMs, () =>
      this.stop(slowUploadError(`no file began within ${Math.round(timeoutMs)} ms`)),
    )
    if ((await this.#nextFile(fields).finally(cancel)) === undefined && !optional)
      throw malformedError('the form has no file')
    return decodeFormFields(fields)
  }

  /** Returns the members of the prepare phase. */
  toContext(): Omit<UploadContext, 'file'> & { readonly file: UploadedFile | undefined } {
    return { file: this.#current?.file, files: this.#listFiles() }
  }

  /** Reads and checks whatever the handler has left. @throws the upload's failure (first-upload-failure-is-final) */
  async finish(): Promise<void> {
    while (this.#current !== undefined) await this.#nextFile()
    if (this.#failure !== undefined) throw this.#failure
  }

  /** Fails the pending reads and all later ones. Returns the first reason. */
  stop(reason: HoldfastError): HoldfastError {
    this.#failure ??= reason
    for (const reject of this.#waits) reject(this.#failure)
    for (const each of [this.#current?.part.content, this.#parts]) each?.return?.().catch(() => {})
    return this.#failure
  }

  async *#readBody(request: IncomingRequest, bytesMax: number): AsyncGenerator<Uint8Array> {
    let bytes = 0
    for await (const chunk of request.streamBody?.() ?? [await request.readBody(bytesMax)]) {
      bytes += chunk.length
      if (bytes > bytesMax) throw this.#tooLargeError()
      yield chunk
    }
  }

  async *#listFiles(): AsyncGenerator<UploadedFile> {
    for (let file = this.#current?.file; file !== undefined; file = await this.#nextFile())
      yield file
  }

  /** Skips the rest of the current file, and starts the next. Text is allowed only with `fields`. */
  async #nextFile(fields?: [string, Uint8Array][]): Promise<UploadedFile | undefined> {
    if (this.#current !== undefined) {
      const { file } = this.#current
      while ((await this.#readChunk(file)) !== undefined);
      this.#hash?.update(
        `\0${JSON.stringify([file.field, file.name, file.contentType, file.size])}`,
      )
      this.#current = undefined
    }
    for (;;) {
      const part = this.#parts && (await this.#next(this.#parts))
      if (part === undefined) return undefined
      if (part.name !== undefined && part.name !== '') return this.#startFile(part)
      const text = await this.#readText(part)
      // This is how a browser sends a file input that was left empty.
      if (part.name === '' && text.length === 0) continue
      if (part.name === '' || part.field === undefined)
        throw this.stop(malformedError('a part of the form has no name'))
      if (fields === undefined)
        throw this.stop(
          malformedError(`the field '${excerpt(part.field)}' must be sent before the files`),
        )
      fields.push([part.field, text])
    }
  }

  #startFile(part: FormPart): UploadedFile {
    this.#fileCount += 1
    const problem = checkFile(part, this.#fileCount, this.options)
    if (problem !== undefined) throw this.stop(problem)
    let isOpened = false
    const iterate = (): AsyncIterator<Uint8Array> => {
      if (isOpened) throw new TypeError('an uploaded file can be read only once')
      isOpened = true
      return this.#readFile(file)
    }
    const { field, name, contentType } = part
    const file = { field, name, contentType, size: 0, stream: { [Symbol.asyncIterator]: iterate } }
    this.#current = { file, part }
    return file
  }

  async *#readFile(file: UploadedFile): AsyncGenerator<Uint8Array> {
    for (let size = 0; ;) {
      const chunk = await this.#readChunk(file)
      size += chunk?.length ?? 0
      // Otherwise a reader that was left running would take a part of the file for all of it.
      if (size !== file.size) throw this.stop(lateReadError())
      if (chunk === undefined) return
      yield chunk
    }
  }

  async #readChunk(file: UploadedFile): Promise<Uint8Array | undefined> {
    const current = this.#current
    if (current?.file !== file) throw this.stop(lateReadError())
    const chunk = await this.#next(current.part.content)
    if (chunk === undefined) return undefined
    current.file.size += chunk.length
    if (file.size > this.options.maxBytes) throw this.stop(this.#tooLargeError())
    this.#hash?.update(chunk)
    return chunk
  }

  async #readText({ content }: FormPart): Promise<Uint8Array> {
    const chunks: Uint8Array[] = []
    while (this.#textBytes <= BODY_BYTES_MAX) {
      const chunk = await this.#next(content)
      if (chunk === undefined) return Buffer.concat(chunks)
      chunks.push(chunk)
      this.#textBytes += chunk.length
    }
    const detail = `the text fields have more than ${BODY_BYTES_MAX} bytes`
    throw this.stop(new HoldfastError('HF_BODY_TOO_LARGE', { detail }))
  }

  async #next<T>(iterator: AsyncIterator<T>): Promise<T | undefined> {
    if (this.#failure !== undefined) throw this.#failure
    const { promise, resolve, reject } = Promise.withResolvers<IteratorResult<T>>()
    const cancel = this.#context.world.timers.after(SILENCE_MS_MAX, () =>
      this.stop(slowUploadError(`nothing arrived for ${SILENCE_MS_MAX} ms`)),
    )
    this.#waits.add(reject)
    iterator.next().then(resolve, reject)
    try {
      const result = await promise
      return result.done === true ? undefined : result.value
    } catch (cause) {
      const reason = isError(cause) ? excerpt(cause.message) : 'unknown'
      throw this.stop(
        isHoldfastError(cause)
          ? cause
          : malformedError(`the body is incomplete or malformed: ${reason}`, cause),
      )
    } finally {
      cancel()
      this.#waits.delete(reject)
    }
  }

  #tooLargeError(): HoldfastError {
    const detail = `a file can have at most ${this.options.maxBytes} bytes`
    return new HoldfastError('HF_BODY_TOO_LARGE', { detail, fix: 'Send a smaller file.' })
  }
}

function checkFile(
  { field = '', name = '', contentType }: FormPart,
  count: number,
  { maxFiles = 1, contentTypes }: UploadOptions,
): HoldfastError | undefined {
  if (count > maxFiles) {
    const detail = `the form has too many files. The limit is ${maxFiles}`
    return new HoldfastError('HF_BODY_TOO_LARGE', { detail, fix: 'Send fewer files.' })
  }
  if (![field, name].every((each) => /^\P{Cc}{0,255}$/u.test(each)))
    return malformedError('a name can have at most 255 characters, and no control characters')
  if (!/^[\w.+-]{1,127}\/[\w.+-]{1,127}$/.test(contentType))
    return malformedError(`'${excerpt(contentType)}' is not a content type`)
  const range = contentType.replace(/\/.*/, '/*')
  if (
    contentTypes === undefined ||
    contentTypes.some((each) => each === contentType || each === range)
  )
    return undefined
  const detail = `the file is ${contentType}, but must be ${contentTypes.join(' or ')}`
  return new HoldfastError('HF_UPLOAD_TYPE_UNSUPPORTED', { detail })
}

/** Creates an HF_UPLOAD_TOO_SLOW error. */
export function slowUploadError(detail: string): HoldfastError {
  return new HoldfastError('HF_UPLOAD_TOO_SLOW', { detail })
}

/** Creates the error for a file that is read after its turn. */
export function lateReadError(): HoldfastError {
  return new HoldfastError('HF_HANDLER_FAILED', {
    detail: 'an uploaded file was read after the request had moved on',
    fix: 'Await the reading of each file in the prepare phase, before you take the next.',
  })
}
