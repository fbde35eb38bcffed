import { client, edge, external, system } from 'holdfast/services'
import { foreignService } from 'holdfast/auth'
import { shelves } from './kiosk/contract.ts'
import { loyalty } from './loyalty/contract.ts'
import { orders } from './orders/contract.ts'
import { ordersService } from './orders/service.ts'

const loyaltyService = foreignService(loyalty, {
  language: 'Python',
  subscribesTo: [orders.settled],
  stub: new URL('./loyalty/stub.ts', import.meta.url),
})

// The Go program serves no requests, so it is a client.
const kiosk = client('kiosk', {
  uses: [
    edge(orders, { only: ['place'], deadline: '10s' }),
    edge(loyalty, { only: ['balance'], deadline: '10s' }),
  ],
})

export const interop = system('interop', {
  services: [ordersService],
  external: [loyaltyService, external(shelves)],
  clients: [kiosk],
})
