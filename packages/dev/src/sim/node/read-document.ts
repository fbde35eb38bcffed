/**
 * Reads an OpenAPI document, or another file in JSON or YAML.
 */
import { readFile, stat } from 'node:fs/promises'
import { HoldfastError } from 'holdfast/internal'

/** GitHub's document has 13 MB. */
const FILE_BYTES_MAX = 100_000_000

/** Reads a file in JSON or YAML. @throws HF_USAGE */
export async function readDocument(file: string): Promise<unknown> {
  const text = await readText(file)
  const isJson = text.startsWith('{')
  try {
    // The YAML parser limits the expansion of aliases, and does not run custom tags.
    return isJson
      ? JSON.parse(text)
      : (await import('yaml')).parse(text, { merge: true, logLevel: 'error' })
  } catch (cause) {
    const [place] = /line \d+,? column \d+/.exec(String(cause)) ?? []
    throw new HoldfastError('HF_USAGE', {
      detail: `${file} is not valid ${isJson ? 'JSON' : 'YAML'}${place === undefined ? '' : ` at ${place}`}`,
      fix: 'Correct the error that the cause describes.',
      cause,
    })
  }
}

/** Reads a text file. @throws HF_USAGE */
export async function readText(file: string): Promise<string> {
  try {
    if ((await stat(file)).size > FILE_BYTES_MAX) throw new RangeError('the file is too large')
    // This also removes a byte order mark.
    return (await readFile(file, 'utf8')).replace(/^\uFEFF|^\s+(?=\{)/, '')
  } catch (cause) {
    throw new HoldfastError('HF_USAGE', {
      detail: `${file} cannot be read`,
      fix: 'Check that the file exists and has at most 100 MB.',
      cause,
    })
  }
}
