/**
 * The market system: five services and an external payment provider.
 *
 * ```text
 *                              ┌──reserve, confirm──▶ inventory
 *  customer ──POST /orders──▶ orders ──authorize, capture──▶ payments ──▶ provider (external)
 *                              ├~~paid~~▶ ledger ──────────statement───────▶┘
 *                              └~~placed~~▶ cart (two shards)
 *  customer ──PUT /profile──▶ profiles
 * ```
 *
 * Each service has its own database. `──▶` is a call with a deadline, and `~~▶` is an event, which
 * commits with the change that it describes. The calls from `orders` are the steps of a workflow, in
 * orders/checkout.ts. No service waits for another while it holds a transaction open.
 */
import { external, system } from 'holdfast/services'
import { cartService } from './cart/service.ts'
import { inventoryService } from './inventory/service.ts'
import { ledgerService } from './ledger/service.ts'
import { ordersService } from './orders/service.ts'
import { paymentsService } from './payments/service.ts'
import { profilesService } from './profiles/service.ts'
import { provider } from './provider/contract.ts'

export const market = system('market', {
  services: [
    ordersService,
    inventoryService,
    paymentsService,
    ledgerService,
    profilesService,
    cartService,
  ],
  external: [external(provider, { stub: new URL('./provider/stub.ts', import.meta.url) })],
})
