/**
 * Declares a command that receives files (docs/services/files.md).
 */
import { type Duration, durationMs } from '../../core/base/time/duration.ts'
import { describeUnknownOption } from '../../core/model/options.ts'

/** The limits of a route that accepts `multipart/form-data`, or one file as its whole body. */
export interface UploadOptions {
  /** The largest size of each file. A larger one gets a 413. */
  readonly maxBytes: number
  /** From 1 to 100. @defaultValue 1 */
  readonly maxFiles?: number
  /** Such as `'text/csv'` or `'image/*'`. Any other gets a 415. @defaultValue any type */
  readonly contentTypes?: readonly string[]
  /** Accepts a form without a file, for which `file` is `undefined`. The body must then be a form. @defaultValue false */
  readonly optional?: boolean
  /** The time to receive and store the files, at most 6 hours. @defaultValue '5m' */
  readonly timeout?: Duration
}

/** A file that is still arriving. The client chose its names and its type, so do not trust them. */
export interface UploadedFile {
  /** The name of the form field, or `undefined` for a raw body. */
  readonly field: string | undefined
  /** The file name without a directory, or `undefined` for a raw body. */
  readonly name: string | undefined
  /** In lowercase, and without parameters. */
  readonly contentType: string
  /** It can be read once, and throws if the file is too large, too slow or cut off. */
  readonly stream: AsyncIterable<Uint8Array>
  /** The number of bytes that have been read so far. */
  readonly size: number
}

/** What the prepare phase of an upload also receives. */
export interface UploadContext {
  /** The first file. A request without one is rejected, unless the upload is `optional`. */
  readonly file: UploadedFile
  /** All files, including the first. Read each one before you ask for the next. */
  readonly files: AsyncIterable<UploadedFile>
}

/** The longest time that an upload or a download can be given. */
export const TRANSFER_MS_MAX: number = 6 * 3_600_000

const FILES_MAX = 100

/** Returns the time that an upload may take. */
export function uploadTimeoutMs({ timeout = '5m' }: UploadOptions): number {
  return durationMs(timeout)
}

/** Returns the size of the largest valid body. A form has up to 1 MiB besides its files. */
export function uploadBodyBytesMax({ maxBytes, maxFiles = 1 }: UploadOptions): number {
  return maxBytes * maxFiles + 1_048_576
}

/** Describes what is wrong with the options, if anything. */
export function findUploadProblem(options: UploadOptions): string | undefined {
  const { maxBytes, maxFiles = 1, contentTypes } = options
  if (!Number.isSafeInteger(maxBytes) || maxBytes < 1) return 'maxBytes must be a positive integer'
  if (!Number.isInteger(maxFiles) || maxFiles < 1 || maxFiles > FILES_MAX)
    return `maxFiles must be an integer from 1 to ${FILES_MAX}`
  if (contentTypes?.length === 0 || contentTypes?.some((each) => !MEDIA_RANGE.test(each)))
    return "contentTypes must list lowercase types such as 'text/csv' or 'image/*'"
  if (uploadTimeoutMs(options) > TRANSFER_MS_MAX) return 'timeout can be at most 6 hours'
  return describeUnknownOption(options, [
    'maxBytes',
    'maxFiles',
    'contentTypes',
    'optional',
    'timeout',
  ])
}

const MEDIA_RANGE = /^[a-z]+\/(?:\*|[a-z\d.+_-]+)$/
