import { dependency, job } from 'holdfast'
import { z } from 'zod'
import { HAS_BUG } from './bug.ts'

export const courier = dependency('courier', () => ({
  async ship(address: string, key?: string): Promise<void> {
    await fetch('https://courier.example/parcels', {
      method: 'POST',
      body: address,
      headers: key ? { 'idempotency-key': key } : {},
    })
  },
}))

export const ship = job({
  name: 'ship',
  input: z.object({ address: z.string() }),
  async run({ input, use, idempotencyKey, complete }) {
    await use(courier).ship(input.address, HAS_BUG ? undefined : idempotencyKey)
    return complete(
      async ({ tx }) => void (await tx.query('insert into parcels values ($1)', [input.address])),
    )
  },
})
