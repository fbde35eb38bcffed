/**
 * The shell around every page: sign-in, the sidebar, banners and notifications.
 */
import { useEffect, useErrorBoundary, useMemo, useRef, useState } from 'preact/hooks'
import { StatusContext, useStatus } from '../api/status.ts'
import { usesToken } from '../api/token.ts'
import { useQuery } from '../api/use-query.ts'
import { EmptyState } from '../components/empty-state.tsx'
import { DisconnectedContext } from '../components/loaded.tsx'
import { Page } from '../components/page.tsx'
import { Toast } from '../components/toast.tsx'
import { pageUrl, useAddress } from '../router.ts'
import { Banners } from './banners.tsx'
import { findHomePage, isAvailable, PAGES } from './navigation.ts'
import { SearchBox } from './search-box.tsx'
import { Shortcuts } from './shortcuts.tsx'
import { Sidebar } from './sidebar.tsx'
import { Connecting, SignedOut, SignIn } from './sign-in.tsx'

/** The root component. */
export function App() {
  const { data, error, status } = useQuery('GET /api/status', {}, (last) =>
    last.data?.mode === 'database' ? 5_000 : 1_000,
  )
  const elapsedMs = useElapsedMs(data?.nowAtMs)
  const { page } = useAddress()
  const main = useRef<HTMLElement>(null)
  // Moving the focus tells a screen reader that the page has changed.
  useEffect(() => main.current?.focus(), [page])

  if (status === 401) return usesToken ? <SignIn /> : <SignedOut />
  if (data === undefined || status === 403) return <Connecting error={error} />
  return (
    <StatusContext.Provider
      value={error === undefined ? { ...data, nowAtMs: data.nowAtMs + elapsedMs } : data}
    >
      <div class="shell">
        <button class="skip button" onClick={() => main.current?.focus()}>
          Skip to content
        </button>
        <Sidebar isConnected={error === undefined} />
        <main ref={main} tabIndex={-1}>
          <SearchBox />
          <Banners error={error} />
          <DisconnectedContext.Provider value={error !== undefined}>
            <CurrentPage key={page} page={page} />
          </DisconnectedContext.Provider>
          <Toast />
        </main>
        <Shortcuts />
      </div>
    </StatusContext.Provider>
  )
}

/** Returns the time since `value` has changed, and renders again each second. It advances the clock between polls. */
function useElapsedMs(value: unknown): number {
  const [, setTick] = useState(0)
  useEffect(() => {
    const timer = setInterval(() => setTick((tick) => tick + 1), 1_000)
    return () => clearInterval(timer)
  }, [value])
  const changedMs = useMemo(() => performance.now(), [value])
  return Math.floor(performance.now() - changedMs)
}

function CurrentPage({ page }: { page: string }) {
  const [error] = useErrorBoundary()
  const status = useStatus()
  useEffect(() => {
    if (page === '') location.replace(pageUrl(findHomePage(status)))
  }, [])
  if (page === '') return null
  const Component = isAvailable(page, status) ? PAGES.get(page) : undefined
  if (error === undefined && Component !== undefined) return <Component />
  return (
    <Page title={error === undefined ? 'Page not found' : 'This page failed'}>
      <EmptyState icon="question" title="There is nothing to show">
        {error === undefined ? 'Choose a page from the sidebar.' : String(error)}
      </EmptyState>
    </Page>
  )
}
