/**
 * A short notification that reports the result of an action.
 */
import { useEffect } from 'preact/hooks'
import { Store, useStore } from '../store.ts'
import { Icon, IconButton } from './icon.tsx'

const VISIBLE_MS = 6_000

/** The current notification. A failure stays until the user dismisses it. */
export const toast = new Store<{ tone: 'good' | 'bad'; message: string } | undefined>(undefined)

/** The shell renders this once. */
export function Toast() {
  const current = useStore(toast)
  useEffect(() => {
    if (current?.tone !== 'good') return undefined
    const timer = setTimeout(() => toast.set(undefined), VISIBLE_MS)
    return () => clearTimeout(timer)
  }, [current])
  return (
    <div role="status">
      {current !== undefined && (
        <div class="toast">
          <span class={`status-icon text-${current.tone}`}>
            <Icon name={current.tone} />
          </span>
          {current.message}
          <IconButton icon="close" label="Dismiss" onClick={() => toast.set(undefined)} />
        </div>
      )}
    </div>
  )
}
