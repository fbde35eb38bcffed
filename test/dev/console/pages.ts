/**
 * The address of every view of the console, for the accessibility test and the screenshots.
 */
import type { Page } from 'playwright-core'
import { eventually } from '../../support/eventually.ts'
import { type RunningMarket } from './running-market.ts'

/** The edge that the tests and the screenshots break. */
export const AUTHORIZE_EDGE = 'orders>payments.authorize'

/** Returns addresses by name. It waits until `AUTHORIZE_EDGE` has failed and a workflow is compensated. */
export async function listViews(market: RunningMarket): Promise<Readonly<Record<string, string>>> {
  const edge = AUTHORIZE_EDGE
  const { traceId } = await eventually(
    async () =>
      (await market.api('GET /api/traces', { edge, status: 'error' })).items.at(-1) ?? false,
  )
  const { service, name, id } = await eventually(
    async () =>
      (await market.api('GET /api/workflows', { status: 'compensated' })).items[0] ?? false,
  )
  const lists = [
    'map',
    'traces',
    'logs',
    'slos',
    'activity',
    'streams',
    'consistency',
    'jobs',
    'workflows',
    'schedules',
    'dead-letters',
    'unknown-outcomes',
    'leaders',
    'explorer',
    'shards',
    'instances',
    'audit',
    'overrides',
  ]
  return {
    ...Object.fromEntries(lists.map((page) => [page, page])),
    'map-edge': `map?${new URLSearchParams({ edge }).toString()}`,
    'map-table': 'map?view=table',
    trace: `trace?id=${traceId}`,
    workflow: `workflow?${new URLSearchParams({ service, name, id }).toString()}`,
    search: `search?q=${encodeURIComponent(id)}`,
    'traces-empty': 'traces?text=nothing-matches',
  }
}

/** Loads an address such as `map?view=table` in a page that has signed in, and waits for its data. */
export async function openView(page: Page, address: string): Promise<void> {
  // Without the reload, the previous view could still be on the screen.
  await page.goto(new URL(`#/${address}`, page.url()).href)
  await page.reload()
  await page.locator('.page-body').waitFor()
  await page.locator('.loading').first().waitFor({ state: 'detached' })
}
