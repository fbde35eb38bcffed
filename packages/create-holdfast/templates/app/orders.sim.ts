// `npm run sweep` runs each flow many times, each time with one crash, lost response or race.
// It fails if the rows or the vendor's charges and mails then differ from those of an undisturbed run.
import type { FlowContext, Scenario } from 'holdfast-dev/sim'
import { createFakeVendor } from './vendor-fake.ts'

async function placeOrder(app: FlowContext, product: string) {
  const headers = { authorization: 'Bearer sweep', 'idempotency-key': 'key-1' }
  await app.fetch('/orders', { method: 'POST', headers, json: { product } })
}

export const scenario: Scenario = {
  programs: { app: { entry: new URL('main.ts', import.meta.url), env: { API_TOKEN: 'sweep' } } },
  vendors: { 'vendor.example': () => createFakeVendor() },
  flows: {
    'an order is paid': (app) => placeOrder(app, 'mug'),
    'a card is declined': (app) => placeOrder(app, 'sofa'),
  },
}
