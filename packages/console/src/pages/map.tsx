/**
 * The live map: services and edges with their declared and observed numbers, as a graph or a table.
 */
import { useQuery } from '../api/use-query.ts'
import { SelectFilter } from '../components/filters.tsx'
import { Loaded } from '../components/loaded.tsx'
import { Page } from '../components/page.tsx'
import { oneOf, useAddress } from '../router.ts'
import { EdgePanel } from './map/edge-panel.tsx'
import { EdgeTable } from './map/edge-table.tsx'
import { Graph } from './map/graph.tsx'
import { Overview } from './map/overview.tsx'

const WINDOWS = [
  ['', 'Last minute'],
  ['5', 'Last 5 minutes'],
  ['15', 'Last 15 minutes'],
  ['60', 'Last hour'],
  ['1440', 'Last day'],
] as const

/** The address holds the `view`, the window in `minutes` and the selected `edge`. */
export function MapPage() {
  const { parameters, urlWith } = useAddress()
  const minutes = oneOf(
    parameters['minutes'],
    WINDOWS.map(([value]) => value),
  )
  const query = useQuery('GET /api/map', { windowMs: Number(minutes || 1) * 60_000 }, 1_000)
  const isTable = parameters['view'] === 'table'
  const selected = query.data?.edges.find(({ id }) => id === parameters['edge'])
  const actions = (
    <>
      <div class="segments">
        <a href={urlWith({ view: undefined })} aria-current={!isTable}>
          Graph
        </a>
        <a href={urlWith({ view: 'table' })} aria-current={isTable}>
          Table
        </a>
      </div>
      <SelectFilter name="minutes" label="Time window" options={WINDOWS} />
    </>
  )
  return (
    <Page
      title="Map"
      description="What each edge declares, and what it does now."
      actions={actions}
    >
      <Loaded query={query}>
        {(map) => (
          <div class="map-page">
            {isTable ? <EdgeTable map={map} /> : <Graph map={map} selected={selected} />}
            {selected ? <EdgePanel map={map} edge={selected} /> : <Overview map={map} />}
          </div>
        )}
      </Loaded>
    </Page>
  )
}
