/**
 * Loads `.env` for `holdfast dev`, and for `token`, `certs` and `db`, which must use the same state
 * directory. Nothing else loads it, so that a stray file cannot affect production or a simulation.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseEnv } from 'node:util'
import { HoldfastError } from 'holdfast/internal'

/** A folder named `.env` is usually a Python environment. */
const ABSENT_CODES: ReadonlySet<unknown> = new Set(['ENOENT', 'ENOTDIR', 'EISDIR'])

/**
 * Adds the variables of `.env` to `process.env`, except those that are already set. It uses the
 * file in `folder`, or else the one in the working directory, and returns its path. Call it before
 * loading the system, whose modules may read variables.
 *
 * @throws HF_CONFIG_INVALID (effect none) if the file exists but cannot be read.
 */
export function loadEnvFile(folder: string): string | undefined {
  for (const path of [join(folder, '.env'), '.env']) {
    const text = readIfPresent(path)
    if (text === undefined) continue
    for (const [name, value] of Object.entries(parseEnv(text))) process.env[name] ??= value
    return path
  }
  return undefined
}

function readIfPresent(path: string): string | undefined {
  try {
    // The decoder removes a byte order mark, which would become part of the first name.
    return new TextDecoder().decode(readFileSync(path))
  } catch (cause) {
    if (ABSENT_CODES.has(Reflect.get(Object(cause), 'code'))) return undefined
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `${path} cannot be read`,
      fix: 'Give this user read permission, or remove the file.',
      cause,
    })
  }
}
