/**
 * Keyboard shortcuts, and the dialog that lists them.
 */
import { useEffect } from 'preact/hooks'
import { useStatus } from '../api/status.ts'
import { isPaused } from '../api/use-query.ts'
import { Dialog } from '../components/dialog.tsx'
import { pageUrl } from '../router.ts'
import { Store, useStore } from '../store.ts'
import { isListed, SECTIONS } from './navigation.ts'

/** Whether the list of shortcuts is showing. */
export const isHelpOpen = new Store(false)

const ITEMS = Object.values(SECTIONS).flat()

const ACTIONS = [
  { key: '/', label: 'Search', run: () => find('input[type=search]')[0]?.focus() },
  { key: 'j', label: 'Next row', run: () => moveFocus(1) },
  { key: 'k', label: 'Previous row', run: () => moveFocus(-1) },
  { key: 'p', label: 'Pause or resume updates', run: () => isPaused.set(!isPaused.get()) },
  { key: '?', label: 'Show this list', run: () => isHelpOpen.set(true) },
]

function find(selector: string): HTMLElement[] {
  return [...document.querySelectorAll<HTMLElement>(selector)]
}

function moveFocus(offset: number): void {
  const rows = find('main .row-link, main a.error-text')
  const current = rows.findIndex((row) => row === document.activeElement)
  rows[current === -1 ? 0 : current + offset]?.focus()
}

/** Listens for the shortcuts, except while the user types or a dialog is open. */
export function Shortcuts() {
  const status = useStatus()
  useEffect(() => {
    let previousKey = ''
    function onKeyDown(event: KeyboardEvent): void {
      if (event.ctrlKey || event.metaKey || event.altKey) return
      if (document.activeElement?.closest('input, textarea, select, dialog')) return
      const item = previousKey === 'g' ? ITEMS.find(({ key }) => key === event.key) : undefined
      const action = ACTIONS.find(({ key }) => key === event.key)
      previousKey = event.key
      if (item !== undefined) location.hash = pageUrl(item.page)
      else if (action === undefined) return
      else action.run()
      event.preventDefault()
    }
    addEventListener('keydown', onKeyDown)
    return () => removeEventListener('keydown', onKeyDown)
  }, [])

  if (!useStore(isHelpOpen)) return null
  const items = ITEMS.filter((item) => isListed(item, status))
  const rows = [...items.map(({ key, label }) => ({ key: `g ${key}`, label })), ...ACTIONS]
  return (
    <Dialog title="Keyboard shortcuts" onClose={() => isHelpOpen.set(false)}>
      <ul class="shortcuts">
        {rows.map(({ key, label }) => (
          <li key={key}>
            {label} <kbd>{key}</kbd>
          </li>
        ))}
      </ul>
    </Dialog>
  )
}
