import type { Scenario } from 'holdfast-dev/sim'

export const scenario: Scenario = {
  programs: { shop: { entry: new URL('./server.ts', import.meta.url) } },
  faults: [],
  workload: (w) =>
    w.concurrently(2, (n) => w.request('shop', { path: n === 0 ? '/items/1' : '/item/1' })),
}
