/**
 * The file in which `holdfast dev` leaves the address of its admin port for the other commands.
 * Only the user can read it.
 */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'

/** The admin port of one instance. */
export interface AdminAddress {
  readonly origin: string
  readonly token: string
}

/** Returns the path of the file for a service. `directory` is `HOLDFAST_DIR`. */
export function devAdminFile(directory: string, service: string): string {
  return join(directory, 'console', `admin-${service}.json`)
}

/** Returns `undefined` if there is no readable file. */
export async function readDevAdminFile(
  directory: string,
  service: string,
): Promise<AdminAddress | undefined> {
  try {
    const { origin, token }: AdminAddress = JSON.parse(
      await readFile(devAdminFile(directory, service), 'utf8'),
    )
    return { origin, token }
  } catch {
    return undefined
  }
}
