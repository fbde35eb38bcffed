/**
 * Determines who makes a change on the command line.
 */
import { userInfo } from 'node:os'

/** The options of a command that makes a change. */
export interface AuthorOptions {
  readonly by?: string
  readonly reason?: string
}

/** Returns the parameters that every changing operation accepts. */
export function authorOf({ by, reason }: AuthorOptions): {
  readonly actor: string
  readonly reason: string | undefined
} {
  return { actor: by ?? userName(), reason }
}

/**
 * Returns the name of the current user, or the user ID if it has no name, as can happen in a
 * container.
 */
export function userName(readUserName: () => string = () => userInfo().username): string {
  try {
    return readUserName()
  } catch {
    return `uid ${process.getuid?.() ?? 'unknown'}`
  }
}
