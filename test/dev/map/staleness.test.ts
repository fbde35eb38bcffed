/**
 * The map's end-to-end staleness, and the lints that compare it with the declared levels.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withPrepare } from 'holdfast'
import { contract, edge, query, service, sql, system } from 'holdfast/services'
import type { ResolvedFreshness } from 'holdfast/internal'
import { z } from 'zod'
import { buildMap, renderText } from '../../../packages/dev/src/map/index.ts'
import { buildTicketShop } from '../../failures/support/ticket-shop.ts'

/** Maps a page that declares 10 seconds and reads `tickets.sold` through a cache. */
function mapPage(sold: ResolvedFreshness) {
  const { tickets, ticketsService } = buildTicketShop({ sold })
  const cache = { maxAge: '10s', staleWhileRevalidate: '4s', staleIfError: '30s' } as const
  const toTickets = edge(tickets, { deadline: '1s', only: ['sold'], ops: { sold: { cache } } })
  const web = contract('web', {
    page: query({ input: z.object({}), output: z.int(), freshness: '10s' }),
  })
  const webService = service(web, sql({ migrations: new URL('file:///web/') }), {
    uses: [toTickets],
    handlers: {
      page: withPrepare(
        async ({ call }) => call(toTickets.sold, {}),
        ({ prepared }) => prepared,
      ),
    },
  })
  const map = buildMap(system('shop', { services: [webService, ticketsService] }))
  const findings = map.findings.filter(({ code }) => code.includes('freshness'))
  return { map, findings: findings.map(({ severity, code }) => `${severity} ${code}`) }
}

test('the ages of a replica, a cache and a stale fallback add up along a path', () => {
  const { map, findings } = mapPage('5s')

  assert.match(
    renderText(map).join('\n'),
    /web\.page +10s +up to 20 s stale, or 46 s while a callee fails; via cache on web>tickets\.sold \(15 s\) \+ replica of tickets \(5 s\)/,
  )
  assert.deepEqual(findings, ['warning cache-weakens-freshness', 'warning freshness-unsupported'])
})

test('a cache does not weaken an eventual query, but a bound cannot rest on one', () => {
  const { map, findings } = mapPage('eventual')

  assert.equal(map.staleness.get('web.page')?.normalMs, Infinity)
  assert.deepEqual(findings, ['warning freshness-unsupported'])
})

test('a linearizable query is never cached, so it adds no staleness', () => {
  const { map, findings } = mapPage('linearizable')

  assert.equal(map.staleness.get('web.page')?.degradedMs, 10_000)
  assert.deepEqual(findings, ['note cache-weakens-freshness'])
})
