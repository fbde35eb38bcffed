import { external, system } from 'holdfast/services'
import { inventoryService } from './inventory/service.ts'
import { ordersService } from './orders/service.ts'
import { payments } from './payments/contract.ts'

export const app = system('project-name', {
  services: [ordersService, inventoryService],
  // The stub replaces the provider in development, tests and simulations.
  external: [external(payments, { stub: new URL('./payments/stub.ts', import.meta.url) })],
})
