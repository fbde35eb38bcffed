/**
 * What the lists of jobs and of runs share: their filters, their paging, and what they say when they are empty.
 */
import type { ComponentChildren } from 'preact'
import { useStatus } from '../../api/status.ts'
import type { ListCounts, WorkList } from '../../api/types.ts'
import type { Query } from '../../api/use-query.ts'
import { EmptyState } from '../../components/empty-state.tsx'
import {
  SearchFilter,
  SelectFilter,
  ServiceFilter,
  TimeRangeFilter,
} from '../../components/filters.tsx'
import { Loaded } from '../../components/loaded.tsx'
import { Card } from '../../components/page.tsx'
import { Pager } from '../../components/pager.tsx'
import { capitalize } from '../../format.ts'
import { pageUrl, useAddress } from '../../router.ts'
import { formatBounded } from '../overview/queue-name.tsx'

/** A filter can read thousands of rows, so lists are polled less often than one item. */
export const LIST_INTERVAL_MS = 5_000

/** `empty` is shown if there is neither an item nor a filter. */
export function FilteredList<Item>(props: {
  query: Query<WorkList<Item>>
  counts: Query<ListCounts>
  statuses: readonly string[]
  empty: ComponentChildren
  children: (items: readonly Item[]) => ComponentChildren
}) {
  const { services, canReadPayloads } = useStatus()
  const { page, parameters, urlWith } = useAddress()
  const names = [...new Set([props.query.data?.names ?? [], parameters['name'] ?? []].flat())]
  const options = names.toSorted().map((name) => [name, name] as const)
  const describeEmpty = (hasMore: boolean) =>
    Object.keys(parameters).length === 0 && !hasMore ? (
      props.empty
    ) : (
      <EmptyState icon="search" title={hasMore ? 'No match so far' : 'Nothing matches'}>
        Finished work is deleted when its retention ends. A failure stays until it is dealt with.{' '}
        <a href={pageUrl(page)}>Clear the filters</a>
      </EmptyState>
    )
  return (
    <>
      <div class="segments">
        {[undefined, ...props.statuses].map((status) => (
          <a
            key={status}
            href={urlWith({ status, cursor: undefined })}
            aria-current={status === parameters['status']}
          >
            {capitalize(status ?? 'all')}{' '}
            <TabCount counts={props.counts.data} status={status ?? 'all'} />
          </a>
        ))}
      </div>
      <div class="row wraps">
        {services.length > 1 && <ServiceFilter />}
        <SelectFilter name="name" label="Name" options={[['', 'All names'], ...options]} />
        <SearchFilter name="tenant" label="Tenant or user" />
        {canReadPayloads && <SearchFilter name="error" label="Error contains" />}
        <TimeRangeFilter />
      </div>
      <Loaded query={props.query}>
        {({ items, next, stoppedEarly }) => (
          <>
            <Card>{items.length > 0 ? props.children(items) : describeEmpty(next !== null)}</Card>
            <Pager next={next}>
              {stoppedEarly === true && 'The search stopped early. Older ones may match too.'}
            </Pager>
          </>
        )}
      </Loaded>
    </>
  )
}

/** A count that has stopped before it found anything says nothing, so it is left out. */
function TabCount({ counts, status }: { counts: ListCounts | undefined; status: string }) {
  const found = counts?.counts.find((each) => each.status === status)
  if (found === undefined || (found.count === 0 && found.isCapped)) return null
  return (
    <span class={found.count === 0 ? 'tab-count' : 'tab-count filled'}>{formatBounded(found)}</span>
  )
}
