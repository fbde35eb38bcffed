/** The scenario of the application in `club/`. */
import type { Flow, FlowContext, Scenario, Vendor } from 'holdfast-dev/sim'

const KEYED = { method: 'POST', headers: { 'idempotency-key': 'k1' } }

const sign = () => ({ signature: String(Date.now()) })

async function changePlan(app: FlowContext, plan: string, created: number): Promise<void> {
  await app.fetch('/webhooks/plans', { method: 'POST', headers: sign, json: { plan, created } })
}

export const FLOWS = {
  donate: (app) => app.fetch('/donations', KEYED),
  donateWithoutKey: (app) => app.fetch('/donations', { method: 'POST' }),
  pay: (app) => app.fetch('/payments', KEYED),
  give: (app) => app.fetch('/gifts', KEYED),
  renew: (app) => app.fetch('/renewals', KEYED),
  join: (app) => app.fetch('/memberships', { method: 'POST' }),
  reserve: (app) => app.fetch('/reservations', { method: 'POST' }),
  tip: (app) => app.fetch('/webhooks/tips', { method: 'POST', json: { id: 'evt_1' } }),
  joinAndLeave: async (app) => {
    await changePlan(app, 'pro', 1)
    await changePlan(app, 'free', 2)
  },
  draft: (app) => app.fetch('/drafts', { method: 'POST' }),
  cancel: (app) => app.fetch('/cancellation', { method: 'POST' }),
  checkOut: async (app) => {
    await app.fetch('/checkouts', { method: 'POST' })
    await app.fetch('/webhooks/paid', { method: 'POST' })
  },
  rent: async (app) => {
    await app.fetch('/lockers/1', { method: 'PUT' })
    await app.fetch('/lockers/1/rent', { method: 'POST' })
    await app.advance('8m')
  },
} satisfies Record<string, Flow>

function createBank(): Vendor {
  return { fetch: () => Response.json({ id: 'ch_1', url: 'https://bank.example/pay/1' }) }
}

export function createClub(flow: Flow, ...bugs: readonly string[]): Scenario {
  return {
    database: 'pglite',
    programs: {
      club: {
        entry: new URL('club/server.ts', import.meta.url),
        schema: new URL('club/schema.sql', import.meta.url),
        env: { BUG: bugs.join() },
      },
    },
    vendors: { 'bank.example': createBank },
    flows: { flow },
  }
}
