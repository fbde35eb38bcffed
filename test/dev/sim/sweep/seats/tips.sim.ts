/** A PUT request that adds a tip each time that it is sent. */
import type { Scenario } from 'holdfast-dev/sim'

export const scenario: Scenario = {
  database: 'pglite',
  programs: {
    cafe: {
      entry: new URL('server.ts', import.meta.url),
      schema: new URL('schema.sql', import.meta.url),
    },
  },
  flows: {
    tip: (app) =>
      app.fetch('/guests/ada', { method: 'PUT', json: { statements: ['select add_tip()'] } }),
  },
}
