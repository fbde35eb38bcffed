/**
 * The sidebar: the system's name, the links to the pages, and the global controls.
 */
import { useStatus } from '../api/status.ts'
import { isPaused, useQuery } from '../api/use-query.ts'
import { Badge } from '../components/badge.tsx'
import { Icon, IconButton } from '../components/icon.tsx'
import { pageUrl, useAddress } from '../router.ts'
import { useStore } from '../store.ts'
import { isListed, type NavigationItem, SECTIONS } from './navigation.ts'
import { isHelpOpen } from './shortcuts.tsx'
import { toggleTheme } from './theme.ts'

/** `isConnected` is false while the server does not respond. */
export function Sidebar({ isConnected }: { isConnected: boolean }) {
  const status = useStatus()
  const { system, mode, isReadOnly, canReadPayloads, actor } = status
  const sections = Object.entries(SECTIONS)
    .map(([title, items]) => [title, items.filter((item) => isListed(item, status))] as const)
    .filter(([, items]) => items.length > 0)
  const paused = useStore(isPaused)
  const state = isConnected ? (paused ? 'Paused' : 'Live') : 'Offline'
  return (
    <nav class="sidebar" aria-label="Console">
      <div class="brand">
        <img src="?file=icon.svg" alt="" width={30} height={30} />
        <div>
          <strong class="truncate">{mode === 'database' ? 'Holdfast' : system}</strong>
          <span class="truncate">
            {mode === 'database'
              ? actor
              : `Holdfast · ${mode === 'dev' ? 'development' : 'deployed'}`}
          </span>
        </div>
      </div>
      {isReadOnly && <Badge icon="lock">Read-only</Badge>}
      {!canReadPayloads && <Badge icon="lock">Payloads hidden</Badge>}
      {sections.map(([title, items]) => (
        <div key={title} class="nav-section">
          <div class="eyebrow">{title}</div>
          {items.map((item) => (
            <NavigationLink key={item.page} item={item} />
          ))}
        </div>
      ))}
      <div class="sidebar-footer">
        <span class={`connection ${state.toLowerCase()}`}>{state}</span>
        <IconButton
          icon={paused ? 'play' : 'pause'}
          label={paused ? 'Resume updates' : 'Pause updates'}
          onClick={() => isPaused.set(!paused)}
        />
        <IconButton icon="contrast" label="Switch theme" onClick={toggleTheme} />
        <IconButton
          icon="keyboard"
          label="Keyboard shortcuts"
          onClick={() => isHelpOpen.set(true)}
        />
      </div>
    </nav>
  )
}

/** The only badge: the jobs, runs and events that have failed, are parked or are retrying. */
function ErrorCount() {
  const { count = 0 } = useQuery('GET /api/errors/count', {}, 5_000).data ?? {}
  return count === 0 ? null : <span class="count">{count > 99 ? '99+' : count}</span>
}

function NavigationLink({ item }: { item: NavigationItem }) {
  const { page } = useAddress()
  const isCurrent = page === item.page || page === item.detail
  return (
    <a href={pageUrl(item.page)} aria-current={isCurrent ? 'page' : undefined}>
      <Icon name={item.icon} />
      <span class="truncate">{item.label}</span>
      {item.page === 'errors' && <ErrorCount />}
    </a>
  )
}
