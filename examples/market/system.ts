/**
 * The market system: four services and an external payment provider.
 *
 * ```text
 *  customer ──POST /orders──▶ orders ~~placed~~▶ inventory ~~reserved~~▶ payments ──charge──▶ provider
 *                               ▲                    │                    │    │            (external)
 *                               │◀~~~~~ soldOut ~~~~~┘                    │    │
 *                               │◀~~~~~ declined (also to inventory) ~~~~~┘    │ charged
 *                               │◀~~~~~ booked ~~~~~~ ledger ◀~~~~~~~~~~~~~~~~~┘ (also to inventory)
 * ```
 *
 * Each service has its own database. `──▶` is a call with a deadline, and `~~▶` is an event. An
 * event commits with the change that it describes and is delivered at least once, in sequence for
 * each order ID. The subscriber's changes commit once. No service waits for another while it holds
 * a transaction open.
 */
import { external, system } from 'holdfast'
import { inventoryService } from './inventory/service.ts'
import { ledgerService } from './ledger/service.ts'
import { ordersService } from './orders/service.ts'
import { paymentsService } from './payments/service.ts'
import { provider } from './provider/contract.ts'

export const market = system('market', {
  services: [ordersService, inventoryService, paymentsService, ledgerService],
  external: [external(provider, { stub: new URL('./provider/main.ts', import.meta.url) })],
})
