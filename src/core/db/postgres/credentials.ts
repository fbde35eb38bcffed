/**
 * Credentials that change while the process runs. They are requested for each new connection, and
 * open connections are not affected by a change.
 */
import { readFile } from 'node:fs/promises'
import { HoldfastError } from '../../base/errors/error.ts'

/** Replaces the user and the password of a database URL. */
export interface DatabaseCredentials {
  /** @defaultValue the user in the URL */
  readonly user?: string | undefined
  readonly password: string
}

/** Returns the current credentials, or `undefined` to use those in the URL. */
export type CredentialsProvider = () =>
  | DatabaseCredentials
  | undefined
  | Promise<DatabaseCredentials | undefined>

/** Reads the password from a file. A line break at its end is not part of the password. */
export function passwordFromFile(path: string): CredentialsProvider {
  return async () => {
    const text = await readFile(path, 'utf8').catch((error: unknown) => {
      // The path is not shown, in case the variable was set to the password itself.
      const code = String(Reflect.get(Object(error), 'code'))
      throw credentialsError(`the file in DATABASE_PASSWORD_FILE cannot be read (${code})`)
    })
    return { password: text.replace(/\r?\n$/, '') }
  }
}

/** Calls the provider. @throws HF_DB_UNREACHABLE (effect none) if it fails. */
export async function requestCredentials(
  provider: CredentialsProvider,
): Promise<DatabaseCredentials | undefined> {
  let credentials: DatabaseCredentials | undefined
  try {
    credentials = await provider()
  } catch (cause) {
    if (cause instanceof HoldfastError) throw cause
    throw credentialsError('the credentials callback failed; see the cause', cause)
  }
  if (credentials === undefined || typeof Object(credentials).password === 'string')
    return credentials
  throw credentialsError('the credentials callback must return { password } or { user, password }')
}

function credentialsError(detail: string, cause?: unknown): HoldfastError {
  return new HoldfastError('HF_DB_UNREACHABLE', { detail, cause })
}
