/**
 * The results of the search box. A search is expensive, so it runs only when the user asks for it.
 */
import { useEffect, useRef, useState } from 'preact/hooks'
import { request } from '../api/client.ts'
import { useStatus } from '../api/status.ts'
import type { SearchPage as Results } from '../api/types.ts'
import { EmptyState } from '../components/empty-state.tsx'
import { Loaded } from '../components/loaded.tsx'
import { Card, Page } from '../components/page.tsx'
import { countOf } from '../format.ts'
import { useAddress } from '../router.ts'
import { searchCount } from '../shell/search-box.tsx'
import { useStore } from '../store.ts'
import { Moment } from './work/links.tsx'
import { JobRows, RunRows } from './work/work-rows.tsx'

/** The most requests that one click sends while they find nothing new. */
const REQUESTS_MAX = 100

/** The address holds the text as `q`. */
export function SearchPage() {
  const { q = '' } = useAddress().parameters
  const count = useStore(searchCount)
  const hint = useStatus().canReadPayloads
    ? 'Search for an ID, a tenant, a key, a unique key, or whole words and numbers in an input.'
    : 'Search for an ID or a tenant. Keys and inputs need the permission to read payloads.'
  return (
    <Page title="Search" description={<span class="mono">{q}</span>}>
      {q.trim() === '' ? (
        <EmptyState icon="search" title="Find a job or a run">
          {hint}
        </EmptyState>
      ) : (
        <Matches key={`${count} ${q}`} q={q} hint={hint} />
      )}
    </Page>
  )
}

function Matches({ q, hint }: { q: string; hint: string }) {
  const { data, error, isBusy, more, stop } = useSearch(q)
  const searched = useStatus().canReadPayloads
    ? 'All retained jobs and runs were searched by ID, tenant, key and input. Errors and events are not searched.'
    : 'Only IDs and tenants were searched. Keys and inputs need the permission to read payloads.'
  return (
    <Loaded query={{ data, error }}>
      {({ jobs, runs, next, reachedAtMs }) => (
        <>
          <div class={next === null ? 'muted' : 'notice info pager'} role="status">
            <span>
              {next === null
                ? searched
                : isBusy
                  ? 'Searching…'
                  : 'The search stopped early, so more may match.'}
              {reachedAtMs !== null && (
                <>
                  {' '}
                  It has read the work that was created since <Moment atMs={reachedAtMs} />.
                </>
              )}
            </span>
            {next !== null && (
              <button class="button" onClick={isBusy ? stop : more}>
                {isBusy ? 'Stop' : 'Search further'}
              </button>
            )}
          </div>
          {runs.length > 0 && (
            <Card title={countOf(runs.length, 'run')}>
              <RunRows runs={runs} />
            </Card>
          )}
          {jobs.length > 0 && (
            <Card title={countOf(jobs.length, 'job')}>
              <JobRows jobs={jobs} />
            </Card>
          )}
          {runs.length + jobs.length === 0 && (
            <Card>
              <EmptyState
                icon="search"
                title={next === null ? 'Nothing matches' : 'No match so far'}
              >
                {hint}
              </EmptyState>
            </Card>
          )}
        </>
      )}
    </Loaded>
  )
}

/** Sends the first request at once. `more` continues until it finds something new. */
function useSearch(q: string) {
  const [data, setData] = useState<Results>()
  const [error, setError] = useState<string>()
  const [isBusy, setBusy] = useState(false)
  const requestsLeft = useRef(0)
  const stop = (): void => void (requestsLeft.current = 0)
  async function run(requests: number): Promise<void> {
    const { jobs = [], runs = [] } = data ?? {}
    let cursor = data?.next ?? undefined
    setBusy(true)
    for (requestsLeft.current = requests; requestsLeft.current > 0; requestsLeft.current -= 1) {
      const { data: page, error: failure } = await request('GET /api/search', { q, cursor })
      setError(failure)
      if (page === undefined) break
      const all = {
        jobs: arrange(q, [...jobs, ...page.jobs]),
        runs: arrange(q, [...runs, ...page.runs]),
      }
      setData({ ...page, ...all })
      const hasNew = all.jobs.length + all.runs.length > jobs.length + runs.length
      if (hasNew || page.next === null || page.unavailable.length > 0) break
      cursor = page.next
    }
    setBusy(false)
  }
  useEffect(() => {
    void run(1)
    return stop
  }, [])
  return { data, error, isBusy, stop, more: () => void run(REQUESTS_MAX) }
}

/** Removes repeated items. One with exactly this ID comes first, and then the newest. */
function arrange<Item extends { readonly id: string; readonly cursor: string }>(
  q: string,
  items: Item[],
): Item[] {
  return [...new Map(items.map((item) => [item.cursor, item])).values()].toSorted(
    (one, other) =>
      Number(other.id === q) - Number(one.id === q) || (one.cursor < other.cursor ? 1 : -1),
  )
}
