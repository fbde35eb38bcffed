/**
 * The entries of the compatibility table in `docs/reference/sweep.md`.
 *
 * Each file in `groups` exports `entries`, and the applications are in `apps`.
 */
import { readdirSync } from 'node:fs'
import type { Scenario } from 'holdfast-dev/sim'

/** The kinds of library, in the order of the table. */
export const KINDS = ['Server', 'HTTP client', 'Database client', 'Job queue'] as const

/** One library, and a small application that uses it. */
export interface Entry {
  readonly name: string
  readonly kind: (typeof KINDS)[number]
  /** The npm package whose major version the table shows. Omitted for the APIs of Node.js. */
  readonly package?: string
  /** Set if the application is in a package of its own, whose `npm test` runs the group. */
  readonly folder?: URL
  /** What the application uses, for the table. */
  readonly uses: string
  /** The planted bug, for the table. */
  readonly bug: string
  /** The name of the check that the bug violates. */
  readonly check: string
  /** At least one of these seeds finds the bug, and all of them pass without it. */
  readonly seeds: readonly [number, ...number[]]
  scenario(options: { readonly hasBug: boolean }): Scenario
}

/** Returns the names of all groups. */
export function listGroups(): readonly string[] {
  return readdirSync(new URL('groups', import.meta.url)).map((file) => file.replace(/\.ts$/, ''))
}

/** Returns the entries of a group. */
export async function loadGroup(group: string): Promise<readonly Entry[]> {
  const loaded: { readonly entries: readonly Entry[] } = await import(`./groups/${group}.ts`)
  return loaded.entries
}
