/**
 * Gives every component the server's status, which the shell polls.
 */
import { createContext } from 'preact'
import { useContext } from 'preact/hooks'
import type { Status } from './types.ts'

/** The shell provides the status before it renders any page. */
export const StatusContext = createContext<Status | undefined>(undefined)

/** The most recent status. Use its `nowAtMs` instead of the browser's clock, which can differ. */
export function useStatus(): Status {
  const status = useContext(StatusContext)
  if (status === undefined) throw new Error('useStatus was called outside of the shell.')
  return status
}
