import type { Scenario } from 'holdfast-dev/sim'

export const scenario: Scenario = {
  programs: {
    worker: {
      entry: new URL('./server.ts', import.meta.url),
      schema: new URL('./schema.sql', import.meta.url),
      env: { DATABASE_URL: 'postgres://app@localhost/app' },
    },
  },
  faults: ['crash', 'db-connection-lost'],
  workload: (w) =>
    w.concurrently(10, (n) => w.request('worker', { method: 'PUT', path: `/documents/d${n}` })),
  finally: {
    'every document is indexed': async ({ sql }) =>
      (await sql('worker')`select from documents where not is_indexed`).length === 0,
  },
}
